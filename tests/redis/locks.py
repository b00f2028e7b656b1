"""What the tests ask of a lock, whichever library is behind it."""

from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass

from servers import eventually


class Lock(ExitStack):
    """One client's handle of one lock. `take()` tries once and `extend()` resets the TTL: both say whether it worked.

    `release()` returns nothing, because many libraries do not say.
    """

    def wait(self):
        """Takes the lock as soon as it is free. A library that has a way to wait uses that."""
        return eventually("the lock", self.take)


@dataclass
class Library:
    name: str
    # Takes a list of addresses, the lock's name, and its TTL in seconds.
    open: Callable[..., Lock]
    # What the library puts before the lock's name to get the key.
    prefix: str = ""
    can_extend: bool = True
    # Otherwise a late release or renewal hits the next holder, as it does in Redis.
    checks_token: bool = True

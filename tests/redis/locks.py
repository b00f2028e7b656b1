"""The common interface through which the tests use every lock library."""

import os
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from typing import Literal

from servers import Address, eventually

LONG_S = 600
# Whether tests/redis/check was called with --essential.
ESSENTIAL = os.environ.get("REDIS_ESSENTIAL") == "yes"

# How clients reach the cluster: each at its own node, or by a list of all nodes, the Sentinels, or HAProxy.
ROUTES = ("node", "list", "sentinels", "haproxy")
ONE_ADDRESS = ("node", "haproxy")
WITH_SENTINELS = (*ONE_ADDRESS, "sentinels")


@dataclass
class Settings:
    addresses: list[Address]
    name: str
    ttl_s: int = LONG_S
    route: str = "node"
    # How long the client waits for a reply, if it has such a setting.
    timeout_s: int = 30


class Lock(ExitStack):
    """One client's handle of one lock. `take()` tries once and `extend()` resets the TTL: both say whether it worked.

    `release()` returns nothing, because many libraries do not say.
    """

    def wait(self):
        """Takes the lock as soon as it is free. A library that has a way to wait uses that."""
        return eventually("the lock", self.take)

    def abort(self):
        """Interrupts another thread's call that would keep blocking after the servers stop."""


class ClientEnded(Exception):
    """The client has failed permanently, for example because its first connection failed."""


@dataclass
class Library:
    name: str
    open: Callable[[Settings], Lock]
    # The key that exists while the lock is held, with {} for the lock's name. None if there is no such key.
    key: str | None = "{}"
    routes: tuple[str, ...] = ONE_ADDRESS
    renewal: Literal["by call", "automatic", "none"] = "by call"
    # If false, a late release or renewal affects the next holder, as it does in Redis.
    checks_token: bool = True
    has_ttl: bool = True


def selected(libraries):
    """Returns the libraries that this run tests."""
    return [it for it in libraries if not ESSENTIAL or it.name.startswith(("redis-py/", "redisson/"))]

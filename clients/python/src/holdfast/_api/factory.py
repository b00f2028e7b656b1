"""`lock`, which clients and sessions have alike."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Generic, TypeVar

from .._core.values import Duration
from ..models import Holder
from .guard import SessionGuard
from .options import names_its_options, options_in

LockType = TypeVar("LockType")


class LockFactory(Generic[LockType]):
    @names_its_options
    def lock(
        self,
        name: str,
        *,
        ttl: Duration | None = None,
        wait: Duration | None = 0,
        reentrant: bool = False,
        on_wait: Callable[[Holder], object] | None = None,
        owner: str | None = None,
        metadata: dict[str, Any] | None = None,
        shared: bool = False,
        permits: tuple[int, int] | None = None,
        any_limit: bool = False,
        delay: Duration | None = None,
        min_hold: Duration | None = None,
        max_hold: Duration | None = None,
        once: Duration | None = None,
        strict: bool = False,
        session: SessionGuard | None = None,
        token: str | None = None,
    ) -> LockType:
        """A lock for `with`, or for `acquire()` and `release()`. Without `wait` it tries once, and raises `LockBusy`.

        Args:
            name: 1 to 512 bytes.
            ttl: How long the lease outlives a crashed holder: 0.1 s to 24 h, by default 30 s.
            wait: How long to wait in the queue. 0 tries once, None waits without a limit.
            reentrant: Inside a block that holds this lock, use its hold. The last to leave releases it.
            on_wait: Called with the holder, in the caller's thread or task, after half a second of waiting.
            owner: The label that others see, by default HOST:PID and a number.
            metadata: JSON that others see, at most 1024 bytes.
            shared: Hold the lock together with others that share it.
            permits: (2, 5) takes two of five permits. The guard's `slots` says which.
            any_limit: Take the permits under the limit in force, if that is another one.
            delay: For how long nobody gets the lock after this hold has expired or was forced.
            min_hold: How long after the grant a release takes effect at the earliest.
            max_hold: How long after the grant the hold is lost at the latest.
            once: The interval of a schedule. Raises `AlreadyDone` if a run of this interval was completed.
            strict: Take the tolerance from `once`, for callers without a common schedule.
            session: The session that keeps the hold, instead of a `ttl`.
            token: The attempt's secret, for `look_up`. By default each attempt gets a random one.
        """
        return self._lock(name, options_in(locals()))

    def _lock(self, name: str, options: Mapping[str, Any]) -> LockType:
        raise NotImplementedError

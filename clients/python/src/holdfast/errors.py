"""What a call can raise. All errors can be pickled, so they cross process pools and Celery's result backends."""

from __future__ import annotations

from typing import Any, Literal

from .models import HeldBy, parse

LossReason = Literal[
    "deadline",
    "expired",
    "released",
    "forced",
    "not_holder",
    "max_hold",
    "session",
    "dropped",
    "forked",
    "closed",
    "detached",
]


class HoldfastError(Exception):
    """The base of all errors of this package. A bad argument raises `ValueError` or `TypeError` instead."""


class LockLost(HoldfastError):
    """Somebody else may hold the lock now. Stop the work that it protects."""

    def __init__(self, message: str, reason: LossReason = "deadline") -> None:
        super().__init__(message)
        self.reason = reason


class Unreachable(HoldfastError):
    """No endpoint gave a usable answer in time. `may_have_happened` says whether the call can have had an effect."""

    def __init__(self, message: str, *, may_have_happened: bool = True) -> None:
        super().__init__(message)
        self.may_have_happened = may_have_happened


class ClientClosed(HoldfastError):
    """The client was closed before the call ended."""


class Refused(HoldfastError):
    """The service refused the call. `code` is its error code, and `problem` its whole answer."""

    def __init__(self, message: str, problem: dict[str, Any] | None = None) -> None:
        super().__init__(message)
        self.problem = problem or {}
        self.code: str = self.problem.get("code", "")


class LockBusy(Refused):
    """The lock is taken. `holder` is None during a delay, or while the lock is reserved for a waiter."""

    def __init__(self, message: str, problem: dict[str, Any] | None = None) -> None:
        super().__init__(message, problem)
        holder = self.problem.get("holder")
        self.holder = parse(HeldBy, holder) if holder else None
        self.name: str = self.problem.get("name", "")
        self.queue_length: int = self.problem.get("queue_length", 0)


class WaitTimeout(LockBusy):
    """The lock was still taken at the end of the wait."""


class AlreadyDone(Refused):
    """`owner` has completed the run of this period. The next run is due in `next_in` seconds."""

    def __init__(self, message: str, problem: dict[str, Any] | None = None) -> None:
        super().__init__(message, problem)
        self.owner: str = self.problem.get("owner", "")
        self.fence: int = self.problem.get("fence", 0)
        self.next_in = parse(int, self.problem.get("next_in_ms", 0)) / 1000


class Deadlock(Refused):
    """The wait could never end. `cycle` has the names of the locks."""

    def __init__(self, message: str, problem: dict[str, Any] | None = None) -> None:
        super().__init__(message, problem)
        self.cycle: list[str] = self.problem.get("cycle", [])


class NestedWait(Deadlock, WaitTimeout):
    """A wait with a limit for a lock of an enclosing block. It could only time out, so it is a `WaitTimeout` too."""


class WrongCluster(Refused):
    """The name is outside of the prefixes that this cluster owns. Another cluster grants it."""


class AccessDenied(Refused):
    """The cluster does not know this caller, or the caller lacks the right."""

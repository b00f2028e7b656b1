"""The client's exceptions. All can be pickled, so they work with process pools and Celery's result backends."""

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
    """Another client may hold the lock now. Stop the work that it protects."""

    def __init__(self, message: str, reason: LossReason = "deadline") -> None:
        super().__init__(message)
        self.reason = reason


class Unreachable(HoldfastError):
    """No endpoint returned a usable response in time. If `may_have_happened`, the request may have been applied."""

    def __init__(self, message: str, *, may_have_happened: bool = True) -> None:
        super().__init__(message)
        self.may_have_happened = may_have_happened


class ClientClosed(HoldfastError):
    """The client was closed before the call ended."""


class Refused(HoldfastError):
    """The cluster rejected the request. `code` is the error code, and `problem` is the full response body."""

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
    """The wait timed out while the lock was still busy."""


class AlreadyDone(Refused):
    """`owner` has completed the run of this period. The next run is due in `next_in` seconds, which can be 0."""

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
    """A timed wait for a lock that an enclosing block holds. It could only time out, so it is also a `WaitTimeout`."""


class WrongCluster(Refused):
    """The lock name is outside the prefixes that this cluster owns. Use the cluster that owns it."""


class AccessDenied(Refused):
    """Authentication failed, or the caller does not have the required permission."""

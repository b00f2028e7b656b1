"""The options of an acquire, and the reusable object that carries them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Generic, TypedDict, TypeVar

from .._core.target import Kind, Share, Target
from .._core.values import Duration
from .._io.runtime import Runtime
from ..models import Holder
from .guard import Guard, SessionGuard

G = TypeVar("G", bound=Guard)


class SessionOptions(TypedDict, total=False):
    """The options of `session`."""

    ttl: Duration | None
    """How long the lease outlives a crashed holder: 0.1 s to 24 h, by default 30 s."""
    owner: str | None
    """The label that others see, by default HOST:PID and the thread or task."""


class _WaitOptions(SessionOptions, total=False):
    wait: Duration | None
    """How long to wait in the queue. 0 tries once, None waits without a limit."""
    on_wait: Callable[[Holder], object] | None
    """Called with the holder, in the caller's thread or task, after half a second of waiting."""
    token: str | None
    """The attempt's secret, for `look_up`. By default each attempt gets a random one."""


class ManyOptions(_WaitOptions, total=False):
    """The options of `lock_many`."""

    shared: bool
    """Hold the lock together with others that share it."""
    permits: tuple[int, int] | None
    """(2, 5) takes two of five permits."""


class ElectionOptions(_WaitOptions, total=False):
    """The options of `elect`."""

    session: SessionGuard | None
    """The session that keeps the hold, instead of a `ttl`."""
    delay: Duration | None
    """For how long nobody gets the lock after this hold has expired or was forced."""
    min_hold: Duration | None
    """How long after the grant a release takes effect at the earliest."""
    max_hold: Duration | None
    """How long after the grant the hold is lost at the latest."""


class LockOptions(ManyOptions, ElectionOptions, total=False):
    """The options of `lock`, `try_lock` and the decorators."""

    metadata: dict[str, Any] | None
    """JSON that others see, at most 1024 bytes."""
    any_limit: bool
    """Take the permits under the limit in force, if that is another one."""
    once: Duration | None
    """The interval of a schedule. Raises `AlreadyDone` if a run of this interval was completed."""


_OPTIONS: dict[Kind, frozenset[str]] = {
    "lock": LockOptions.__optional_keys__,
    "many": ManyOptions.__optional_keys__,
    "election": ElectionOptions.__optional_keys__ | {"value"},
    "session": SessionOptions.__optional_keys__,
}


class LockRequest(Generic[G]):
    """Holds nothing itself. Each `with` is a new attempt, so threads and tasks that share it exclude each other."""

    def __init__(
        self,
        runtime: Runtime,
        guard: type[G],
        kind: Kind,
        names: Iterable[str] | Mapping[str, Share],
        options: Mapping[str, Any],
    ) -> None:
        if unknown := sorted(options.keys() - _OPTIONS[kind]):
            raise TypeError(f"unexpected option {unknown[0]!r}; this call takes {', '.join(sorted(_OPTIONS[kind]))}")
        self._runtime = runtime
        self._session = session = options.get("session")
        if session is not None and not (isinstance(session, SessionGuard) and session._runtime is runtime):
            raise ValueError("session must be an open session of the same client: `with client.session() as session`")
        self._guard = guard
        self._target = Target.of(kind, names, options)
        self._on_wait: Callable[[Holder], object] | None = options.get("on_wait") if self._target.wait else None
        self._entered: dict[G, object] = {}

    def _new_guard(self) -> G:
        return self._guard(self._runtime, self._target, self._session)

    def _pop_entered(self, user: object) -> G:
        """The innermost guard of this thread or task. Some frameworks enter and leave in different ones."""
        entered = self._entered.copy()
        own = [guard for guard, entered_by in entered.items() if entered_by == user]
        if not own and len(entered) != 1:
            raise RuntimeError("cannot tell which block of this lock object ends; call lock() once for each block")
        guard = (own or list(entered))[-1]
        del self._entered[guard]
        return guard

"""Gives a client an engine in each process that uses it, and handles fork and exit."""

import atexit
import os
import weakref
from collections.abc import Callable
from contextlib import suppress
from typing import ClassVar

from .._core.hold import Hold
from ..errors import ClientClosed
from . import threads
from .engine import Carrier, Engine
from .holders import Caller
from .settings import Settings
from .transport import Transport

_engines: dict[weakref.ref[Engine], None] = {}
# A child keeps its parent's engines: collecting them would run the `finally` blocks of their operations.
_inherited: list[Engine] = []


class Runtime:
    """State shared by clients, guards and watches. The engine stops when the last of them is collected."""

    is_fake = False

    def __init__(
        self, settings: Settings, now: Callable[[], float], transport: Callable[[Settings], Carrier] = Transport
    ) -> None:
        self.settings = settings
        self._now = now
        self._transport = transport
        self._by_pid: dict[int, Engine] = {}
        self.is_closed = False

    def engine(self) -> Engine:
        """Starts an engine at the first use, and after a failure. A client has no thread before it is used."""
        pid = os.getpid()
        engine = _newest(self._by_pid.get(pid))
        if not self.is_closed and (not engine or engine.core.failure):
            started = self._start_engine()
            # No mutex here, because a fork could copy it while it is locked. `setdefault` picks one thread's engine.
            engine = self._by_pid[pid] = (engine.successors if engine else self._by_pid).setdefault(pid, started)
            if engine is not started or self.is_closed:
                started.stop(self.settings.config.timeout)
        if self.is_closed or not engine:
            raise ClientClosed("the client is closed; create a new one")
        return engine

    def _start_engine(self) -> Engine:
        threads.refuse_partial_eventlet()
        engine = Engine(self.settings.config, self._transport(self.settings), self._now)
        reference = weakref.ref(engine, _engines.pop)
        _engines[reference] = None
        # A running engine is kept alive by its thread, and a stopped one must not live as long as its client.
        weakref.finalize(self, _stop, reference, self.settings.config.timeout).atexit = False
        return engine

    def close(self) -> Engine | None:
        """Rejects further calls. Returns the engine that the caller has to stop."""
        self.is_closed = True
        return _newest(self._by_pid.pop(os.getpid(), None))

    def __reduce__(self) -> tuple[object, ...]:
        """The copy has the same settings, and no holds."""
        return Runtime, (self.settings, self._now)


class Source:
    """Finds a client's runtime at each use, so that locks and jobs made at import follow a test's settings."""

    stand_in: ClassVar[Runtime | None] = None
    """Takes the place of every client's runtime while `holdfast.testing` has installed it."""

    def __init__(self, own: Callable[[], Runtime], *, is_fixed: bool = False) -> None:
        self.own = own
        self._is_fixed = is_fixed

    def __call__(self) -> Runtime:
        return self.own() if self._is_fixed else Source.stand_in or self.own()

    def __deepcopy__(self, memo: object) -> Source:
        return self

    def __reduce__(self) -> tuple[object, ...]:
        return _unpickle_source, (self(), self._is_fixed)


def _unpickle_source(runtime: Runtime, is_fixed: bool) -> Source:
    return Source(lambda: runtime, is_fixed=is_fixed)


def _newest(engine: Engine | None) -> Engine | None:
    """A thread that was slow to start an engine can record it after that engine has been replaced."""
    while engine and (successor := engine.successors.get(os.getpid())):
        engine = successor
    return engine


def _stop(reference: weakref.ref[Engine], within: float) -> None:
    if engine := reference():
        engine.stop(within)


def live_holds() -> list[Hold]:
    """The holds and sessions that the clients of this process have now."""
    engines = [it for it in _live_engines() if not it.is_inherited]
    return [
        hold for it in engines for hold in it.holders.holds() if hold.is_granted and not hold.lease.ending(it.now())
    ]


def _live_engines() -> list[Engine]:
    return [engine for reference in _engines.copy() if (engine := reference())]


def _after_fork_in_child() -> None:
    _inherited[:] = _live_engines()
    for engine in _inherited:
        engine.close_inherited_sockets()


@atexit.register
def _release_at_exit() -> None:
    for engine in _live_engines():
        with suppress(ClientClosed):
            engine.run(engine.holders.abandon_unused(Caller()), shielded=True)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork_in_child)

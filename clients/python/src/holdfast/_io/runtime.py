"""Gives a client an engine in each process that uses it, and handles fork and exit."""

from __future__ import annotations

import atexit
import os
import threading
import weakref
from collections.abc import Callable
from contextlib import suppress
from typing import NoReturn

from ..errors import ClientClosed
from .engine import Engine
from .settings import Settings

_engines: dict[weakref.ref[Engine], None] = {}
# A child keeps its parent's engines: collecting them would run the `finally` blocks of their operations.
_inherited: list[Engine] = []


class Runtime:
    """Clients, guards and watches refer to it. The engine stops when the last of them is gone."""

    def __init__(self, settings: Settings, now: Callable[[], float]) -> None:
        self.settings = settings
        self._now = now
        self._by_pid: dict[int, Engine] = {}
        self._is_closed = False

    def engine(self) -> Engine:
        """Starts the engine at its first use, so a client that is made at import time has no thread before a fork."""
        if self._is_closed:
            raise ClientClosed("the client is closed; create a new one")
        pid = os.getpid()
        if pid not in self._by_pid:
            engine = Engine(self.settings, self._now)
            _engines[weakref.ref(engine, _engines.pop)] = None
            weakref.finalize(self, engine.stop, self.settings.config.timeout).atexit = False
            # No mutex here, because a fork could copy it while it is locked.
            if self._by_pid.setdefault(pid, engine) is not engine:
                engine.stop(0)
        return self._by_pid[pid]

    def close(self) -> Engine | None:
        """Refuses further calls. Returns the engine that the caller has to stop."""
        self._is_closed = True
        return self._by_pid.pop(os.getpid(), None)

    def __reduce__(self) -> NoReturn:
        raise TypeError(
            "Holdfast clients, locks and guards cannot be pickled; "
            "create a client in the other process, and pass it held.fence if it writes"
        )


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
            engine.run(engine.abandon_holds(threading.current_thread()))


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork_in_child)

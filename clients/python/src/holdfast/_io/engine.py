"""The thread that connects a core with the clock and the network. It never runs the user's code.

Other threads reach it through a queue without a mutex, so finalizers and signal handlers may use it too.
"""

from __future__ import annotations

import math
import os
import sys
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from random import SystemRandom
from typing import Any

from .._core.calls import Core
from .._core.hold import Hold
from .._core.tasks import Operation, T, Task, Wait
from ..errors import ClientClosed
from . import clock
from .settings import Settings
from .transport import Transport

# Timers stop while the machine is suspended, so the thread reads the clock at least this often.
_SLEEP_MAX = 0.25


class Engine:
    """One for each client and process."""

    def __init__(self, settings: Settings, now: Callable[[], float] = clock.now) -> None:
        self.now = now
        self.core = Core(settings.config, now(), SystemRandom())
        self._pid = os.getpid()
        self._transport = Transport(settings)
        self._inbox: deque[Task[Any] | Callable[[], object]] = deque()
        self._holds: dict[Hold, threading.Thread] = {}
        self._stop_at = math.inf
        self._has_stopped = False
        self._thread = threading.Thread(target=self._serve, name="holdfast", daemon=True)
        self._thread.start()

    @property
    def is_inherited(self) -> bool:
        """Whether this is a forked child's copy, which has no thread."""
        return self._pid != os.getpid()

    def post(self, work: Task[Any] | Callable[[], object]) -> None:
        """Has the engine's thread start a task or call a function."""
        if self.is_inherited:
            return
        self._inbox.append(work)
        if self._has_stopped or sys.is_finalizing():
            self._reject_inbox()
        else:
            self._transport.wake()

    def submit(self, task: Task[T], on_done: Callable[[], object]) -> None:
        if self.is_inherited:
            raise ClientClosed("this object belongs to the parent process; ask the client for a new one")
        task.listeners[self] = on_done
        self.post(task)

    def cancel(self, task: Task[T]) -> None:
        self.post(lambda: self.core.cancel(task))

    def run(self, operation: Operation[T], *, shielded: bool = False) -> T:
        """Blocks until the operation ends. An interruption cancels it, unless it is `shielded`."""
        # An Event has a mutex inside, which a KeyboardInterrupt could leave locked.
        task, done = Task(operation), threading.Lock()
        done.acquire()
        if threading.current_thread() is self._thread and not self.is_inherited:
            # The garbage collector runs finalizers on any thread, and this one cannot wait for itself.
            self.post(task)
            raise ClientClosed("a finalizer cannot wait for the client; the call continues in the background")
        try:
            self.submit(task, done.release)
            # A wait without a timeout would miss a signal that comes just before it, or goes to another thread.
            while not done.acquire(timeout=_SLEEP_MAX):
                pass
        except BaseException:
            if not shielded:
                self.cancel(task)
            raise
        return task.result()

    def track(self, hold: Hold) -> None:
        """Remembers a new hold until it ends, for `abandon_holds`."""
        hold.lease.ended.listeners[self] = lambda: self._holds.pop(hold, None)
        self._holds[hold] = threading.current_thread()

    def abandon_holds(self, caller: threading.Thread) -> Operation[None]:
        """Frees all locks, except those that another running thread may still work under: their leases run out."""
        holds = self._holds.copy()
        in_use = {
            hold for hold, thread in holds.items() if hold.is_granted and thread is not caller and thread.is_alive()
        }
        in_use |= {hold.session for hold in in_use if hold.session}
        for hold in in_use:
            hold.lease.end("closed")
        for task in [self.core.spawn(hold.abandon("closed")) for hold in holds if hold not in in_use]:
            yield Wait(task)

    def stop(self, within: float) -> None:
        """Ends the thread when its tasks have ended, at the latest after this many seconds."""

        def set_limit() -> None:
            self._stop_at = min(self._stop_at, self.now() + within)

        self.post(set_limit)

    def close_inherited_sockets(self) -> None:
        """A child's copy of a socket would hide from the node that the parent has hung up."""
        self._transport.close()

    def _serve(self) -> None:
        try:
            # Under gevent this thread is a greenlet, which a forked child inherits.
            while not self.is_inherited and self._step():
                pass
        finally:
            if not self.is_inherited:
                self._has_stopped = True
                self.core.cancel(*self.core.tasks)
                self._reject_inbox()
                self._transport.close()

    def _step(self) -> bool:
        core = self.core
        for _ in range(len(self._inbox)):
            work = self._inbox.popleft()
            if isinstance(work, Task):
                core.start(work)
            else:
                work()
        core.advance(self.now())
        if self._stop_at < math.inf and (not core.tasks or core.now >= self._stop_at):
            return False
        while core.outbox:
            self._transport.enqueue(core.outbox.popleft())
        self._transport.dispatch()
        due = min(core.next_due(), self._stop_at)
        self._transport.poll(None if due == math.inf else min(max(due - self.now(), 0), _SLEEP_MAX))
        return True

    def _reject_inbox(self) -> None:
        with suppress(IndexError):
            while True:
                if isinstance(work := self._inbox.popleft(), Task):
                    work.abort()

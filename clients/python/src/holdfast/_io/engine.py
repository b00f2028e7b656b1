"""The thread that connects a core with the clock and the network. It never runs the user's code.

Other threads reach it through a queue without a mutex, so finalizers and signal handlers may use it too.

An error in the thread, such as a `MemoryError`, can leave the core half updated, so the engine does not continue. It
ends its calls and leases without sending anything, and `Runtime` starts a successor for the next call.
"""

import math
import os
import sys
import threading
import time
import traceback
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from contextvars import ContextVar
from functools import partial
from random import SystemRandom
from typing import Any, Protocol

from .._core.calls import Config, Core
from .._core.tasks import Operation, Task, Wait, describe
from .._core.wire import Exchange
from ..errors import ClientClosed
from . import threads
from .descriptors import descriptor_limit
from .holders import Caller, Holders
from .log import BackgroundLog

# Timers stop while the machine is suspended, so the thread reads the clock at least this often.
SLEEP_MAX = 0.25

_serving: ContextVar[tuple[int, int] | None] = ContextVar("holdfast.serving", default=None)


class Carrier(Protocol):
    """Sends requests to the nodes or to the in-memory fake. See `Transport`."""

    def wake(self) -> None: ...
    def enqueue(self, exchange: Exchange) -> None: ...
    def dispatch(self) -> None: ...
    def poll(self, timeout: float | None) -> None: ...
    def close(self) -> None: ...


class Engine:
    """Runs a client's background thread. Each client has one working engine per process."""

    def __init__(self, config: Config, transport: Carrier, now: Callable[[], float]) -> None:
        self.now = now
        self.core = Core(config, now(), SystemRandom(), descriptor_limit())
        self.log = BackgroundLog()
        self.core.on_failure = self.log.debug
        self._pid = os.getpid()
        self._transport = transport
        self._inbox: deque[Task[Any] | Callable[[], object]] = deque()
        self.holders = Holders(self.core, self.log.warning)
        self.successors: dict[int, Engine] = {}
        """By process id, the engine that replaces this one after a failure."""
        # A failure can drop a task from both the inbox and the core, but its caller must still be woken.
        self._callers: dict[Task[Any], Callable[[], object]] = {}
        self._stop_at = math.inf
        self._has_stopped = False
        self._has_logged_failure = False
        threads.start("holdfast", self._serve)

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

    def submit[T](self, task: Task[T], on_done: Callable[[], object]) -> None:
        if self.is_inherited:
            raise ClientClosed("this object belongs to the parent process; ask the client for a new one")
        task.listeners[self] = partial(self._wake_caller, task)
        self._callers[task] = on_done
        self.post(task)

    def cancel[T](self, task: Task[T]) -> None:
        self.post(lambda: self.core.cancel(task))

    def run[T](
        self, operation: Operation[T], *, shielded: bool = False, check: Callable[[], object] | None = None
    ) -> T:
        """Blocks until the operation ends. An interrupt or an error from `check` cancels it unless it is `shielded`."""
        task, (on_done, wait) = Task(operation), threads.new_signal()
        task.is_cancellable = not shielded
        if _serving.get() == (id(self), threading.get_ident()) and not self.is_inherited:
            # The garbage collector runs finalizers on any thread, and this one cannot wait for itself.
            self.post(task)
            raise ClientClosed("a finalizer cannot wait for the client; the call continues in the background")
        try:
            self.submit(task, on_done)
            # A wait without a timeout would miss a signal that comes just before it, or goes to another thread.
            while not wait(SLEEP_MAX):
                if check:
                    check()
        except BaseException:
            if not shielded:
                self.cancel(task)
            raise
        return task.result()

    def close(self, caller: Caller, timeout: float) -> Operation[None]:
        """Ends calls, holds and the thread. Inside a block, it returns immediately and finishes after the block."""
        core = self.core
        closing = core.spawn(self.holders.close(caller, core.now + timeout))
        closing.listeners[self] = lambda: self.stop(0)
        core.cancel(*(task for task in core.tasks if task.is_cancellable))
        yield Wait(closing, until=core.now if self.holders.has_block_of(caller) else math.inf)

    def stop(self, within: float) -> None:
        """Ends the thread when its tasks have ended, at the latest after this many seconds."""

        def set_limit() -> None:
            self._stop_at = min(self._stop_at, self.now() + within)

        self.post(set_limit)

    def close_inherited_sockets(self) -> None:
        """Closes a forked child's sockets, which would otherwise keep the parent's connections open."""
        self._transport.close()

    def _serve(self) -> None:
        try:
            _serving.set((id(self), threading.get_ident()))
            # Under gevent this thread is a greenlet, which a forked child inherits.
            while not self.is_inherited and self._step():
                pass
            if not self.is_inherited:
                self._shut_down()
        except BaseException as error:
            while True:
                try:
                    if not self.is_inherited:
                        self._fail(error)
                    break
                except MemoryError:
                    time.sleep(SLEEP_MAX)
            if isinstance(error, KeyboardInterrupt | SystemExit):
                raise  # `threads.start` passes it on to the application.

    def _fail(self, error: BaseException) -> None:
        """Leaves the leases to expire, because their work may still be running. It can be called again if it fails."""
        self.core.failure = describe(error)
        try:
            if not self._has_logged_failure and not sys.is_finalizing():
                self.log.error(
                    f"the client's background thread failed ({self.core.failure}), so its locks are lost, and their "
                    f"leases will expire\n{''.join(traceback.format_exception(error)).rstrip()}"
                )
                self._has_logged_failure = True
        finally:
            self.holders.lose_all()
            self._shut_down()

    def _shut_down(self) -> None:
        self._has_stopped = True
        self._transport.close()
        self.core.clear()
        self._reject_inbox()
        for task in self._callers.copy():
            if not task.done:
                task.abort(self.core.failure)
            self._wake_caller(task)

    def _wake_caller(self, task: Task[Any]) -> None:
        if on_done := self._callers.get(task):
            with suppress(RuntimeError):  # While the engine stops, two threads may wake the same caller.
                on_done()
            self._callers.pop(task, None)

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
        self._transport.poll(None if due == math.inf else min(max(due - self.now(), 0), SLEEP_MAX))
        return True

    def _reject_inbox(self) -> None:
        with suppress(IndexError):
            while True:
                if isinstance(work := self._inbox.popleft(), Task):
                    work.abort(self.core.failure)

"""Runs operations against a clock that the caller supplies.

An operation is a generator that yields what it waits for. It needs no event loop, so tests run it on virtual time.
"""

import heapq
import itertools
import math
from collections import deque
from collections.abc import Callable, Generator
from contextlib import suppress
from typing import Any

from ..errors import ClientClosed, HoldfastError


class Signal:
    """A one-shot event."""

    def __init__(self) -> None:
        self.done = False
        self.listeners: dict[object, Callable[[], object]] = {}

    def fire(self) -> None:
        self.done = True
        listeners, self.listeners = self.listeners, {}
        for listener in listeners.values():
            listener()


class Wait:
    """Suspends an operation until one of the signals has fired or the time has come."""

    def __init__(self, *signals: Signal, until: float = math.inf) -> None:
        self.signals = signals
        self.until = until


type Operation[T] = Generator[Wait, None, T]


class Task[T](Signal):
    """An operation and its outcome. It fires when it ends."""

    value: T

    def __init__(self, operation: Operation[T]) -> None:
        super().__init__()
        self.operation = operation
        self.is_cancellable = False
        """Whether this is a public API call, which is cancelled as soon as the client closes."""
        self.error: Exception | None = None

    def result(self) -> T:
        if isinstance(self.error, HoldfastError):
            raise self.error.with_traceback(None)  # The core's frames would only bury the caller's.
        if self.error:
            raise self.error
        return self.value

    def abort(self, failure: str = "") -> None:
        """Runs the operation's `finally` blocks. A user waits for an aborted task only after a close or a `failure`."""
        self.error = ClientClosed(
            f"the client's background thread failed ({failure}); the next call starts a new one"
            if failure
            else "the client is closed; create a new one"
        )
        self.operation.close()
        self.fire()


def describe(error: BaseException) -> str:
    """The type and the message. A `MemoryError` usually has no message."""
    return f"{type(error).__name__}: {error}".removesuffix(": ")


class Scheduler:
    """The tasks of one client. Only one thread uses it."""

    def __init__(self, now: float) -> None:
        self.now = now
        self.tasks: dict[Task[Any], Wait] = {}
        self.failure = ""
        """Describes the error that has stopped the scheduler's thread, if any."""
        self._ready: deque[tuple[Task[Any], Wait]] = deque()
        self._timers: list[tuple[float, int, Task[Any], Wait]] = []
        self._order = itertools.count()

    def spawn[T](self, operation: Operation[T]) -> Task[T]:
        return self.start(Task(operation))

    def start[T](self, task: Task[T]) -> Task[T]:
        self._suspend(task, Wait(until=self.now))
        return task

    def cancel(self, *tasks: Task[Any] | None) -> None:
        for task in tasks:
            if task and task in self.tasks:
                self._remove(task)
                task.abort(self.failure)

    def clear(self) -> None:
        """Cancels all tasks, even if an error has left them inconsistent."""
        for task in list(self.tasks):
            with suppress(Exception):
                self.cancel(task)
        # These lead to the tasks' errors, whose tracebacks would keep the callers' guards alive.
        self._ready.clear()
        self._timers.clear()

    def advance(self, now: float) -> None:
        """Runs every task that can continue at this time."""
        self.now = now
        while self._timers and self._timers[0][0] <= now:
            self._ready.append(heapq.heappop(self._timers)[2:])
        while self._ready:
            task, wait = self._ready.popleft()
            if self.tasks.get(task) is wait:
                self._resume(task)
        # A wait that a signal has ended leaves its timer behind, possibly for hours.
        if len(self._timers) > 2 * len(self.tasks):
            self._timers = sorted(timer for timer in self._timers if self.tasks.get(timer[2]) is timer[3])

    def next_due(self) -> float:
        """When `advance` has to be called again, unless a response comes first."""
        if self._ready:
            return self.now
        return self._timers[0][0] if self._timers else math.inf

    def _resume(self, task: Task[Any]) -> None:
        self._remove(task)
        try:
            wait = next(task.operation)
        except StopIteration as stop:
            task.value = stop.value
        except Exception as error:
            task.error = error
        else:
            self._suspend(task, wait)
            return
        task.fire()

    def _suspend(self, task: Task[Any], wait: Wait) -> None:
        self.tasks[task] = wait
        if wait.until <= self.now or any(signal.done for signal in wait.signals):
            self._ready.append((task, wait))
            return
        for signal in wait.signals:
            signal.listeners[task] = lambda: self._ready.append((task, wait))
        if wait.until < math.inf:
            heapq.heappush(self._timers, (wait.until, next(self._order), task, wait))

    def _remove(self, task: Task[Any]) -> None:
        for signal in self.tasks.pop(task).signals:
            signal.listeners.pop(task, None)

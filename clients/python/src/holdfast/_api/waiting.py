"""Lets an asyncio task wait for the engine."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from .._core.tasks import Operation, Task
from .._io.engine import SLEEP_MAX, Engine
from .._io.holders import Caller

# The checks of a long wait become rarer, so that thousands of waiters leave the event loop time to work.
_CHECK_PAUSE_MAX = 8.0


async def run[T](
    engine: Engine, operation: Operation[T], *, shielded: bool = False, check: Callable[[], object] | None = None
) -> T:
    """Awaits an operation. Cancelling the caller cancels it, unless it is `shielded`. So does an error of `check`."""
    task, done, loop = Task(operation), asyncio.Event(), running_loop()
    task.is_cancellable = not shielded
    try:
        engine.submit(task, partial(call_in_loop, loop, done.set))
        pause = SLEEP_MAX
        while check and not task.done:
            timer = loop.call_later(pause, done.set)
            pause = min(2 * pause, _CHECK_PAUSE_MAX)
            await done.wait()
            timer.cancel()
            if not task.done:
                done.clear()
                check()
        await done.wait()
    except BaseException:
        if not shielded:
            engine.cancel(task)
        raise
    return task.result()


def start(engine: Engine, operation: Operation[None]) -> asyncio.Future[None]:
    """Starts an operation that continues whether or not the future is awaited."""
    task, loop = Task(operation), running_loop()
    future: asyncio.Future[None] = loop.create_future()

    def settle() -> None:
        if not future.done():
            future.set_exception(task.error) if task.error else future.set_result(None)

    engine.submit(task, partial(call_in_loop, loop, settle))
    return future


def running_loop() -> asyncio.AbstractEventLoop:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        raise RuntimeError(
            "Holdfast's async calls need a running asyncio event loop; under Trio or without a loop use holdfast.Client"
        ) from None


def current_task() -> asyncio.Task[object] | None:
    """None outside of an event loop."""
    try:
        return asyncio.current_task()
    except RuntimeError:
        return None


def current_caller() -> Caller:
    task = current_task()
    return Caller(id(task) if task else None)


def call_in_loop(loop: asyncio.AbstractEventLoop, callback: Callable[[], object]) -> None:
    """Does nothing if the loop is closed."""
    with suppress(RuntimeError):
        loop.call_soon_threadsafe(callback)


class Body:
    """The task inside `async with`. Like `asyncio.timeout`, it distinguishes our cancellation from others."""

    def __init__(self, task: asyncio.Task[Any]) -> None:
        self.needs_lock = True
        self._task = task
        self.is_cancelled = False
        self._earlier_cancellations = task.cancelling()

    def cancel(self) -> None:
        if self.needs_lock and not self.is_cancelled:
            self.is_cancelled = self._task.cancel()

    def uncancel(self) -> bool:
        """Withdraws our cancellation. Returns whether it was the only one."""
        self.needs_lock = False
        return self.is_cancelled and self._task.uncancel() <= self._earlier_cancellations

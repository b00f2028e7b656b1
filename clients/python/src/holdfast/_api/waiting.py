"""Lets an asyncio task wait for the engine."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from .._core.tasks import Operation, T, Task
from .._io.engine import Engine


async def run(engine: Engine, operation: Operation[T], *, shielded: bool = False) -> T:
    """Awaits an operation. Cancelling the caller cancels it, unless it is `shielded`."""
    task, done = Task(operation), asyncio.Event()
    try:
        engine.submit(task, partial(call_in_loop, asyncio.get_running_loop(), done.set))
        await done.wait()
    except BaseException:
        if not shielded:
            engine.cancel(task)
        raise
    return task.result()


def current_task() -> asyncio.Task[object] | None:
    """None outside of an event loop."""
    try:
        return asyncio.current_task()
    except RuntimeError:
        return None


def call_in_loop(loop: asyncio.AbstractEventLoop, callback: Callable[[], object]) -> None:
    """Does nothing if the loop is closed."""
    with suppress(RuntimeError):
        loop.call_soon_threadsafe(callback)

"""Locks, leads and sessions for asyncio."""

from __future__ import annotations

import asyncio
import sys
import weakref
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar

from .._core.target import Target
from .._core.tasks import Task
from .._io.runtime import Runtime
from ..errors import ClientClosed
from .guard import Guard, LockGuard, SessionGuard
from .request import LockOptions, LockRequest
from .waiting import call_in_loop, current_task, run

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack


class _Body:
    """The task inside `async with`. It tells our cancellation from others in the way of `asyncio.timeout`."""

    def __init__(self, task: asyncio.Task[Any]) -> None:
        self._task = task
        self._is_cancelled = False
        if sys.version_info >= (3, 11):
            self._earlier_cancellations = task.cancelling()

    def cancel(self) -> None:
        self._is_cancelled = self._task.cancel()

    def uncancel(self) -> bool:
        """Withdraws our cancellation. Returns whether it was the only one, which Python 3.10 has to assume."""
        if sys.version_info >= (3, 11):
            return self._is_cancelled and self._task.uncancel() <= self._earlier_cancellations
        return self._is_cancelled


class AsyncGuard(Guard):
    """A guard of one event loop. `async with` releases it, and cancels its body when the lease is lost."""

    def __init__(self, runtime: Runtime, target: Target, session: SessionGuard | None) -> None:
        loop = asyncio.get_running_loop()
        super().__init__(runtime, target, session)
        self._lost = asyncio.Event()
        self._body: _Body | None = None
        self._hold.on_loss = partial(call_in_loop, loop, partial(_report_loss, self._lost, weakref.ref(self)))
        self._hold.is_orphaned = loop.is_closed

    @property
    def lost(self) -> asyncio.Event:
        """Set when the lease is lost."""
        if self.loss_reason:
            self._lost.set()
        return self._lost

    async def release(self, *, done: bool = False) -> None:
        """Frees the lock, or raises `LockLost`. The release continues if the caller is cancelled."""
        if self._needs_release():
            await run(self._engine, self._releasing(done=done), shielded=True)

    async def __aenter__(self) -> Self:
        self.check()
        if self._body or not (task := asyncio.current_task()):
            raise RuntimeError("a guard takes one `async with`, inside a task")
        self._body = _Body(task)
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        body, self._body = self._body, None
        if not current_task():
            # The coroutine is being collected, and cannot await any more.
            self._engine.post(Task(self._hold.release()))
            return
        is_our_cancellation = body and body.uncancel() and isinstance(error, asyncio.CancelledError)
        if is_our_cancellation and error:
            error = error.__cause__  # The error of an inner block whose release we have interrupted, if any.
        try:
            with self._leaving(error):
                await self.release(done=self._completes_run(error))
        except asyncio.CancelledError as cancelled:
            raise cancelled from (error if isinstance(error, Exception) else None)
        if is_our_cancellation and error:
            raise error


def _report_loss(lost: asyncio.Event, reference: weakref.ref[AsyncGuard]) -> None:
    lost.set()
    guard = reference()
    if guard and guard._body and not guard._hold.is_releasing:
        guard._body.cancel()


G = TypeVar("G", bound=AsyncGuard)


class AsyncLock(LockRequest[G]):
    """`async with` acquires and releases. It is reusable, and not reentrant."""

    async def acquire(self) -> G:
        """Returns the guard. Keep it, and await its `release`. A cancelled acquire leaves no lock behind."""
        guard = self._new_guard()
        engine, hold = guard._engine, guard._hold
        try:
            if self._on_wait and (holder := await run(engine, hold.find_blocker())):
                self._on_wait(holder)
            await run(engine, hold.acquire())
            guard.check()
            return guard
        except BaseException as error:
            guard._finalizer.detach()
            if isinstance(error, GeneratorExit):
                engine.post(Task(hold.abandon()))
            else:
                with suppress(ClientClosed):
                    await run(engine, hold.abandon(), shielded=True)
            raise

    async def __aenter__(self) -> G:
        guard = await (await self.acquire()).__aenter__()
        self._entered[guard] = current_task()
        return guard

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await self._pop_entered(current_task()).__aexit__(kind, error, traceback)


class AsyncHeld(AsyncGuard, LockGuard):
    """One lock that is held, or many."""


class AsyncLeadership(AsyncHeld):
    """The lead in an election. Releasing it resigns."""

    async def proclaim(self, value: object) -> None:
        """Changes the value that others see: any JSON of at most 1024 bytes."""
        self.check()
        await run(self._engine, self._hold.proclaim(value))

    async def hand_over(self, to: str) -> None:
        """Gives the lead to the candidate of this owner. Stop leading first. After `Refused` this one still leads."""
        self.check()
        await run(self._engine, self._hold.hand_over(to), shielded=True)


class AsyncSession(AsyncGuard, SessionGuard):
    """One lease for many locks. Releasing it frees them all."""

    def lock(self, name: str, **options: Unpack[LockOptions]) -> AsyncLock[AsyncHeld]:
        """A lock that this session keeps."""
        return AsyncLock(self._runtime, AsyncHeld, "lock", [name], {**options, "session": self})

"""Locks, elections and sessions for asyncio."""

import asyncio
import weakref
from collections.abc import Awaitable, Mapping
from contextlib import AsyncExitStack, suppress
from typing import TYPE_CHECKING, Any, Literal, Self, overload

from .._core import queries
from .._core.target import Target
from .._core.tasks import Task
from .._core.values import Duration
from .._io.runtime import Source
from ..errors import ClientClosed, LockBusy
from . import completion
from .factory import LockFactory
from .guard import Guard, LockGuard, SessionGuard
from .place import Place
from .request import LockRequest
from .waiting import Body, current_task, run, running_loop, start


class AsyncGuard(Guard):
    """`async with` releases it, and cancels its body when the lease is lost. Any event loop may use it."""

    @property
    def lost(self) -> asyncio.Event:
        """Set when the lease is lost. Each event loop gets an event of its own."""
        completion.note_listener(self._claim)
        events = self._claim.kept.listeners.loop_events
        try:
            event = events.setdefault(asyncio.get_running_loop(), asyncio.Event())
        except RuntimeError:
            event = next(iter(events.copy().values()), asyncio.Event())
        if self.loss_reason:
            event.set()
        return event

    async def release(self, *, done: bool = False) -> None:
        """Frees the lock, or raises `LockLost`. The release continues if the caller is cancelled."""
        if operation := self._begin_release(done=done):
            await run(self._engine, operation, shielded=True)

    async def __aenter__(self) -> Self:
        self._begin_block()
        self._begin_body()
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        body, self._claim.body = self._claim.body, None
        if body:
            self._claim.kept.listeners.bodies.pop(weakref.ref(body), None)
        if not current_task():
            # The coroutine is being collected, and cannot await any more.
            if self._claim.close():
                self._engine.post(Task(self._hold.release()))
            return
        if body and body.is_cancelled:
            completion.note_status_check(self._claim)
        done = completion.completes_run(self._claim, error)
        is_our_cancellation = body and body.uncancel() and isinstance(error, asyncio.CancelledError)
        if is_our_cancellation and error:
            error = error.__cause__  # The error of an inner block whose release we have interrupted, if any.
        try:
            with self._leaving(error):
                await self.release(done=done)
        except asyncio.CancelledError as cancelled:
            raise cancelled from (error if isinstance(error, Exception) else None)
        if is_our_cancellation and error:
            raise error

    def _begin_body(self) -> None:
        claim, loop = self._claim, running_loop()
        if claim.body or not (task := asyncio.current_task()):
            raise RuntimeError("a guard can only be used in one `async with` block, which must run inside a task")
        claim.body = Body(task)
        claim.kept.listeners.bodies[weakref.ref(claim.body)] = loop
        if len(claim.kept.open_claims) == 1:
            self._hold.is_orphaned = loop.is_closed
        if self.loss_reason:  # The loss came just before the body was listed.
            loop.call_soon(claim.body.cancel)


class AsyncLock[G: AsyncGuard](LockRequest[G]):
    """A lock to use with `async with`, or with `acquire()` and `release()`. Tasks may share it."""

    _blocks_thread = False

    @overload
    async def acquire(self, blocking: Literal[True] | None = None, timeout: Duration | None = None) -> G: ...
    @overload
    async def acquire(
        self, blocking: bool | None = None, timeout: Duration | None = None, *, blocking_timeout: Duration | None = None
    ) -> G | Literal[False]: ...
    async def acquire(
        self, blocking: bool | None = None, timeout: Duration | None = None, *, blocking_timeout: Duration | None = None
    ) -> G | Literal[False]:
        """Acquires the lock and returns its guard. It is renewed until `release()`. Cancelling leaves no lock held.

        The arguments override `wait`. If the lock stays busy, this returns False with `blocking=False` or
        `blocking_timeout`. Otherwise it raises `LockBusy`, even with `timeout`, as code written for kazoo expects.
        """
        try:
            target = self._with_wait(blocking, timeout, blocking_timeout)
            return self._hand_out(await self._acquire(target, is_block=False))
        except LockBusy:
            if blocking is False or blocking_timeout is not None:
                return False
            raise

    def release(self, *, done: bool = False) -> Awaitable[object]:
        """Releases the caller's latest `acquire()`. It works without `await`, but await it to see errors."""
        running_loop()
        guards = [self._guard(claim) for claim in self._claims.for_release(Place())]
        return asyncio.gather(*(start(it._engine, op) for it in guards if (op := it._begin_release(done=done))))

    async def locked(self) -> bool:
        """Asks the cluster whether any client holds the lock, or one of these locks."""
        engine = self._source().engine()
        return any([(await run(engine, queries.get(engine.core, name))).holders for name in self._target.shares])

    async def __aenter__(self) -> G:
        return await self._acquire(self._target, is_block=True)

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        guards = [self._guard(claim) for claim in self._claims.for_exit(Place())]
        if len(guards) == 1:
            return await guards[0].__aexit__(kind, error, traceback)
        async with AsyncExitStack() as exits:
            for guard in guards:
                exits.push_async_callback(guard.__aexit__, kind, error, traceback)

    if not TYPE_CHECKING:

        def __enter__(self):
            raise TypeError("a lock of `locks.aio` needs `async with`; use `locks.lock(...)` in synchronous code")

        __exit__ = __enter__

    async def _acquire_for_block(self) -> G:
        """For a caller that enters the guard next. If it is interrupted before that, the lease expires."""
        return await self._acquire(self._target, is_block=False)

    async def _acquire(self, target: Target, *, is_block: bool) -> G:
        loop = running_loop()
        guard, check = self._begin(target, is_block=is_block)
        engine, hold = guard._engine, guard._hold
        try:
            if not hold.is_granted:
                hold.is_orphaned = loop.is_closed
                guard._claim.kept.listeners.loop_events[loop] = asyncio.Event()
                if self._on_wait and target.may_wait and (holder := await run(engine, hold.find_blocker())):
                    self._on_wait(holder)
                await run(engine, hold.acquire(), check=check)
            self._keep(guard)
            if is_block:
                guard._begin_body()
            return guard
        except BaseException as error:
            if not self._give_up(guard):
                raise
            if isinstance(error, GeneratorExit):
                engine.post(Task(hold.abandon()))
            else:
                with suppress(ClientClosed):
                    await run(engine, hold.abandon(), shielded=True)
            raise


class AsyncHeld(AsyncGuard, LockGuard):
    """The guard of one or more held locks."""


class AsyncLeadership(AsyncHeld):
    """The leadership of an election. Release it to resign."""

    async def proclaim(self, value: object) -> None:
        """Changes the value that others see: any JSON of at most 1024 bytes."""
        self.check()
        await run(self._engine, self._hold.proclaim(value))

    async def hand_over(self, to: str) -> None:
        """Transfers leadership to the candidate with owner `to`.

        Stop the leader's work first. If this raises `Refused`, you are still the leader.
        """
        self.check()
        await run(self._engine, self._hold.hand_over(to), shielded=True)


class AsyncSession(AsyncGuard, SessionGuard, LockFactory[AsyncLock[AsyncHeld]]):
    """One lease shared by all locks acquired through its `lock` method. Releasing it releases them all."""

    def _lock(self, name: str, options: Mapping[str, Any]) -> AsyncLock[AsyncHeld]:
        options = {**options, "session": self}
        source = Source(lambda: self._claim.kept.runtime, is_fixed=True)
        return AsyncLock(source, AsyncHeld, Target.of("lock", [name], options), options)

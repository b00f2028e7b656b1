"""The client for asyncio."""

from __future__ import annotations

import functools
import threading
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Mapping
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec

from .._core import queries
from .._core.calls import Core
from .._core.target import Share
from .._core.tasks import Operation, T
from ..errors import LockBusy
from ..models import Leader
from .async_guards import AsyncHeld, AsyncLeadership, AsyncLock, AsyncSession
from .jobs import Decorators
from .request import ElectionOptions, LockOptions, ManyOptions, SessionOptions
from .waiting import run
from .watch import AsyncWatch

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

P = ParamSpec("P")


def _method(
    query: Callable[Concatenate[Core, P], Operation[T]],
) -> Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, T]]:
    @functools.wraps(query)
    async def method(self: AsyncClient, /, *args: P.args, **kwargs: P.kwargs) -> T:
        engine = self._runtime.engine()
        return await run(engine, query(engine.core, *args, **kwargs))

    return method


class AsyncClient(Decorators):
    """What `Client.aio` is: the same calls for asyncio. It belongs to no particular event loop."""

    def lock(self, name: str, **options: Unpack[LockOptions]) -> AsyncLock[AsyncHeld]:
        """A lock for `async with`. A loss cancels the body and raises `LockLost`."""
        return AsyncLock(self._runtime, AsyncHeld, "lock", [name], options)

    async def try_lock(self, name: str, **options: Unpack[LockOptions]) -> AsyncHeld | None:
        """Acquires a lock, or returns None if it is busy. Use the guard in `async with`, or release it."""
        try:
            return await self.lock(name, **options).acquire()
        except LockBusy:
            return None

    def lock_many(
        self, names: Iterable[str] | Mapping[str, Share], **options: Unpack[ManyOptions]
    ) -> AsyncLock[AsyncHeld]:
        """All of these locks or none, under one guard. A mapping gives each lock its own share."""
        return AsyncLock(self._runtime, AsyncHeld, "many", names, options)

    def session(self, **options: Unpack[SessionOptions]) -> AsyncLock[AsyncSession]:
        """A session for `async with`: one renewal keeps all of its locks."""
        return AsyncLock(self._runtime, AsyncSession, "session", [], options)

    def elect(self, name: str, value: object = None, **options: Unpack[ElectionOptions]) -> AsyncLock[AsyncLeadership]:
        """A campaign for `async with`. Without `wait` it waits until it leads."""
        return AsyncLock(self._runtime, AsyncLeadership, "election", [name], {**options, "value": value})

    async def observe(self, name: str) -> AsyncIterator[Leader | None]:
        """Yields the leader, and again whenever it or its value has changed."""
        leader = await self.leader(name)
        while True:
            yield leader
            leader = await self._next_leader(name, leader)

    def watch(self, prefix: str = "", *, since: int | None = None) -> AsyncWatch:
        """The events of the locks with this prefix, from its connection on or after the event number `since`."""
        return AsyncWatch(self._runtime, {"prefix": prefix}, since)

    def watch_lock(self, name: str, *, since: int | None = None) -> AsyncWatch:
        """As `watch`, for exactly one lock. It needs only the right to read that name."""
        return AsyncWatch(self._runtime, {"name": name}, since)

    async def aclose(self) -> None:
        """As `Client.close`. It closes the sync side too."""
        if engine := self._runtime.close():
            try:
                await run(engine, engine.abandon_holds(threading.current_thread()))
            finally:
                engine.stop(0)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    get = _method(queries.get)
    get_after = _method(queries.get_after)
    list_locks = _method(queries.list_locks)
    history = _method(queries.history)
    why = _method(queries.why)
    look_up = _method(queries.look_up)
    release = _method(queries.release)
    check_fence = _method(queries.check_fence)
    set_limit = _method(queries.set_limit)
    force_release = _method(queries.force_release)
    force_leave = _method(queries.force_leave)
    leader = _method(queries.leader)
    get_election = _method(queries.get_election)
    get_session = _method(queries.get_session)
    list_sessions = _method(queries.list_sessions)
    cluster = _method(queries.cluster)
    _next_leader = _method(queries.next_leader)

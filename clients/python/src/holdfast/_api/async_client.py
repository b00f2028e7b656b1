"""The client for asyncio."""

from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Mapping
from contextlib import suppress
from typing import Any, Concatenate, Self

from .._core import queries
from .._core.calls import Core
from .._core.target import Target
from .._core.tasks import Operation
from .._core.values import Duration, seconds
from ..errors import ClientClosed, LockBusy
from ..models import Holder, Leader
from .async_guards import AsyncHeld, AsyncLeadership, AsyncLock, AsyncSession
from .base_client import BaseClient, present_as_method
from .guard import SessionGuard
from .options import options_in
from .waiting import current_caller, run
from .watch import AsyncWatch


def _method[**P, T](
    query: Callable[Concatenate[Core, P], Operation[T]],
) -> Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, T]]:
    async def method(self: AsyncClient, /, *args: P.args, **kwargs: P.kwargs) -> T:
        engine = self._source().engine()
        return await run(engine, query(engine.core, *args, **kwargs))

    present_as_method(method, query, "AsyncClient")
    return method


class AsyncClient(BaseClient[AsyncLock[AsyncHeld], AsyncLock[AsyncSession], AsyncLock[AsyncLeadership]]):
    """The asyncio version of `Client`, also available as `Client.aio`. It takes the same arguments.

    It works with any event loop. If a lock is lost, the body of `async with` is cancelled and raises `LockLost`.
    """

    async def try_lock(
        self,
        name: str,
        *,
        ttl: Duration | None = None,
        wait: Duration | None = 0,
        reentrant: bool = False,
        on_wait: Callable[[Holder], object] | None = None,
        owner: str | None = None,
        metadata: dict[str, Any] | None = None,
        shared: bool = False,
        permits: tuple[int, int] | None = None,
        any_limit: bool = False,
        delay: Duration | None = None,
        min_hold: Duration | None = None,
        max_hold: Duration | None = None,
        once: Duration | None = None,
        strict: bool = False,
        session: SessionGuard | None = None,
        token: str | None = None,
    ) -> AsyncHeld | None:
        """Acquires a lock, or returns None if it is busy. Use the guard in `async with`, or release it."""
        try:
            return await self._lock(name, options_in(locals())).acquire()
        except LockBusy:
            return None

    async def take_over(self, name: str | Iterable[str], token: str, *, once: bool = False) -> AsyncHeld:
        """Takes over a hold that another process detached, keeping its fence. Raises `LockLost` if it has ended.

        Pass a list of names for a `lock_many` hold. Pass `once=True` to be able to complete a `once` run.
        """
        return await AsyncLock(self._source, AsyncHeld, Target.of_take_over(name, token, once=once), {}).acquire()

    async def observe(self, name: str) -> AsyncIterator[Leader | None]:
        """Yields the current leader, and then each change of leader or value."""
        leader = await self.leader(name)
        while True:
            yield leader
            leader = await self._next_leader(name, leader)

    def watch(self, prefix: str = "", *, since: int | None = None) -> AsyncWatch:
        """Watches the locks with this prefix, starting when it connects or after the event number `since`."""
        return AsyncWatch(self._source(), {"prefix": prefix}, since)

    def watch_lock(self, name: str, *, since: int | None = None) -> AsyncWatch:
        """Like `watch`, but for one lock. It only requires permission to read that name."""
        return AsyncWatch(self._source(), {"name": name}, since)

    async def aclose(self, *, timeout: Duration = 5) -> None:
        """Like `Client.close`. It also closes the synchronous client."""
        limit = seconds("timeout", timeout)
        if engine := self._source.own().close():
            with suppress(ClientClosed):  # A failed engine has nothing left to close.
                await run(engine, engine.close(current_caller(), limit), shielded=True)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    def _request(self, target: Target, options: Mapping[str, Any]) -> AsyncLock[Any]:
        guard: Any = {"session": AsyncSession, "election": AsyncLeadership}.get(target.kind, AsyncHeld)
        return AsyncLock(self._source, guard, target, options)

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

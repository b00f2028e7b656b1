"""The synchronous client."""

import functools
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any, Concatenate, Self

from .._core import queries
from .._core.calls import Core
from .._core.target import Target
from .._core.tasks import Operation
from .._core.values import Duration, seconds
from .._io.holders import Caller
from ..errors import ClientClosed, LockBusy
from ..models import Holder, Leader
from . import completion
from .async_client import AsyncClient
from .base_client import BaseClient, present_as_method
from .guard import SessionGuard
from .options import names_its_options, options_in
from .sync_guards import Held, Leadership, Lock, Session
from .watch import Watch


def _method[**P, T](query: Callable[Concatenate[Core, P], Operation[T]]) -> Callable[Concatenate[Client, P], T]:
    def method(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> T:
        with completion.noting_close():
            engine = self._source().engine()
            return engine.run(query(engine.core, *args, **kwargs))

    present_as_method(method, query, "Client")
    return method


class Client(BaseClient[Lock[Held], Lock[Session], Lock[Leadership]]):
    """A client for one cluster. Create one and share it between threads, event loops and processes.

    Args:
        endpoints: The URLs of all nodes, as a list or a comma-separated string. By default `HOLDFAST_ENDPOINTS`.
        certs: A directory with `ca.crt`, and optionally `tls.crt` and `tls.key`. By default `HOLDFAST_CERTS`.
        api_key: By default `HOLDFAST_API_KEY`.
        api_key_file: A file with the key. By default `HOLDFAST_API_KEY_FILE`.
        owner: The label that others see. By default `HOLDFAST_OWNER` or HOST:PID, and a number.
        timeout: How long to retry a request before raising `Unreachable`.
        long_poll: How often a waiting request is sent again. Keep it below your load balancer's idle timeout.
        clock: Returns seconds. A test can pass a clock that jumps forward, to cause a loss.
    """

    @functools.cached_property
    def aio(self) -> AsyncClient:
        """The same client for asyncio."""
        return AsyncClient._of(self._source)

    @names_its_options
    def try_lock(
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
    ) -> Held | None:
        """Acquires a lock, or returns None if it is busy. Use the guard in `with`, or release it."""
        try:
            return self._lock(name, options_in(locals())).acquire()
        except LockBusy:
            return None

    def take_over(self, name: str | Iterable[str], token: str, *, once: bool = False) -> Held:
        """Takes over a hold that another process detached, keeping its fence. Raises `LockLost` if it has ended.

        Pass a list of names for a `lock_many` hold. Pass `once=True` to be able to complete a `once` run.
        """
        return Lock(self._source, Held, Target.of_take_over(name, token, once=once), {}).acquire()

    def observe(self, name: str) -> Iterator[Leader | None]:
        """Yields the current leader, and then each change of leader or value."""
        leader = self.leader(name)
        while True:
            yield leader
            leader = self._next_leader(name, leader)

    def watch(self, prefix: str = "", *, since: int | None = None) -> Watch:
        """Watches the locks with this prefix, starting now or after the event number `since`."""
        return Watch(self._source(), {"prefix": prefix}, since)

    def watch_lock(self, name: str, *, since: int | None = None) -> Watch:
        """Like `watch`, but for one lock. It only requires permission to read that name."""
        return Watch(self._source(), {"name": name}, since)

    def close(self, *, timeout: Duration = 5) -> None:
        """Cancels all requests, tells all holders to stop, and releases their locks once their `with` blocks exit.

        If a block is still running after `timeout`, the remaining leases are left to expire.
        """
        limit = seconds("timeout", timeout)
        if engine := self._source.own().close():
            with suppress(ClientClosed):  # A failed engine has nothing left to close.
                engine.run(engine.close(Caller(), limit), shielded=True)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _request(self, target: Target, options: Mapping[str, Any]) -> Lock[Any]:
        guard: Any = {"session": Session, "election": Leadership}.get(target.kind, Held)
        return Lock(self._source, guard, target, options)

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

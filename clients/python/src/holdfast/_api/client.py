"""The client for code that blocks."""

from __future__ import annotations

import functools
import os
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Concatenate, ParamSpec

from .._core import queries
from .._core.calls import Core
from .._core.target import Share
from .._core.tasks import Operation, T
from .._core.values import Duration
from .._io.clock import now
from .._io.runtime import Runtime
from .._io.settings import Settings, StrPath
from ..errors import LockBusy
from ..models import Leader
from .async_client import AsyncClient
from .jobs import Decorators
from .request import ElectionOptions, LockOptions, ManyOptions, SessionOptions
from .sync_guards import Held, Leadership, Lock, Session
from .watch import Watch

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

P = ParamSpec("P")


def _method(query: Callable[Concatenate[Core, P], Operation[T]]) -> Callable[Concatenate[Client, P], T]:
    @functools.wraps(query)
    def method(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> T:
        engine = self._runtime.engine()
        return engine.run(query(engine.core, *args, **kwargs))

    return method


class Client(Decorators):
    """A client of one cluster. Make one and share it: among threads, event loops and forked children.

    Args:
        endpoints: The URLs of all nodes, as a list or with commas. By default `HOLDFAST_ENDPOINTS`.
        certs: A folder with `ca.crt`, and optionally `tls.crt` and `tls.key`. By default `HOLDFAST_CERTS`.
        api_key: By default `HOLDFAST_API_KEY`.
        api_key_file: A file with the key. By default `HOLDFAST_API_KEY_FILE`.
        owner: The label that others see. By default `HOLDFAST_OWNER` or HOST:PID, and the thread or task.
        timeout: For how long a call is repeated before it raises `Unreachable`.
        long_poll: After how long a waiting request is sent again. Keep it below a load balancer's idle limit.
        clock: Returns seconds. A test can pass a clock that jumps forward, to cause a loss.
    """

    def __init__(
        self,
        endpoints: str | Iterable[str] | None = None,
        *,
        certs: StrPath | None = None,
        api_key: str | None = None,
        api_key_file: StrPath | None = None,
        owner: str | None = None,
        timeout: Duration = 10,
        long_poll: Duration = 25,
        clock: Callable[[], float] = now,
    ) -> None:
        settings = Settings(
            os.environ,
            endpoints,
            certs=certs,
            api_key=api_key,
            api_key_file=api_key_file,
            owner=owner,
            timeout=timeout,
            long_poll=long_poll,
        )
        super().__init__(Runtime(settings, clock))
        self.aio = AsyncClient(self._runtime)
        """The same client for asyncio."""

    def lock(self, name: str, **options: Unpack[LockOptions]) -> Lock[Held]:
        """A lock for `with`. Without `wait` it tries once, and raises `LockBusy`."""
        return Lock(self._runtime, Held, "lock", [name], options)

    def try_lock(self, name: str, **options: Unpack[LockOptions]) -> Held | None:
        """Acquires a lock, or returns None if it is busy. Use the guard in `with`, or release it."""
        try:
            return self.lock(name, **options).acquire()
        except LockBusy:
            return None

    def lock_many(self, names: Iterable[str] | Mapping[str, Share], **options: Unpack[ManyOptions]) -> Lock[Held]:
        """All of these locks or none, under one guard. A mapping gives each lock its own share."""
        return Lock(self._runtime, Held, "many", names, options)

    def session(self, **options: Unpack[SessionOptions]) -> Lock[Session]:
        """A session for `with`: one renewal keeps all of its locks."""
        return Lock(self._runtime, Session, "session", [], options)

    def elect(self, name: str, value: object = None, **options: Unpack[ElectionOptions]) -> Lock[Leadership]:
        """A campaign for `with`. Without `wait` it waits until it leads."""
        return Lock(self._runtime, Leadership, "election", [name], {**options, "value": value})

    def observe(self, name: str) -> Iterator[Leader | None]:
        """Yields the leader, and again whenever it or its value has changed."""
        leader = self.leader(name)
        while True:
            yield leader
            leader = self._next_leader(name, leader)

    def watch(self, prefix: str = "", *, since: int | None = None) -> Watch:
        """The events of the locks with this prefix, from now on or after the event number `since`."""
        return Watch(self._runtime, {"prefix": prefix}, since)

    def watch_lock(self, name: str, *, since: int | None = None) -> Watch:
        """As `watch`, for exactly one lock. It needs only the right to read that name."""
        return Watch(self._runtime, {"name": name}, since)

    def close(self) -> None:
        """Ends all holds, calls and connections. The end of the program does this too."""
        if engine := self._runtime.close():
            try:
                engine.run(engine.abandon_holds(threading.current_thread()))
            finally:
                engine.stop(0)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<holdfast.Client of {','.join(self._runtime.settings.config.endpoints)}>"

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

"""Decorators that run a function under a lock."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Coroutine, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, ParamSpec, Protocol, TypeVar, overload

from .._core.target import interval
from .._core.values import Duration
from .._io.runtime import Runtime
from ..errors import AlreadyDone, LockBusy, Refused
from .async_guards import AsyncHeld, AsyncLock
from .guard import log
from .request import LockOptions
from .sync_guards import Held, Lock

if TYPE_CHECKING:
    from typing_extensions import Unpack

P = ParamSpec("P")
R = TypeVar("R")
JobName = str | Callable[..., str]

_current: ContextVar[Held | AsyncHeld] = ContextVar("holdfast.current")


def current() -> Held | AsyncHeld:
    """The guard of the innermost decorated function that is running, for its `fence` and `check`."""
    if guard := _current.get(None):
        return guard
    raise RuntimeError("holdfast.current() works only inside a function with @once, @locked or @singleton")


class SkippingDecorator(Protocol):
    """The decorated function returns None when its run is skipped."""

    @overload
    def __call__(
        self, function: Callable[P, Coroutine[Any, Any, R]], /
    ) -> Callable[P, Coroutine[Any, Any, R | None]]: ...
    @overload
    def __call__(self, function: Callable[P, R], /) -> Callable[P, R | None]: ...


class Decorators:
    """They take plain and `async` functions. `name` may be a function of the call's arguments."""

    def __init__(self, runtime: Runtime) -> None:
        self._runtime = runtime

    def once(self, name: JobName, every: Duration, **options: Unpack[LockOptions]) -> SkippingDecorator:
        """One successful run in each interval of a schedule, on all machines together. Other calls return None."""
        options["once"] = interval("every", every)
        return self.singleton(name, **options)

    def singleton(self, name: JobName, **options: Unpack[LockOptions]) -> SkippingDecorator:
        """One run at a time. A call that finds the lock busy returns None."""
        return _Job(self._runtime, name, options, (LockBusy, AlreadyDone))

    def locked(self, name: JobName, **options: Unpack[LockOptions]) -> Callable[[Callable[P, R]], Callable[P, R]]:
        """One run at a time. A call that finds the lock busy raises `LockBusy`."""
        return _Job(self._runtime, name, options, ())


class _Job:
    def __init__(
        self, runtime: Runtime, name: JobName, options: Mapping[str, Any], skip_on: tuple[type[Refused], ...]
    ) -> None:
        self._runtime = runtime
        self._name: Callable[..., str] = name if callable(name) else lambda *_, **__: name
        self._options = options
        self._skip_on = skip_on
        # A mistake in the options shows at import, not at night.
        Lock(runtime, Held, "lock", ["any" if callable(name) else name], options)

    def __call__(self, function: Callable[..., Any], /) -> Callable[..., Any]:
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError("a generator would run after the release; use `with` inside it")
        wrap = self._wrap_async if inspect.iscoroutinefunction(function) else self._wrap_sync
        return functools.wraps(function)(wrap(function))

    def _wrap_sync(self, function: Callable[..., Any]) -> Callable[..., Any]:
        def job(*args: object, **kwargs: object) -> object:
            try:
                held = Lock(self._runtime, Held, "lock", [self._name(*args, **kwargs)], self._options).acquire()
            except self._skip_on as refusal:
                log.info("skipped a run: %s", refusal)
                return None
            with held, as_current(held):
                result = function(*args, **kwargs)
                if inspect.iscoroutine(result):
                    result.close()
                    raise TypeError("the coroutine would run after the release; decorate the `async def` directly")
                return result

        return job

    def _wrap_async(self, function: Callable[..., Any]) -> Callable[..., Any]:
        async def job(*args: object, **kwargs: object) -> object:
            lock = AsyncLock(self._runtime, AsyncHeld, "lock", [self._name(*args, **kwargs)], self._options)
            try:
                held = await lock.acquire()
            except self._skip_on as refusal:
                log.info("skipped a run: %s", refusal)
                return None
            async with held:
                with as_current(held):
                    return await function(*args, **kwargs)

        return job


@contextmanager
def as_current(guard: Held | AsyncHeld) -> Iterator[None]:
    token = _current.set(guard)
    try:
        yield
    finally:
        _current.reset(token)

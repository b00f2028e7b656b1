"""Makes the result of `locks.once(...)(function)` picklable."""

import functools
import pkgutil
from collections.abc import Callable
from contextlib import suppress
from types import FunctionType, MethodType
from typing import Any


class PicklableJob:
    """A proxy of a job's function, which is pickled as its decorator and the original function.

    Pickle stores a real function by its name. Without the `@` syntax, that name still belongs to the original.
    """

    __slots__ = ("__dict__", "__weakref__", "_decorator", "_job", "_original")

    def __init__(self, job: Callable[..., Any], decorator: Callable[..., Any], original: Callable[..., Any]) -> None:
        self._job = job
        self._decorator = decorator
        self._original = original
        functools.update_wrapper(self, original)

    def __call__(self, /, *args: object, **kwargs: object) -> object:
        return self._job(*args, **kwargs)

    def __reduce_ex__(self, protocol: object) -> str | tuple[object, ...]:
        with suppress(AttributeError, ImportError, ValueError):
            if pkgutil.resolve_name(f"{self.__module__}:{self.__qualname__}") is self:
                return str(self.__qualname__)
        return self._decorator, (self._original,)

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        """Schedulers and web frameworks ask `inspect` whether they have a function, and of which kind."""
        return FunctionType

    def __get__(self, instance: object, owner: type | None = None) -> Callable[..., Any]:
        return self if instance is None else MethodType(self, instance)

    def __getattr__(self, name: str) -> object:
        return getattr(self._job, name)

    def __repr__(self) -> str:
        return repr(self._job)

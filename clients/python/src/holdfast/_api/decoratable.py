"""Rejects a decorator that would not protect the work."""

import asyncio
import concurrent.futures
import contextlib
import gc
import inspect
import itertools
import linecache
import re
import weakref
from collections.abc import Callable
from types import CellType, CodeType, FrameType
from typing import Any

from .._io.log import log
from .place import caller_frames

_NO_PARENTHESES = 'the decorator needs the name of a lock, as in @locks.singleton("nightly-report")'
_GENERATOR = (
    "a generator runs after the call has released the lock. Hold the lock in the code that consumes it; "
    "for a streaming response, use a dependency with yield"
)
_CONTEXT_MANAGER = (
    "the block of a context manager runs after the call has released the lock; "
    "put `with locks.lock(...)` around its yield"
)
_ORDER = "put the lock's decorator below the other one, directly above the `def`"
_CONTEXT_MANAGERS: list[Any] = [contextlib.contextmanager, contextlib.asynccontextmanager]
_CONTEXT_MANAGER_CODES = [wrap(print).__code__ for wrap in _CONTEXT_MANAGERS]
# The methods by which task queues and command line parsers run a function without calling its object.
_TASK_METHODS = ("apply_async", "delay", "enqueue", "defer", "send_with_options", "schedule", "kiq", "submit", "invoke")


def check_name(name: object) -> None:
    """Detects a decorator used without parentheses, which receives the job as its `name` argument."""
    if not callable(name):
        return
    if _is_task(name) or is_async(name) or is_being_decorated(inspect.unwrap(name)):
        raise TypeError(_NO_PARENTHESES)


def function_in(arguments: tuple[Any, ...], keywords: dict[str, object]) -> Callable[..., Any]:
    """The function that the decorator is applied to."""
    function: object = arguments[0] if len(arguments) == 1 and not keywords else None
    if _is_task(function):
        raise TypeError(f"workers bypass this wrapper, so the task would run without the lock; {_ORDER}")
    if isinstance(function, classmethod | property):
        raise TypeError(f"a {type(function).__name__} cannot be locked; {_ORDER}")
    if not callable(function):
        raise TypeError(f"{_NO_PARENTHESES}, and must be applied to a function")
    if inspect.isclass(function):
        raise TypeError("only the constructor of a class would be locked; decorate its methods")
    for layer in _layers(function):
        if getattr(layer, "__code__", None) in _CONTEXT_MANAGER_CODES:
            raise TypeError(_CONTEXT_MANAGER)
    if any(inspect.isgeneratorfunction(it) or inspect.isasyncgenfunction(it) for it in _entries(function)):
        raise TypeError(_GENERATOR)
    if _is_registered(function):
        raise TypeError(f"another decorator has registered this function without the lock; {_ORDER}")
    return function


def is_async(function: Callable[..., Any]) -> bool:
    return any(map(inspect.iscoroutinefunction, _entries(function)))


def finished[T](result: T) -> T:
    """Rejects a coroutine or generator returned by the job, because it would run after the release."""
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError("the coroutine would run after the release; decorate the `async def` directly")
    if (inspect.isgenerator(result) or inspect.isasyncgen(result)) and result.__name__ != "<genexpr>":
        raise TypeError(_GENERATOR)
    if isinstance(result, asyncio.Future | concurrent.futures.Future) and not result.done():
        log.warning("a job returned a future that keeps running without the lock; wait for it inside the job")
    return result


def _entries(function: Any) -> list[Any]:
    """Returns the function, plus the underlying function of a callable object or static method."""
    return [function, type(function).__call__, *([function.__func__] if isinstance(function, staticmethod) else [])]


def _layers(function: Any) -> list[Any]:
    layers: list[Any] = []
    innermost = inspect.unwrap(function, stop=layers.append)
    return [*layers, innermost]


def _is_task(candidate: object) -> bool:
    """Inspects only the class, because reading an attribute of Celery's lazy proxy would finalize the app."""
    kind = type(candidate)
    return kind.__module__.startswith("celery.") or any(hasattr(kind, method) for method in _TASK_METHODS)


def is_being_decorated(function: object) -> bool:
    """Whether the caller is currently executing this function's `def` statement."""
    code, caller = getattr(function, "__code__", None), next(caller_frames(), None)
    if not isinstance(code, CodeType) or not caller or code.co_name == "<lambda>" or code is caller.f_code:
        return False
    last_line = max(line or 0 for _, _, line in code.co_lines())
    return (
        caller.f_code.co_filename == code.co_filename
        and code.co_firstlineno <= caller.f_lineno <= last_line
        and any(it is code for it in _inner_codes(caller.f_code))
    )


def _inner_codes(code: CodeType) -> list[CodeType]:
    """Two levels, because a `def` with type parameters has a scope of its own."""
    inner = [it for it in code.co_consts if isinstance(it, CodeType)]
    return inner + [it for scope in inner for it in scope.co_consts if isinstance(it, CodeType)]


def _is_registered(function: Callable[..., Any]) -> bool:
    """Whether a decorator below this one, such as a route, a signal or a schedule, has kept the unlocked function."""
    original = inspect.unwrap(function)
    if not inspect.isfunction(function) or not is_being_decorated(original):
        return False
    code = original.__code__
    lines = linecache.getlines(code.co_filename)[code.co_firstlineno - 1 :]
    head = itertools.takewhile(lambda line: not re.match(r"\s*(async\s+)?def\s", line), lines)
    decorators = [line for line in head if line.lstrip().startswith("@")]
    # The search of the heap is slow, so it is skipped for the usual order.
    if len(decorators) < 2 or re.search(r"\b(locked|singleton|once)\(", decorators[-1]):
        return False
    holders = [it for it in gc.get_referrers(function) if not isinstance(it, FrameType | CellType | tuple)]
    return bool(holders or weakref.getweakrefcount(function))

"""The options of an acquire."""

import functools
import inspect
from collections.abc import Callable
from typing import Any, TypedDict, cast

from .._core.values import Duration
from ..models import Holder
from .guard import SessionGuard

# Maps option names from redis-py, kazoo and threading to ours.
_OUR_NAMES = {
    "timeout": "ttl (the lease) or wait",
    "blocking": "wait",
    "blocking_timeout": "wait",
    "identifier": "owner",
}


class LockOptions(TypedDict, total=False):
    """The options of `lock`, `try_lock` and the decorators, for code that passes them on."""

    ttl: Duration | None
    wait: Duration | None
    reentrant: bool
    on_wait: Callable[[Holder], object] | None
    owner: str | None
    metadata: dict[str, Any] | None
    shared: bool
    permits: tuple[int, int] | None
    any_limit: bool
    delay: Duration | None
    min_hold: Duration | None
    max_hold: Duration | None
    once: Duration | None
    strict: bool
    session: SessionGuard | None
    token: str | None


def options_in(arguments: dict[str, Any]) -> dict[str, Any]:
    """Picks the options from a method's `locals()`."""
    return {name: value for name, value in arguments.items() if name in LockOptions.__optional_keys__}


def names_its_options[F: Callable[..., Any]](method: F) -> F:
    """Makes an unknown keyword argument raise an error that lists the valid options."""
    known = list(inspect.signature(method).parameters)[1:]

    @functools.wraps(method)
    def checked(*args: object, **kwargs: object) -> object:
        if unknown := next((name for name in kwargs if name not in known), None):
            hint = f"use {_OUR_NAMES[unknown]}. " if unknown in _OUR_NAMES else ""
            raise TypeError(f"unexpected option {unknown!r}; {hint}{method.__name__}() takes {', '.join(known)}")
        return method(*args, **kwargs)

    return cast(F, checked)

"""The constructor and the methods without I/O that the sync and async clients share."""

import inspect
import os
import typing
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Self

from .._core.target import Share, Target
from .._core.values import Duration
from .._io.clock import now
from .._io.runtime import Runtime, Source
from .._io.settings import Settings, StrPath
from ..models import Holder
from .factory import LockFactory
from .guard import SessionGuard
from .jobs import Decorators
from .options import names_its_options, options_in


class BaseClient[LockType, SessionType, CampaignType](Decorators, LockFactory[LockType]):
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
        runtime = Runtime(settings, clock)
        self._source = Source(lambda: runtime)

    @classmethod
    def _of(cls, source: Source) -> Self:
        client = cls.__new__(cls)
        client._source = source
        return client

    @names_its_options
    def lock_many(
        self,
        names: Iterable[str] | Mapping[str, Share],
        *,
        ttl: Duration | None = None,
        wait: Duration | None = 0,
        reentrant: bool = False,
        on_wait: Callable[[Holder], object] | None = None,
        owner: str | None = None,
        shared: bool = False,
        permits: tuple[int, int] | None = None,
        token: str | None = None,
    ) -> LockType:
        """Returns a lock object that acquires all of these locks or none. Pass a mapping to set a `Share` per lock."""
        options = options_in(locals())
        return typing.cast(LockType, self._request(Target.of("many", names, options), options))

    @names_its_options
    def session(self, *, ttl: Duration | None = None, owner: str | None = None) -> SessionType:
        """Returns a session to use in `with`. All of its locks share one lease."""
        options = options_in(locals())
        return typing.cast(SessionType, self._request(Target.of("session", [], options), options))

    @names_its_options
    def elect(
        self,
        name: str,
        value: object = None,
        *,
        ttl: Duration | None = None,
        wait: Duration | None = None,
        on_wait: Callable[[Holder], object] | None = None,
        owner: str | None = None,
        delay: Duration | None = None,
        min_hold: Duration | None = None,
        max_hold: Duration | None = None,
        session: SessionGuard | None = None,
        token: str | None = None,
    ) -> CampaignType:
        """Returns an election campaign to use in `with`. By default, it waits until it becomes the leader."""
        options = {**options_in(locals()), "value": value}
        return typing.cast(CampaignType, self._request(Target.of("election", [name], options), options))

    def __repr__(self) -> str:
        return f"<holdfast.{type(self).__name__} of {','.join(self._source.own().settings.config.endpoints)}>"

    def _lock(self, name: str, options: Mapping[str, Any]) -> LockType:
        return typing.cast(LockType, self._request(Target.of("lock", [name], options), options))

    def _request(self, target: Target, options: Mapping[str, Any]) -> object:
        raise NotImplementedError


def present_as_method(method: Any, query: Callable[..., Any], client: str) -> None:
    """Gives the method the query's signature and docstring, hiding `Core` and `Operation` from `help`."""
    signature, hints = inspect.signature(query), typing.get_type_hints(query)
    del hints["core"]
    hints["return"] = typing.get_args(hints["return"])[-1]
    core, *parameters = signature.parameters.values()
    parameters = [core.replace(name="self", annotation=core.empty), *parameters]
    method.__signature__ = signature.replace(parameters=parameters, return_annotation=hints["return"])
    method.__annotations__, method.__doc__ = hints, query.__doc__
    method.__name__, method.__qualname__ = query.__name__, f"{client}.{query.__name__}"

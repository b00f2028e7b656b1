"""Iterators over events."""

import weakref

from .._core.events import EventStream
from .._io.runtime import Runtime
from ..models import Event
from . import completion
from .waiting import run


class _Watch:
    def __init__(self, runtime: Runtime, selection: dict[str, str], since: int | None) -> None:
        self._runtime = runtime
        self._engine = runtime.engine()
        self._stream = EventStream(self._engine.core, selection, since)
        weakref.finalize(self, self._engine.post, self._stream.close)

    def close(self) -> None:
        """Closes the connection and ends the iteration. Any thread may call it."""
        self._engine.post(self._stream.close)


class Watch(_Watch):
    """Events for one consumer. After `Unreachable` the next call continues where it stopped."""

    def __init__(self, runtime: Runtime, selection: dict[str, str], since: int | None) -> None:
        with completion.noting_close():
            super().__init__(runtime, selection, since)
            self._engine.run(self._stream.connect())

    def __iter__(self) -> Watch:
        return self

    def __next__(self) -> Event:
        if not self._stream.events:
            with completion.noting_close():
                self._engine.run(self._stream.fill())
        if not self._stream.events:
            raise StopIteration
        return self._stream.events.popleft()

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class AsyncWatch(_Watch):
    """The asyncio `Watch`. It connects on `async with` or the first iteration. Cancelling loses no events."""

    def __aiter__(self) -> AsyncWatch:
        return self

    async def __anext__(self) -> Event:
        if not self._stream.events:
            await run(self._engine, self._stream.fill())
        if not self._stream.events:
            raise StopAsyncIteration
        return self._stream.events.popleft()

    async def __aenter__(self) -> AsyncWatch:
        await run(self._engine, self._stream.connect())
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

"""Controls a driver process against a real cluster, and records when it reports holding a lock."""

from __future__ import annotations

import asyncio
import json
import os
import signal
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Any

from verdict import Span

Json = dict[str, Any]

# The results of `acquire`, `work` and `release` share one queue, because each of them can be `failed`.
_RESULTS = ("acquired", "released", "failed")


class Failure(Exception):
    """A step could not be completed."""


class Contender:
    """A driver with at most one hold at a time. Callers must apply their own timeouts."""

    def __init__(self, name: str, spans: list[Span]) -> None:
        self.name = name
        self.deadline = 0.0
        """The local deadline of the client's lease, as reported at the last check."""
        self.last_result: Json = {}
        self._spans = spans
        self._events: defaultdict[str, asyncio.Queue[Json]] = defaultdict(asyncio.Queue)
        self._checking = asyncio.Lock()

    async def start(self, command: str, endpoints: Sequence[str]) -> None:
        """Runs a shell command in a new process group."""
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("HOLDFAST_")}
        self._process = await asyncio.create_subprocess_shell(
            command,
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            env={**inherited, "HOLDFAST_ENDPOINTS": ",".join(endpoints)},
            start_new_session=True,
        )
        self._reader = asyncio.create_task(self._read())

    async def stop(self) -> None:
        """Kills the driver."""
        self._signal(signal.SIGKILL)
        await self._process.wait()

    async def take(self, command: str, lock: str, ttl: float, wait: float) -> Span | None:
        """Sends `acquire` or `work`. Returns None if the lock was not granted."""
        self.send(command, name=lock, ttl_ms=int(ttl * 1000), wait_ms=int(wait * 1000))
        self.last_result = await self.event("result")
        if self.last_result["event"] != "acquired":
            return None
        now = time.monotonic()
        span = Span(self.name, lock, self.last_result["fence"], ttl, start=now, end=now)
        self._spans.append(span)
        return span

    async def release(self) -> None:
        """Releases the lock and ignores the result, because the lease expires if the release fails."""
        self.send("release")
        await self.event("result")

    async def check(self, span: Span) -> None:
        """Asks the driver whether it holds the lock. Checks continue after a loss, to verify that it is final."""
        async with self._checking:
            asked = time.monotonic()
            self.send("status")
            self._record(span, asked, await self.event("status"))

    @asynccontextmanager
    async def paused(self, span: Span) -> AsyncIterator[None]:
        """Suspends the driver, and queues a check before resuming it, so that its timers get no head start."""
        async with self._checking:
            self._signal(signal.SIGSTOP)
            yield
            asked = time.monotonic()
            self.send("status")
            self._signal(signal.SIGCONT)
            self._record(span, asked, await self.event("status"))

    def send(self, command: str, **fields: object) -> None:
        """Sends a command to the driver. If the driver has exited, `event` reports the failure."""
        assert self._process.stdin
        self._process.stdin.write(json.dumps({"command": command, **fields}).encode() + b"\n")

    async def event(self, kind: str) -> Json:
        """Waits for the next event of this kind."""
        event = asyncio.create_task(self._events[kind].get())
        try:
            await asyncio.wait([event, self._reader], return_when=asyncio.FIRST_COMPLETED)
            if not event.done():
                raise Failure(f"the driver of {self.name} has ended")
            return event.result()
        finally:
            event.cancel()

    def _record(self, span: Span, asked: float, status: Json) -> None:
        if status["state"] == "held":
            span.end = asked
            self.deadline = asked + status["time_left_ms"] / 1000
        elif span.lost_at is None:
            span.lost_at = time.monotonic()
            span.reason = status.get("reason") or status["state"]

    def _signal(self, number: int) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self._process.pid, number)

    async def _read(self) -> None:
        assert self._process.stdout
        async for line in self._process.stdout:
            with suppress(ValueError, KeyError, TypeError):  # A test runner around the driver may print too.
                event = json.loads(line)
                self._events["result" if event["event"] in _RESULTS else event["event"]].put_nowait(event)

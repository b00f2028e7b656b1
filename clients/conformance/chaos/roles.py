"""Each client's two roles: a holder that keeps a lock through a fault, and a rival that tries to take one."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass

from balancer import ADDRESSES, NAME, Balancer
from contender import Contender, Failure
from verdict import Span

CHECK_EVERY_S = 0.05
RIVAL_TTL_S = 3
RIVAL_WAIT_S = 2
HOLDER_WAIT_S = 30
BURST = 16


@dataclass(frozen=True)
class Client:
    """A client under test."""

    name: str
    command: str
    without: Collection[str]


class Rival:
    """Alternates between trying a holder's lock and waiting for the lock that all rivals contend for."""

    def __init__(self, client: Client, spans: list[Span], contested: str) -> None:
        self.client = client
        self.driver = Contender(f"the rival of {client.name}", spans)
        self.target = ""
        self.tries = 0
        """The number of attempts to acquire `target`."""
        self._contested = contested
        self._held_at: dict[str, float] = {}

    async def run(self) -> None:
        """Runs until it is cancelled."""
        while True:
            await self._hold_briefly(self._contested, RIVAL_WAIT_S)
            if self.target:
                await self._hold_briefly(self.target, 0)
                self.tries += 1

    async def wins(self, lock: str) -> None:
        """Waits until the rival has newly acquired and released `lock`, without losing it in between."""
        since = time.monotonic()
        await until(lambda: self._held_at.get(lock, 0) > since)

    async def _hold_briefly(self, lock: str, wait: float) -> None:
        span = await self.driver.take("acquire", lock, RIVAL_TTL_S, wait)
        await asyncio.sleep(CHECK_EVERY_S)
        if span:
            await self.driver.check(span)
            await self.driver.release()
            if span.lost_at is None:
                self._held_at[lock] = span.start


class Holder:
    """A new process for one hold. Its public methods are the judge's steps."""

    def __init__(self, client: Client, spans: list[Span], lock: str, rival: Rival) -> None:
        self.driver = Contender(f"the holder of {client.name}", spans)
        self._client = client
        self._lock = lock
        self._rival = rival
        self._balancer = Balancer()
        self._checks: asyncio.Task[None] | None = None
        self._is_over = False

    async def start(self, route: str, nodes: Sequence[str]) -> None:
        """Starts the driver with the nodes as its endpoints, or with one address or the name of a load balancer."""
        self._nodes = nodes
        await self._balancer.start(nodes)
        routes = {
            "nodes": nodes,
            "balancer": [f"http://{ADDRESSES[0]}:{self._balancer.port}"],
            "name": [f"http://{NAME}:{self._balancer.port}"],
        }
        await self.driver.start(self._client.command, routes[route])

    async def stop(self) -> None:
        """Kills the driver and closes its load balancer."""
        if self._checks:
            self._checks.cancel()
        await self.driver.stop()
        self._balancer.close()

    async def hold(self, ttl: float) -> None:
        """Takes the lock, and keeps checking it."""
        await self._take("acquire", ttl)
        self._span.must_last = True
        self._span.nodes = self._nodes
        self._checks = asyncio.create_task(self._keep_checking())

    async def outlast(self) -> None:
        """Waits until the client has renewed its lease after this moment, or has lost it."""
        renewed = time.monotonic() + self._span.ttl
        await until(lambda: self.driver.deadline > renewed or self._span.lost_at is not None)

    async def forget(self) -> None:
        """Fills the client's pool of connections, which the load balancer then forgets."""
        if "burst" not in self._client.without:
            self._balancer.delay_s = 0.1  # The requests overlap, so each needs a connection.
            self.driver.send("burst", name=self._lock, count=BURST, ttl_ms=9000, hold_ms=3500)
            await self.driver.event("burst")
            self._balancer.delay_s = 0
        self._balancer.forget()
        await self.outlast()

    async def freeze(self) -> None:
        """Freezes the address that the client uses."""
        self._balancer.freeze()
        await self.outlast()

    async def pause(self) -> None:
        """Suspends the holder until the rival has acquired and released the lock."""
        self._span.must_last = False
        async with self.driver.paused(self._span):
            await self._rival.wins(self._lock)

    async def close(self, ttl: float) -> None:
        """Closes the client while a function runs under the lock. The span lasts until that function returns."""
        if "close" in self._client.without:
            return
        await self._take("work", ttl)
        self.driver.send("close", timeout_ms=3_600_000)
        await self.driver.event("lost")
        await asyncio.sleep(ttl / 3)
        enough = self._rival.tries + 2
        await until(lambda: self._rival.tries >= enough)
        self._span.end = time.monotonic()
        self.driver.send("finish")
        await self.driver.event("closed")
        await self._rival.wins(self._lock)

    async def release(self) -> None:
        """Releases the lock, and waits until the rival has acquired and released it."""
        self._is_over = True
        if self._checks:
            await self._checks
        self.driver.send("release")
        await self._rival.wins(self._lock)

    async def _take(self, command: str, ttl: float) -> None:
        self._rival.target = self._lock
        span = await self.driver.take(command, self._lock, ttl, HOLDER_WAIT_S)
        if not span:
            raise Failure(f"{self.driver.name} did not get its lock: {self.driver.last_result}")
        self._span: Span = span

    async def _keep_checking(self) -> None:
        while not self._is_over:
            await self.driver.check(self._span)
            await asyncio.sleep(CHECK_EVERY_S)


async def until(condition: Callable[[], bool]) -> None:
    """Polls until `condition` is true. There is no timeout here, because the judge has one for each step."""
    while not condition():
        await asyncio.sleep(CHECK_EVERY_S)

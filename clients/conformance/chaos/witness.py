"""Finds out when a quorum can be reached, without any of the clients under test."""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import Sequence
from contextlib import closing, suppress

from balancer import ADDRESSES, Balancer

PAUSE_S = 0.3
TIMEOUT_S = 2.0
_BODY = '{"owner":"witness","ttl_ms":1000}'


class Witness:
    """Keeps taking new locks at each node. It goes through a balancer, so a stalled judge delays it like a holder."""

    def __init__(self, nodes: Sequence[str]) -> None:
        self._commits = {node: [time.monotonic()] for node in nodes}

    async def run(self) -> None:
        """Runs until it is cancelled."""
        await asyncio.gather(*map(self._watch, self._commits))

    def commits(self, nodes: Sequence[str]) -> list[float]:
        """Returns the witness's start time and the times of its grants at these nodes, sorted."""
        return sorted(at for node in nodes for at in self._commits[node])

    async def _watch(self, node: str) -> None:
        with closing(Balancer()) as balancer:
            await balancer.start([node])
            while True:
                request = asyncio.create_task(self._acquire(node, balancer.port))
                await asyncio.wait([request], timeout=TIMEOUT_S)
                request.cancel()
                await asyncio.sleep(PAUSE_S)

    async def _acquire(self, node: str, port: int) -> None:
        head = [
            f"POST /v1/locks/witness-{secrets.token_hex(8)}/acquire HTTP/1.1",
            f"host: {ADDRESSES[0]}",
            "content-type: application/json",
            f"content-length: {len(_BODY)}",
        ]
        with suppress(OSError):
            reader, writer = await asyncio.open_connection(ADDRESSES[0], port)
            with closing(writer):
                writer.write("\r\n".join([*head, "", _BODY]).encode())
                if (await reader.readline()).startswith(b"HTTP/1.1 200"):
                    self._commits[node].append(time.monotonic())

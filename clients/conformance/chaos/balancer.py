"""A TCP load balancer on loopback that can forget its connections, or freeze at one of its addresses."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import closing, suppress
from dataclasses import dataclass
from functools import partial
from itertools import cycle
from urllib.parse import urlsplit

# The `hosts` file resolves NAME to an address with no listener, followed by ADDRESSES.
NAME = "nodes.holdfast.test"
ADDRESSES = ("127.0.0.9", "127.0.0.10", "127.0.0.11")


@dataclass(frozen=True)
class _Connection:
    address: str
    number: int


class Balancer:
    """A load balancer that forwards each of its addresses to one node."""

    def __init__(self) -> None:
        self.port = 0
        self.delay_s = 0.0
        self._accepted = 0
        self._forgotten = 0
        self._last_address = ""
        self._frozen_address = ""
        self._servers: list[asyncio.Server] = []

    async def start(self, nodes: Sequence[str]) -> None:
        """Listens on one free port at all its addresses."""
        for address, node in zip(ADDRESSES, cycle(nodes)):
            server = await asyncio.start_server(partial(self._serve, address, node), address, self.port)
            self.port = server.sockets[0].getsockname()[1]
            self._servers.append(server)

    def forget(self) -> None:
        """Silently drops all traffic on existing connections. New connections still work."""
        self._forgotten = self._accepted

    def freeze(self) -> None:
        """Drops all traffic at the most recently used address, which still accepts connections."""
        self._frozen_address = self._last_address

    def close(self) -> None:
        """Stops listening. The connections end with their client."""
        for server in self._servers:
            server.close()

    async def _serve(self, address: str, node: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._accepted += 1
        connection = _Connection(address, self._accepted)
        url = urlsplit(node)
        with closing(writer), suppress(OSError, asyncio.CancelledError):
            node_reader, node_writer = await asyncio.open_connection(url.hostname, url.port)
            await asyncio.gather(
                self._copy(connection, reader, node_writer), self._copy(connection, node_reader, writer)
            )

    async def _copy(self, connection: _Connection, source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        with closing(sink), suppress(OSError):
            while data := await source.read(65_536):
                await asyncio.sleep(self.delay_s)
                if connection.number > self._forgotten and connection.address != self._frozen_address:
                    self._last_address = connection.address
                    sink.write(data)

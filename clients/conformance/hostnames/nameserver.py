"""A small name server whose records, delay and failures a case controls."""

from __future__ import annotations

import socket
import struct
import threading
from collections import Counter
from typing import Literal

_TYPE_A = 1
_TYPE_AAAA = 28
_SERVER_FAILURE = 2
_NO_SUCH_NAME = 3


class NameServer:
    """Serves A records on UDP port 53 of one address. A name that is not in `records` does not exist."""

    def __init__(self, address: str) -> None:
        self.records: dict[str, list[str]] = {}
        self.state: Literal["up", "silent", "failing"] = "up"
        self.delay_s = 0.0
        self.withholds_next_address = False
        self.withheld: list[threading.Timer] = []  # Starting one sends its response.
        self.queries: Counter[str] = Counter()
        self._half_answered: Counter[str] = Counter()
        self._socket = socket.socket(type=socket.SOCK_DGRAM)
        self._socket.bind((address, 53))
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        while True:
            query, client = self._socket.recvfrom(512)
            if response := self._respond(query):
                timer = threading.Timer(self.delay_s, self._socket.sendto, (response, client))
                timer.daemon = True
                (record_count,) = struct.unpack_from("!H", response, 6)
                if self.withholds_next_address and record_count:
                    self.withholds_next_address = False
                    self.withheld.append(timer)
                else:
                    timer.start()

    def _respond(self, query: bytes) -> bytes | None:
        labels, at = [], 12
        while length := query[at]:
            labels.append(query[at + 1 : at + 1 + length].decode().lower())
            at += 1 + length
        name, (kind,) = ".".join(labels), struct.unpack_from("!H", query, at + 1)
        is_for_address = kind == _TYPE_A
        # A lookup also asks for IPv6 addresses, and an outage must not begin between its two queries.
        state = "up" if kind == _TYPE_AAAA and self._half_answered[name] > 0 else self.state
        if state == "up":
            self._half_answered[name] += is_for_address - (kind == _TYPE_AAAA)
        self.queries[name] += is_for_address
        if state == "silent":
            return None
        code = _SERVER_FAILURE if state == "failing" else 0 if name in self.records else _NO_SUCH_NAME
        addresses = self.records[name] if is_for_address and not code else []
        head = query[:2] + struct.pack("!5H", 0x8580 | code, 1, len(addresses), 0, 0)
        # Each record points to the name in the question, and must not be cached.
        records = (struct.pack("!3HIH", 0xC00C, _TYPE_A, 1, 0, 4) + socket.inet_aton(it) for it in addresses)
        return head + query[12 : at + 5] + b"".join(records)

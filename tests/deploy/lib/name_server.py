"""A small DNS server that records its queries, and can be slow or silent."""

import socket
import threading

TYPE_A = 1
NAME_ERROR = 3
HEADER_LEN = 12


class NameServer:
    """Serves IPv4 addresses on UDP port 53, so it needs a network namespace of its own."""

    def __init__(self, address: str) -> None:
        self.records: dict[str, str] = {}
        # The names in all queries for IPv4 addresses.
        self.queries: list[str] = []
        # With None, the server never responds.
        self.delay_s: float | None = 0
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._socket.bind((address, 53))
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        while True:
            query, client = self._socket.recvfrom(4096)
            response = self._respond(query)
            if (delay_s := self.delay_s) is not None:
                threading.Timer(delay_s, self._socket.sendto, (response, client)).start()

    def _respond(self, query: bytes) -> bytes:
        labels, at = [], HEADER_LEN
        while length := query[at]:
            labels.append(query[at + 1 : at + 1 + length].decode(errors="replace"))
            at += 1 + length
        name, question = ".".join(labels), query[HEADER_LEN : at + 5]
        address, record = self.records.get(name), b""
        if int.from_bytes(question[-4:-2], "big") == TYPE_A:
            self.queries.append(name)
            if address:
                # A pointer to the question's name, type A, class IN, a TTL of 0, and the length of the address.
                record = bytes.fromhex("c00c 0001 0001 00000000 0004") + socket.inet_aton(address)
        flags = bytes([0x85, 0x80 | (0 if address else NAME_ERROR)])
        counts = bytes([0, 1, 0, 1 if record else 0, 0, 0, 0, 0])
        return query[:2] + flags + counts + question + record

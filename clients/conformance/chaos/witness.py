"""Finds out when a quorum can be reached, without any of the clients under test."""

from __future__ import annotations

import http.client
import json
import secrets
import threading
import time
from collections.abc import Sequence
from contextlib import closing, suppress
from urllib.parse import urlsplit

PAUSE_S = 0.3
TIMEOUT_S = 2.0


class Witness:
    """Keeps taking new locks at each node, until the process ends."""

    def __init__(self, nodes: Sequence[str]) -> None:
        self._commits = {node: [time.monotonic()] for node in nodes}
        for node in nodes:
            threading.Thread(target=self._watch, args=[node], daemon=True).start()

    def commits(self, nodes: Sequence[str]) -> list[float]:
        """Its own start and the times of its grants at these nodes, in order."""
        return sorted(at for node in nodes for at in self._commits[node])

    def _watch(self, node: str) -> None:
        while True:
            with suppress(OSError, http.client.HTTPException):
                if _grants(urlsplit(node).netloc):
                    self._commits[node].append(time.monotonic())
            time.sleep(PAUSE_S)


def _grants(address: str) -> bool:
    path = f"/v1/locks/witness-{secrets.token_hex(8)}/acquire"
    body = json.dumps({"owner": "witness", "ttl_ms": 1000})
    with closing(http.client.HTTPConnection(address, timeout=TIMEOUT_S)) as connection:
        connection.request("POST", path, body, {"content-type": "application/json"})
        return connection.getresponse().status == http.client.OK

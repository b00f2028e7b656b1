"""The network of one case: DNS, real nodes, the addresses that lead to them, and the client under test.

All of it lives in the case's own namespaces, so the fixed addresses and ports cannot collide with anything.
"""

from __future__ import annotations

import json
import os
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from nameserver import NameServer

Json = dict[str, Any]

PORT = 7101
NAMES = ("n1.locks.test", "n2.locks.test", "n3.locks.test")
# Only a failing case waits this long. A lookup that gets no response takes longer.
PATIENCE_S = 60
_RESOLVER_OPTIONS = "timeout:30 attempts:5"


def eventually(condition: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.02)


class Network:
    """Each of the client's three endpoints has a name, and a relay at its address that leads to the same node."""

    def __init__(self, binary: str, driver: Sequence[str], directory: Path, cleanup: ExitStack) -> None:
        self._binary, self._directory, self._cleanup = binary, directory, cleanup
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        for name in ("resolv.conf", "nsswitch.conf"):
            (directory / name).touch()
            subprocess.run(["mount", "--bind", directory / name, f"/etc/{name}"], check=True)
        (directory / "nsswitch.conf").write_text("hosts: files dns\n")
        (directory / "resolv.conf").write_text(f"nameserver 127.0.0.53\noptions {_RESOLVER_OPTIONS}\n")
        self.dns = NameServer("127.0.0.53")
        self._driver = driver
        self._client_variables = {"HOLDFAST_ENDPOINTS": ",".join(f"{name}:{PORT}" for name in NAMES)}
        self.cluster = self.start_cluster("127.0.9.1")
        self.relays = [Relay(f"127.0.1.{number}", self.cluster) for number in (1, 2, 3)]
        self.dns.records = {name: [relay.address] for name, relay in zip(NAMES, self.relays, strict=True)}

    def silence_first_name_server(self) -> None:
        """Each lookup then takes the resolver's default timeout of 5 s. Call this before `start_client`."""
        NameServer("127.0.0.54").state = "silent"
        (self._directory / "resolv.conf").write_text("nameserver 127.0.0.54\nnameserver 127.0.0.53\n")

    def use_one_endpoint(self) -> None:
        """Call this before `start_client`."""
        self._client_variables["HOLDFAST_ENDPOINTS"] = f"{NAMES[0]}:{PORT}"

    def silence_address(self, address: str) -> None:
        """Drops connection attempts like a dead machine: Linux does that while a listener's queue is full."""
        self._cleanup.enter_context(socket.create_server((address, PORT), backlog=0))
        self._cleanup.enter_context(socket.create_connection((address, PORT)))

    def enable_tls(self, valid_for: Sequence[str]) -> None:
        """Makes the names lead to a cluster with a certificate for some of them. Call this before `start_client`."""
        for arguments in (["ca"], ["node", "node", "--host", ",".join(valid_for)], ["client", "client"]):
            command = [str(Path(self._binary).resolve()), "certs", *arguments]
            subprocess.run(command, cwd=self._directory, check=True, stdout=subprocess.DEVNULL)
        self._client_variables["HOLDFAST_CERTS"] = str(self._directory / "client")
        self.cluster = self.start_cluster("127.0.9.3", "--certs", str(self._directory / "node"), "--tls=both")
        for relay in self.relays:
            relay.cluster = self.cluster

    def start_cluster(self, address: str, *more_options: str) -> Cluster:
        options = ["--listen", f"{address}:{PORT}", "--data-dir", str(self._directory / address), "--log-level=error"]
        peer = f"{address}:7201"
        options += ["--node-id=1", "--peer-listen", peer, "--initial-cluster", f"1={peer}"]
        self._start([self._binary, "serve", *options, *more_options])
        cluster = Cluster(address)
        eventually(cluster.is_ready, "the node to become ready")
        return cluster

    def start_client(self) -> Client:
        client = Client(self._start(self._driver, **self._client_variables))
        client.advance(0)
        return client

    def _start(self, command: Sequence[str], **variables: str) -> subprocess.Popen[bytes]:
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("HOLDFAST_")}
        process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=inherited | variables)
        self._cleanup.callback(process.wait)
        self._cleanup.callback(process.kill)
        return process


class Cluster:
    """A real cluster of one node."""

    def __init__(self, address: str) -> None:
        self.address = address

    def is_ready(self) -> bool:
        with suppress(OSError):
            return self.request("/readyz").get("status") == "ready"
        return False

    def is_locked(self, name: str = "db") -> bool:
        return bool(self.request(f"/v1/locks/{name}")["holders"])

    def request(self, path: str, **body: object) -> Json:
        connection = HTTPConnection(self.address, PORT, timeout=PATIENCE_S)
        try:
            method, text = ("POST", json.dumps(body)) if body else ("GET", None)
            connection.request(method, path, text, {"content-type": "application/json"})
            response: Json = json.load(connection.getresponse())
            return response
        finally:
            connection.close()


class Relay:
    """Forwards the connections of one address to a cluster. For a client, closing it is like the death of a node."""

    def __init__(self, address: str, cluster: Cluster) -> None:
        self.address = address
        self.traffic = bytearray()
        self.cluster = cluster
        self._listener = socket.create_server((address, PORT))
        self._connections: list[socket.socket] = []
        self._acceptor = threading.Thread(target=self._accept, daemon=True)
        self._acceptor.start()

    def drop_connections(self) -> None:
        for connection in self._connections:
            _shut_down(connection)

    def close(self) -> None:
        _shut_down(self._listener)
        self._acceptor.join()
        self._listener.close()
        self.drop_connections()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                client = self._listener.accept()[0]
                self._connections.append(client)
                node = socket.create_connection((self.cluster.address, PORT))
                for ends in ((client, node), (node, client)):
                    threading.Thread(target=self._copy, args=ends, daemon=True).start()

    def _copy(self, source: socket.socket, target: socket.socket) -> None:
        with suppress(OSError):
            while data := source.recv(65_536):
                self.traffic += data
                target.sendall(data)
        _shut_down(target)


def _shut_down(connection: socket.socket) -> None:
    with suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


class Client:
    """A driver of the conformance kit."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self.process = process
        self.events: list[Json] = []
        threading.Thread(target=self._read, daemon=True).start()

    def send(self, command: str, **fields: object) -> None:
        assert self.process.stdin
        os.write(self.process.stdin.fileno(), json.dumps({"command": command, **fields}).encode() + b"\n")

    def expect(self, kind: str) -> Json:
        """Consumes the next event of this kind. Fails at an unexpected failure or loss."""

        def found() -> list[Json]:
            return [it for it in self.events if it["event"] in (kind, "failed", "lost")]

        eventually(found, f"the event {kind}")
        event = found()[0]
        assert event["event"] == kind, f"expected the event {kind}, but got {event}"
        self.events.remove(event)
        return event

    def advance(self, ms: int) -> None:
        self.send("advance", ms=ms)
        eventually(lambda: {"event": "advanced"} in self.events, "the clock to advance")
        self.events.remove({"event": "advanced"})

    def _read(self) -> None:
        assert self.process.stdout
        for line in self.process.stdout:
            self.events.append(json.loads(line))

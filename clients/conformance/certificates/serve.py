#!/usr/bin/env python3
"""Writes the directory of each case, serves its node on loopback, and prints the cases as one line of JSON.

It removes the directories and exits when its standard input ends.
"""

from __future__ import annotations

import json
import signal
import socket
import ssl
import sys
from contextlib import suppress
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Thread

from certificate_cases import Case, Cases
from pki import Pki


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    with TemporaryDirectory() as name:
        directory = Path(name)
        print(json.dumps([start(case, directory) for case in Cases(Pki(directory))]), flush=True)
        sys.stdin.read()


def start(case: Case, directory: Path) -> dict[str, str | None]:
    # The path omits the case's name, which could otherwise match the expected error pattern.
    listener = socket.create_server(("127.0.0.1", 0))
    port = listener.getsockname()[1]
    certs = directory / str(port)
    certs.mkdir()
    for name, content in case.files.items():
        (certs / name).write_bytes(content)
    Thread(target=accept, args=(listener, node_context(case, directory / "node")), daemon=True).start()
    return {"name": case.name, "certs": str(certs), "endpoint": f"https://127.0.0.1:{port}", "refusal": case.refusal}


def node_context(case: Case, scratch: Path) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.num_tickets = 0
    # OpenSSL completes a short chain from the trusted CAs. These never have an intermediate, so it adds a root at most.
    scratch.write_bytes(case.node[0].key + b"".join(it.crt for it in case.node))
    context.load_cert_chain(scratch)
    scratch.write_bytes(case.node_trusts)
    context.load_verify_locations(scratch)
    if b"X509 CRL" in case.node_trusts:
        context.verify_flags |= ssl.VERIFY_CRL_CHECK_LEAF
    context.verify_mode = ssl.CERT_REQUIRED if "tls.crt" in case.files else ssl.CERT_OPTIONAL
    return context


def accept(listener: socket.socket, context: ssl.SSLContext) -> None:
    while True:
        Thread(target=serve, args=(listener.accept()[0], context), daemon=True).start()


def serve(connection: socket.socket, context: ssl.SSLContext) -> None:
    with connection, suppress(OSError):
        with suppress(OSError), context.wrap_socket(connection.dup(), server_side=True) as secured:
            Node(secured, ("127.0.0.1", 0), None)  # type: ignore[arg-type]
        # Closing with unread bytes would reset the connection and hide the TLS alert.
        connection.shutdown(socket.SHUT_WR)
        while connection.recv(65_536):
            pass


class Node(BaseHTTPRequestHandler):
    """Answers every GET with an empty list of locks."""

    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        body = b'{"locks":[],"next":null,"seq":0}'
        self.send_response_only(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


if __name__ == "__main__":
    main()

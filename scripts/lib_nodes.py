"""Starts three nodes on loopback, for the benchmark scripts."""

import argparse
import contextlib
import os
import socket
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path


def executable(text: str) -> Path:
    """The type of an argument that names a program."""
    if not (os.path.isfile(text) and os.access(text, os.X_OK)):
        raise argparse.ArgumentTypeError(f"no such program: {text}")
    return Path(text)


def free_addresses(count: int) -> list[str]:
    with contextlib.ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"127.0.0.1:{listener.getsockname()[1]}" for listener in listeners]


@contextlib.contextmanager
def running(command: list[str]) -> Iterator[int]:
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            yield process.pid
        finally:
            process.kill()


def wait_until_ready(url: str) -> None:
    deadline = time.monotonic() + 20
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError), urllib.request.urlopen(f"{url}/readyz", timeout=5):
            return
        time.sleep(0.05)
    sys.exit(f"{url} was not ready after 20 s")


def start_nodes(
    stack: contextlib.ExitStack, program: str, folder: str, reached_at: Callable[[str], str] = str
) -> tuple[list[int], str]:
    """Returns the nodes' process ids and their endpoints. `reached_at` maps a peer port to the address to dial."""
    addresses = free_addresses(6)
    clients, peers = addresses[:3], addresses[3:]
    members = ",".join(f"{node}={reached_at(peer)}" for node, peer in enumerate(peers, 1))
    pids = []
    for node, (client, peer) in enumerate(zip(clients, peers, strict=True), 1):
        options = [f"--node-id={node}", f"--listen={client}", f"--peer-listen={peer}", f"--data-dir={folder}/{node}"]
        pids.append(stack.enter_context(running([program, "serve", f"--initial-cluster={members}", *options])))
    urls = [f"http://{client}" for client in clients]
    for url in urls:
        wait_until_ready(url)
    return pids, ",".join(urls)

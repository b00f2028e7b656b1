"""A node in its own cgroup, so that the kernel kills it if it needs more memory."""

import http.client
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from pathlib import Path

TIMEOUT_S = 300


def create_cgroup(name: str, limit_mib: int) -> Path:
    lines = Path("/proc/self/cgroup").read_text().splitlines()
    version_1 = [line.split(":memory:/")[1] for line in lines if ":memory:/" in line]
    group = Path("/sys/fs/cgroup/memory", version_1[0], name) if version_1 else Path("/sys/fs/cgroup", name)
    group.mkdir()
    (group / ("memory.limit_in_bytes" if version_1 else "memory.max")).write_text(str(limit_mib << 20))
    return group


def wait_for(what: str, is_done: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while time.monotonic() < deadline:
        with suppress(OSError, KeyError):
            if is_done():
                return
        time.sleep(0.2)
    sys.exit(f"Timed out waiting for {what}.")


class Node:
    def __init__(self, binary: str, number: int, limit_mib: int, cleanup: ExitStack) -> None:
        self.binary, self.number = binary, number
        self.host = f"127.77.0.{number}"
        with ExitStack() as sockets:
            ports = [sockets.enter_context(socket.create_server((self.host, 0))).getsockname()[1] for _ in range(3)]
        self.address, self.peer, self.redis_port = f"{self.host}:{ports[0]}", f"{self.host}:{ports[1]}", ports[2]
        self.directory = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-bench-"))
        self.group = create_cgroup(f"holdfast-bench-{os.getpid()}-{number}", limit_mib)
        self.command = [binary, "serve", f"--node-id={number}", f"--data-dir={self.directory}/data", "--log-level=error"]
        self.command += [f"--listen={self.address}", f"--peer-listen={self.peer}", f"--redis-listen={self.host}:{self.redis_port}"]
        self.process: subprocess.Popen[bytes] | None = None
        cleanup.callback(self.group.rmdir)
        cleanup.callback(self.kill)

    def start(self, membership: str) -> None:
        enter_group = ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', str(self.group)]
        self.process = subprocess.Popen([*enter_group, *self.command, membership])

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    def pid(self) -> int:
        if not self.process or self.process.poll() is not None:
            sys.exit(f"Node {self.number} has exited, or was killed at its memory limit.")
        return self.process.pid

    def request(self, path: str, body: object = None) -> tuple[int, str]:
        self.pid()
        with closing(http.client.HTTPConnection(self.address, timeout=TIMEOUT_S)) as connection:
            method, data = ("POST", json.dumps(body).encode()) if body else ("GET", None)
            connection.request(method, path, data, {"Content-Type": "application/json"})
            response = connection.getresponse()
            return response.status, response.read().decode()

    def write(self, path: str, body: object) -> bool:
        """Returns false if the table is full. Retries during an election."""
        for _ in range(100):
            status, text = self.request(path, body)
            code = None if status == 200 else json.loads(text)["code"]
            if code in (None, "no_space"):
                return code is None
            if code not in ("no_leader", "unknown_outcome"):
                break
        sys.exit(f"{path} failed: {text}")

    def write_keys(self, *words: str) -> bool:
        """Like `write`, for a Redis command whose reply is one line."""
        command = f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
        for _ in range(100):
            self.pid()
            with socket.create_connection((self.host, self.redis_port), TIMEOUT_S) as connection:
                connection.sendall(command.encode())
                reply = connection.makefile().readline()
            if reply.startswith(("+", ":", "-OOM")):
                return not reply.startswith("-")
        sys.exit(f"{words[0]} failed: {reply}")

    def run(self, *arguments: str) -> None:
        subprocess.run([self.binary, *arguments, f"--endpoints=http://{self.address}"], check=True, stdout=subprocess.DEVNULL)

    def metric(self, series: str) -> float:
        lines = self.request("/metrics")[1].splitlines()
        return float(dict(line.rsplit(" ", 1) for line in lines if " " in line)[f"holdfast_{series}"])

    def take_peak_mib(self) -> int:
        """Returns the peak resident memory since the previous call."""
        process = Path("/proc", str(self.pid()))
        peak_kib = int((process / "status").read_text().split("VmHWM:")[1].split()[0])
        (process / "clear_refs").write_text("5")
        return peak_kib >> 10

"""Fills the lock table of a cluster under a memory limit, and measures the peak memory of each step that must still work.

Run it as root with `scripts/bench memory-budget`. Each node gets its own cgroup, so the kernel kills a node that needs more.
"""

import argparse
import http.client
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from pathlib import Path

CLIENTS = 8
LOCKS_PER_REQUEST = 64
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
        self.number = number
        self.host = f"127.77.0.{number}"
        with socket.create_server((self.host, 0)) as client, socket.create_server((self.host, 0)) as peer:
            self.address, self.peer = (f"{self.host}:{it.getsockname()[1]}" for it in (client, peer))
        self.directory = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-bench-"))
        self.group = create_cgroup(f"holdfast-bench-{os.getpid()}-{number}", limit_mib)
        self.command = [binary, "serve", f"--node-id={number}", f"--data-dir={self.directory}/data", "--log-level=error"]
        self.command += [f"--listen={self.address}", f"--peer-listen={self.peer}"]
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

    def metric(self, series: str) -> float:
        lines = self.request("/metrics")[1].splitlines()
        return float(dict(line.rsplit(" ", 1) for line in lines if " " in line)[f"holdfast_{series}"])

    def take_peak_mib(self) -> int:
        """Returns the peak resident memory since the previous call."""
        process = Path("/proc", str(self.pid()))
        peak_kib = int((process / "status").read_text().split("VmHWM:")[1].split()[0])
        (process / "clear_refs").write_text("5")
        return peak_kib >> 10


class Benchmark:
    def __init__(self, binary: str, limit_mib: int, name_bytes: int, cleanup: ExitStack) -> None:
        self.binary, self.name_bytes = binary, name_bytes
        *self.nodes, self.newcomer = (Node(binary, number, limit_mib, cleanup) for number in range(1, 5))
        self.clients = cleanup.enter_context(ThreadPoolExecutor(CLIENTS))
        self.tokens: list[str] = []

    def names(self, token: str) -> list[str]:
        return [f"{token}/{number}".ljust(self.name_bytes, "x") for number in range(LOCKS_PER_REQUEST)]

    def leader(self) -> Node:
        return max(self.nodes, key=lambda node: node.metric("is_leader"))

    def settle(self) -> None:
        wait_for("ready nodes", lambda: all(node.request("/v1/locks/any")[0] == 200 for node in self.nodes))

    def restart(self) -> None:
        for node in self.nodes:
            node.kill()
        for node in self.nodes:
            node.start("--initial-cluster=" + ",".join(f"{it.number}={it.peer}" for it in self.nodes))

    def fill(self) -> None:
        def leak(client: int) -> None:
            while True:
                token = os.urandom(8).hex()
                body = {"locks": [{"name": name} for name in self.names(token)], "token": token, "ttl_ms": 86_400_000}
                if not self.nodes[client % len(self.nodes)].write("/v1/acquire", body):
                    return
                self.tokens.append(token)

        list(self.clients.map(leak, range(CLIENTS)))

    def renew_until_snapshot(self, leader: Node) -> None:
        """Names the locks in each renewal, so that the log soon outgrows the last snapshot."""
        start, offset = leader.metric("log_applied_index"), 0
        while leader.metric("snapshot_index") <= start:
            tokens = (self.tokens[(offset + number) % len(self.tokens)] for number in range(200))
            list(self.clients.map(lambda it: leader.write("/v1/renew", {"token": it, "names": self.names(it)}), tokens))
            offset += 200

    def back_up(self) -> None:
        node = self.nodes[0]
        command = [self.binary, "backup", f"{node.directory}/backup", f"--endpoints=http://{node.address}"]
        subprocess.run(command, check=True, capture_output=True)

    def catch_up(self) -> None:
        """Pauses a follower, which keeps its table, until the leader has purged the entries that it needs."""
        leader = self.leader()
        follower = next(node for node in self.nodes if node is not leader)
        installs = 'snapshot_duration_seconds_count{work="install"}'
        before = follower.metric(installs)
        os.kill(follower.pid(), signal.SIGSTOP)
        for _ in range(2):
            self.renew_until_snapshot(leader)
        os.kill(follower.pid(), signal.SIGCONT)
        wait_for("the follower to install a snapshot", lambda: follower.metric(installs) > before)

    def add_node(self) -> None:
        self.newcomer.start(f"--join=http://{self.leader().address}")
        self.nodes.append(self.newcomer)

    def release(self) -> None:
        leader = self.leader()
        list(self.clients.map(lambda token: leader.write("/v1/release", {"token": token}), self.tokens))

    def run(self) -> None:
        steps: dict[str, Callable[[], None]] = {
            "Start": self.restart,
            "Fill the table": self.fill,
            "Restart all nodes": self.restart,
            "Renew while writing a snapshot": lambda: self.renew_until_snapshot(self.leader()),
            "Take a backup": self.back_up,
            "Catch up from a snapshot": self.catch_up,
            "Add a node": self.add_node,
            "Release everything": self.release,
        }
        print("| Step | Locks | Estimated table (MiB) | Peak memory of any node (MiB) |\n| --- | ---: | ---: | ---: |")
        for name, step in steps.items():
            step()
            self.settle()
            locks, table = (int(self.nodes[0].metric(series)) for series in ("locks_held", "table_bytes"))
            print(f"| {name} | {locks:,} | {table >> 20} | {max(node.take_peak_mib() for node in self.nodes)} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--limit-mib", type=int, default=512)
    parser.add_argument("--name-bytes", type=int, default=213)
    options = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("This benchmark needs root, to create cgroups.")
    with ExitStack() as cleanup:
        Benchmark(options.binary, options.limit_mib, options.name_bytes, cleanup).run()


if __name__ == "__main__":
    main()

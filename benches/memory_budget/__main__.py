"""Fills the lock table of a cluster under a memory limit, and measures the peak memory of each step that must still work.

Run it as root with `scripts/bench memory-budget`.
"""

import argparse
import itertools
import os
import signal
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from leaks import LEAKS, Leak, MultiLocks
from node import Node, wait_for

CLIENTS = 8
# The history keeps 32 MiB. Short names give it the largest index.
HISTORY_LOCKS = 700_000
HISTORY_NAME_BYTES = 24
# A purge keeps 16 MiB, and removes only whole segments of 16 MiB.
PURGED_LOG_BYTES_MAX = 32 << 20


def new_token() -> str:
    return os.urandom(8).hex()


class Benchmark:
    def __init__(self, binary: str, limit_mib: int, leak: Leak, cleanup: ExitStack) -> None:
        self.leak = leak
        *self.nodes, self.newcomer = (Node(binary, number, limit_mib, cleanup) for number in range(1, 5))
        self.founders = ",".join(f"{node.number}={node.peer}" for node in self.nodes)
        self.clients = cleanup.enter_context(ThreadPoolExecutor(CLIENTS))
        self.tokens: list[str] = []

    def leader(self) -> Node:
        return max(self.nodes, key=lambda node: node.metric("is_leader"))

    def settle(self) -> None:
        wait_for("ready nodes", lambda: all(node.request("/v1/locks/any")[0] == 200 for node in self.nodes))

    def restart(self) -> None:
        for node in self.nodes:
            node.kill()
        for node in self.nodes:
            node.start(f"--initial-cluster={self.founders}")

    def fill_history(self) -> None:
        locks, leader = MultiLocks(HISTORY_NAME_BYTES), self.leader()

        def acquire_and_release(token: str) -> bool:
            return locks.add(leader, token) and leader.write("/v1/release", {"token": token, "names": locks.names(token)})

        list(self.clients.map(acquire_and_release, (new_token() for _ in range(HISTORY_LOCKS // locks.group_size))))
        self.wait_until_empty()

    def fill(self) -> None:
        def leak(client: int) -> None:
            while self.leak.add(self.nodes[client % len(self.nodes)], token := new_token()):
                self.tokens.append(token)

        self.grow_log(self.leader())
        list(self.clients.map(leak, range(CLIENTS)))

    def grow_log(self, leader: Node) -> None:
        """Appends 1 MiB. Overwriting a key needs no room in the table."""
        for _ in range(32):
            if not leader.write_keys("SET", "ballast", new_token() * 2_048):
                sys.exit("The cluster rejected a write that does not grow the table.")

    def update_until_snapshot(self, leader: Node) -> None:
        start, tokens = leader.metric("log_applied_index"), itertools.cycle(self.tokens)
        while leader.metric("snapshot_index") <= start:
            self.grow_log(leader)
            list(self.clients.map(lambda token: self.leak.update(leader, token), itertools.islice(tokens, 64)))

    def catch_up(self) -> None:
        """Pauses a follower, which keeps its table, until the leader has purged the entries that it needs."""
        leader = self.leader()
        follower = next(node for node in self.nodes if node is not leader)
        installs = 'snapshot_duration_seconds_count{work="install"}'
        before = follower.metric(installs)
        os.kill(follower.pid(), signal.SIGSTOP)
        for _ in range(2 * PURGED_LOG_BYTES_MAX >> 20):
            self.grow_log(leader)
        self.update_until_snapshot(leader)
        wait_for("the purge", lambda: leader.metric("log_bytes") - leader.metric("log_since_snapshot_bytes") <= PURGED_LOG_BYTES_MAX)
        os.kill(follower.pid(), signal.SIGCONT)
        wait_for("the follower to install a snapshot", lambda: follower.metric(installs) > before)

    def add_node(self) -> None:
        self.newcomer.start(f"--join=http://{self.leader().address}")
        self.nodes.append(self.newcomer)

    def free(self) -> None:
        self.leak.free(self.leader(), self.tokens, self.clients)
        self.tokens.clear()
        self.wait_until_empty()

    def wait_until_empty(self) -> None:
        wait_for("the tombstones to be pruned", lambda: self.leader().metric("table_bytes") < 1 << 20)

    def run(self) -> None:
        steps: dict[str, Callable[[], None]] = {
            "Start": self.restart,
            "Fill the history": self.fill_history,
            "Fill the table": self.fill,
            "Restart all nodes": self.restart,
            "Write a snapshot during updates": lambda: self.update_until_snapshot(self.leader()),
            "Take a backup": lambda: self.nodes[0].run("backup", f"{self.nodes[0].directory}/backup"),
            "Catch up from a snapshot": self.catch_up,
            "Add a node": self.add_node,
            "Free everything": self.free,
            "Fill the table again": self.fill,
            "Catch up again": self.catch_up,
        }
        print("| Step | Seconds | Records | Estimated table (MiB) | Peak memory of each node (MiB) |")
        print("| --- | ---: | ---: | ---: | --- |")
        for name, step in steps.items():
            start = time.monotonic()
            step()
            self.settle()
            records, table = len(self.tokens) * self.leak.group_size, int(self.nodes[0].metric("table_bytes")) >> 20
            peaks = ", ".join(str(node.take_peak_mib()) for node in self.nodes)
            print(f"| {name} | {time.monotonic() - start:.0f} | {records:,} | {table} | {peaks} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/bench memory-budget", description=__doc__)
    parser.add_argument("binary", help=argparse.SUPPRESS)
    parser.add_argument("--limit-mib", type=int, default=512)
    parser.add_argument("--name-bytes", type=int, default=213)
    parser.add_argument("--leak", choices=LEAKS, default="locks")
    options = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("This benchmark needs root, to create cgroups.")
    with ExitStack() as cleanup:
        Benchmark(options.binary, options.limit_mib, LEAKS[options.leak](options.name_bytes), cleanup).run()


if __name__ == "__main__":
    main()

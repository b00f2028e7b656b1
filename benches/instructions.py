"""Counts what one node spends on a `SET NX` and its release, under callgrind. Run it with `scripts/bench instructions`."""

import hashlib
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

RELEASE = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end"
BY_HASH = ("EVALSHA", hashlib.sha1(RELEASE.encode(), usedforsecurity=False).hexdigest())
LOCKS = 64
WARM_UP_ROUNDS = 10
ROUNDS = 50
TIMEOUT_S = 60


class Load(NamedTuple):
    name: str
    release: tuple[str, str] = BY_HASH
    connections: int = LOCKS
    has_policy: bool = False


LOADS = [
    Load("`EVALSHA`"),
    Load("`EVAL`", release=("EVAL", RELEASE)),
    Load("`EVALSHA` with an API key", has_policy=True),
    Load("`EVALSHA` in pipelines of 16", connections=LOCKS // 16),
]


class Node(NamedTuple):
    pid: int
    url: str
    redis_port: int


class Connection:
    def __init__(self, port: int) -> None:
        self.stream = socket.create_connection(("127.0.0.1", port), TIMEOUT_S).makefile("rwb")

    def send(self, *commands: tuple[str, ...]) -> None:
        for command in commands:
            parts = "".join(f"${len(part)}\r\n{part}\r\n" for part in command)
            self.stream.write(f"*{len(command)}\r\n{parts}".encode())
        self.stream.flush()

    def expect(self, reply: str) -> None:
        line = self.stream.readline().decode().strip()
        if line != reply:
            raise ConnectionError(f"the node answered {line!r}, not {reply!r}")


def main(program: str, profiles: Path) -> None:
    profiles.mkdir(parents=True, exist_ok=True)
    print("| for a pair, with its release by | instructions | allocations | clock readings |")
    print("| --- | ---: | ---: | ---: |")
    for number, load in enumerate(LOADS):
        text = profile(program, load, profiles / f"callgrind.{number}")
        calls = calls_by_function(text)
        instructions = int(text.rpartition("totals:")[2])
        allocations = calls["mi_malloc_aligned"] + calls["mi_zalloc_aligned"]
        clock_readings = sum(count for name, count in calls.items() if name.startswith("clock_gettime"))
        cells = [per_pair(total) for total in (instructions, allocations, clock_readings)]
        print(f"| {load.name} | {' | '.join(cells)} |", flush=True)
    print(f"The profiles for callgrind_annotate are in {profiles}.", file=sys.stderr)


def per_pair(total: int) -> str:
    """Formats a count per acquire/release pair. Call counts are unknown if the binary has no symbols."""
    return f"{total / (LOCKS * ROUNDS):,.0f}" if total else "unknown"


def profile(program: str, load: Load, file: Path) -> str:
    with start_node(program, file) as node:
        load_script(node)
        connections = [Connection(node.redis_port) for _ in range(load.connections)]
        if load.has_policy:
            authenticate(program, node, connections)
        make_pairs(load, connections, WARM_UP_ROUNDS)
        run("callgrind_control", "--zero", str(node.pid))
        make_pairs(load, connections, ROUNDS)
        run("callgrind_control", "--dump", str(node.pid))
    return Path(f"{file}.1").read_text()


@contextmanager
def start_node(program: str, file: Path) -> Iterator[Node]:
    with ExitStack() as servers:
        listeners = [servers.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(3)]
        http, peer, redis = [listener.getsockname()[1] for listener in listeners]
    callgrind = ["valgrind", "--quiet", "--tool=callgrind", "--fair-sched=yes", f"--callgrind-out-file={file}"]
    options = [
        "--node-id=1",
        "--data-dir=data",
        "--audit-file=audit",
        f"--listen=127.0.0.1:{http}",
        f"--peer-listen=127.0.0.1:{peer}",
        f"--initial-cluster=1=127.0.0.1:{peer}",
        f"--redis-listen=127.0.0.1:{redis}",
        "--election-timeout=5s",
        "--log-level=error",
    ]
    with (
        tempfile.TemporaryDirectory() as directory,
        subprocess.Popen([*callgrind, program, "serve", *options], cwd=directory) as process,
    ):
        try:
            yield Node(process.pid, f"http://127.0.0.1:{http}", redis)
        finally:
            process.kill()


def load_script(node: Node) -> None:
    """Loads the release script by running it once, as soon as the node is ready."""
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        try:
            connection = Connection(node.redis_port)
            connection.send(("EVAL", RELEASE, "1", "absent", "token"))
            return connection.expect(":0")
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def authenticate(program: str, node: Node, connections: list[Connection]) -> None:
    key, key_hash = run(program, "access", "key", "bench").split()
    with tempfile.NamedTemporaryFile("w") as policy:
        policy.write(f'[bench]\nkeys = ["{key_hash}"]\nhold = ["bench/*"]\n[anybody]\nadmin = true\n')
        policy.flush()
        run(program, "access", "apply", policy.name, "--endpoints", node.url)
    for connection in connections:
        connection.send(("AUTH", key))
        connection.expect("+OK")


def make_pairs(load: Load, connections: list[Connection], rounds: int) -> None:
    """All connections take their locks, and then all release them, so that batches are alike in every run."""
    for number in range(rounds):
        locks = [(f"bench/pairs/lock-{lock}", f"{number * LOCKS + lock:032x}") for lock in range(LOCKS)]
        exchange(connections, [("SET", *lock, "NX", "PX", "30000") for lock in locks], "+OK")
        exchange(connections, [(*load.release, "1", *lock) for lock in locks], ":1")


def exchange(connections: list[Connection], commands: list[tuple[str, ...]], reply: str) -> None:
    for first, connection in enumerate(connections):
        connection.send(*commands[first :: len(connections)])
    for number in range(len(commands)):
        connections[number % len(connections)].expect(reply)


def calls_by_function(text: str) -> Counter[str]:
    """Callgrind names a function once, and then refers to it by a number."""
    names = dict(re.findall(r"^c?fn=\((\d+)\) (.+)", text, re.MULTILINE))
    calls: Counter[str] = Counter()
    for number, count in re.findall(r"^cfn=\((\d+)\).*\ncalls=(\d+)", text, re.MULTILINE):
        calls[names[number]] += int(count)
    return calls


def run(*command: str) -> str:
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        sys.exit(f"{' '.join(command)} has failed: {result.stderr}")
    return result.stdout


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]).absolute())

"""Runs Redis servers and Holdfast nodes as processes of this machine, for the demos and for tests/redis."""

import os
import random
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any, NamedTuple

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

PATIENCE_S = 90
MASTER = "mymaster"


class Address(NamedTuple):
    host: str
    port: int

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"

    def ask(self, *command: str | int) -> Any:
        """Sends one command on a connection of its own."""
        once = Retry(NoBackoff(), 0)
        with redis.Redis(*self, protocol=2, decode_responses=True, socket_timeout=10, retry=once) as client:
            return client.execute_command(*command)


def eventually[T](what: str, attempt: Callable[[], T | None]) -> T:
    """Polls `attempt` and returns its first truthy result. Keeps polling if a server does not respond."""
    deadline = time.monotonic() + PATIENCE_S
    while time.monotonic() < deadline:
        with suppress(redis.RedisError):
            if result := attempt():
                return result
        time.sleep(0.02)
    raise TimeoutError(f"waited {PATIENCE_S} s for {what}")


def free_addresses(count: int) -> list[Address]:
    """Picks free ports on a random loopback address, where outgoing connections will not take them."""
    host = "127." + ".".join(str(random.randint(2, 254)) for _ in range(3))
    with ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server((host, 0))) for _ in range(count)]
        return [Address(*listener.getsockname()) for listener in listeners]


def find_redis() -> str | None:
    return shutil.which("redis-server", path=f"/opt/holdfast-redis/bin:{os.environ['PATH']}")


class Servers(ExitStack):
    """A group of servers with one leader. Closing it kills them and removes their directory."""

    def __init__(self) -> None:
        super().__init__()
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-redis-")))
        self.nodes: dict[Address, subprocess.Popen[bytes]] = {}
        self.sentinels: list[Address] = []

    def spawn(self, name: str, *command: object) -> subprocess.Popen[bytes]:
        environment = {key: value for key, value in os.environ.items() if not key.startswith("HOLDFAST_")}
        with (self.directory / f"{name}.log").open("w") as log:
            process = subprocess.Popen(
                list(map(str, command)), cwd=self.directory, env=environment, stdout=log, stderr=log
            )
        self.callback(process.wait)
        self.callback(process.kill)
        return process

    def leader(self) -> Address:
        """Waits until a Sentinel reports a running node that accepts writes."""

        def named_by(sentinel: Address) -> Address | None:
            with suppress(redis.RedisError):
                host, port = sentinel.ask("SENTINEL", "get-master-addr-by-name", MASTER) or ("", 0)
                address = Address(host, int(port))
                if address in self.nodes and address.ask("SET", "ready", "yes", "PX", 1):
                    return address
            return None

        return eventually("a leader", lambda: next(filter(None, map(named_by, self.sentinels)), None))

    def kill(self, node: Address) -> None:
        process = self.nodes.pop(node)
        process.kill()
        process.wait()

    def freeze_follower(self, leader: Address) -> Address:
        """Makes one follower miss what the leader writes from now on."""
        follower = next(node for node in self.nodes if node != leader)
        self.nodes[follower].send_signal(signal.SIGSTOP)
        return follower

    def thaw(self, node: Address) -> None:
        self.nodes[node].send_signal(signal.SIGCONT)


class SingleRedis(Servers):
    """One Redis without persistence."""

    def __init__(self) -> None:
        super().__init__()
        (self.address,) = free_addresses(1)

    def start(self, program: str, *flags: object) -> None:
        host, port = self.address
        self.nodes[self.address] = self.spawn("redis", program, "--bind", host, "--port", port, "--save", "", *flags)
        eventually("Redis", lambda: "Ready to accept" in (self.directory / "redis.log").read_text())


class RedisWithReplica(Servers):
    """A primary that fsyncs every write, its replica, and a Sentinel."""

    def start(self, program: str) -> None:
        primary, replica, sentinel = free_addresses(3)
        follow = f"replicaof {primary.host} {primary.port}", f"replica-announce-ip {replica.host}"
        self.nodes[primary] = self._server(program, primary, "appendonly yes", "appendfsync always")
        eventually("the primary", lambda: primary.ask("PING"))
        self.nodes[replica] = self._server(program, replica, *follow)
        eventually("the replica", lambda: replica.ask("INFO")["master_link_status"] == "up")
        watch = f"sentinel monitor {MASTER} {primary.host} {primary.port} 1"
        self._server(program, sentinel, watch, f"sentinel down-after-milliseconds {MASTER} 2000")
        self.sentinels = [sentinel]
        eventually("the Sentinel", lambda: any("ok" in it for it in sentinel.ask("SENTINEL", "replicas", MASTER)))

    def _server(self, program: str, address: Address, *lines: str) -> subprocess.Popen[bytes]:
        directory = self.directory / str(address.port)
        directory.mkdir()
        common = f"bind {address.host}", f"port {address.port}", f'dir "{directory}"', "repl-diskless-sync-delay 0"
        (directory / "redis.conf").write_text("\n".join([*common, *lines, ""]))
        mode = ["--sentinel"] if lines[0].startswith("sentinel") else []
        return self.spawn(directory.name, program, directory / "redis.conf", *mode)

    def freeze_follower(self, leader: Address) -> Address:
        follower = super().freeze_follower(leader)
        # Otherwise the kernel would keep the writes for the frozen process.
        leader.ask("CLIENT", "KILL", "TYPE", "replica")
        return follower


class HoldfastCluster(Servers):
    """Three nodes. Each is identified by the address of its Redis port."""

    def __init__(self, program: str, *flags: str) -> None:
        super().__init__()
        self.command = [program, "serve", *flags]
        addresses = free_addresses(12)
        self.http, self.peers, self.ports, self.sentinels = (addresses[first::4] for first in range(4))
        # The advertised peer addresses. A subclass may replace them with relays.
        self.members = self.peers

    def start(self) -> None:
        for port in self.ports:
            self.start_node(port)
        self.wait_until_served()

    def start_node(self, port: Address) -> None:
        index = self.ports.index(port)
        options = {
            "node-id": index + 1,
            "data-dir": f"data-{port.port}",
            "initial-cluster": ",".join(f"{number}={member}" for number, member in enumerate(self.members, 1)),
            "listen": self.http[index],
            "peer-listen": self.peers[index],
            "redis-listen": port,
            "sentinel-listen": self.sentinels[index],
        }
        arguments = [f"--{name}={value}" for name, value in options.items()]
        self.nodes[port] = self.spawn(f"node-{index + 1}", *self.command, *arguments)

    def wait_until_served(self) -> None:
        eventually("all nodes", lambda: all(port.ask("EXISTS", "ready") == 0 for port in self.ports))

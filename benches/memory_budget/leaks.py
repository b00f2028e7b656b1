"""The ways in which an application can fill the lock table. Each leaks its records in groups that a token identifies."""

from abc import ABC, abstractmethod
from concurrent.futures import Executor
from dataclasses import dataclass

from node import Node

DAY_MS = 86_400_000
PREFIX = "leak:"


@dataclass
class Leak(ABC):
    name_bytes: int
    group_size = 1

    def names(self, token: str) -> list[str]:
        return [f"{PREFIX}{token}{number}".ljust(self.name_bytes, "x") for number in range(self.group_size)]

    def path(self, token: str, action: str) -> str:
        return f"/v1/locks/{self.names(token)[0]}/{action}"

    @abstractmethod
    def add(self, node: Node, token: str) -> bool:
        """Returns false if the table is full."""

    @abstractmethod
    def update(self, node: Node, token: str) -> None:
        """Changes the records, so that a snapshot in progress can no longer share them with the table."""

    @abstractmethod
    def free(self, node: Node, tokens: list[str], clients: Executor) -> None: ...


class MultiLocks(Leak):
    group_size = 64

    def add(self, node: Node, token: str) -> bool:
        locks = [{"name": name} for name in self.names(token)]
        return node.write("/v1/acquire", {"locks": locks, "token": token, "ttl_ms": DAY_MS})

    def update(self, node: Node, token: str) -> None:
        node.write("/v1/renew", {"token": token, "names": self.names(token)})

    def free(self, node: Node, tokens: list[str], clients: Executor) -> None:
        list(clients.map(lambda token: node.write("/v1/release", {"token": token, "names": self.names(token)}), tokens))


class LocksWithMetadata(Leak):
    def add(self, node: Node, token: str) -> bool:
        body = {"token": token, "owner": "leak", "ttl_ms": DAY_MS, "metadata": {"note": "x" * 1_000}}
        return node.write(self.path(token, "acquire"), body)

    def update(self, node: Node, token: str) -> None:
        node.write(self.path(token, "renew"), {"token": token})

    def free(self, node: Node, tokens: list[str], clients: Executor) -> None:
        node.run("force-release-all", "leak", f"--prefix={PREFIX}", "--reason=benchmark")


class CompletedRuns(Leak):
    def add(self, node: Node, token: str) -> bool:
        is_granted = node.write(self.path(token, "acquire"), {"token": token, "once": {"period_ms": DAY_MS}})
        return is_granted and node.write(self.path(token, "release"), {"token": token, "done": True})

    def update(self, node: Node, token: str) -> None:
        """A completed run never changes."""

    def free(self, node: Node, tokens: list[str], clients: Executor) -> None:
        node.run("clear-run", f"--prefix={PREFIX}", "--reason=benchmark")


class RedisCache(Leak):
    group_size = 12

    def add(self, node: Node, token: str) -> bool:
        return node.write_keys("MSET", *(word for name in self.names(token) for word in (name, "x" * 4_000)))

    def update(self, node: Node, token: str) -> None:
        self.add(node, token)

    def free(self, node: Node, tokens: list[str], clients: Executor) -> None:
        list(clients.map(lambda token: node.write_keys("DEL", *self.names(token)), tokens))


LEAKS: dict[str, type[Leak]] = {"locks": MultiLocks, "metadata": LocksWithMetadata, "runs": CompletedRuns, "cache": RedisCache}

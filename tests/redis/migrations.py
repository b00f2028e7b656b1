"""An old Redis, and three nodes that forward to it. OLD_REDIS names another server to try, such as Valkey."""

import json
import os
import subprocess
import urllib.request

import redis

from clusters import Holdfast
from gate import Gate
from servers import SingleRedis, eventually, find_redis

BINARY = os.environ.get("HOLDFAST_BINARY")
OLD_REDIS = os.environ.get("OLD_REDIS") or find_redis()
DEBIAN_REDIS = "/opt/holdfast-debian-redis/redis-server"


def without(*commands):
    return [word for command in commands for word in ("--rename-command", command, "")]


MANAGED = without("PSYNC", "SYNC", "CONFIG", "DEBUG", "MONITOR")


class Migration(Holdfast):
    def __init__(self):
        super().__init__(BINARY)
        self.old = self.enter_context(SingleRedis())
        self.flag = f"--redis-upstream=redis://{self.old.address}"

    def start(self, *flags, old_flags=MANAGED, old_redis=OLD_REDIS):
        self.old.start(old_redis, *old_flags)
        self.restart(self.ports, self.flag, *flags)
        self.wait_until_served()
        return self

    def behind_a_gate(self):
        self.gate = self.enter_context(Gate(self.old.address))
        self.flag = f"--redis-upstream=redis://{self.gate.address}"
        return self

    def restart(self, machines, *flags):
        self.command = [BINARY, "serve", "--election-timeout=1s", *flags]
        for machine in machines:
            for process in self.processes.get(machine, []):
                process.kill()
                process.wait()
            self.start_node(machine)

    def client(self, address, **options):
        """Returns a client without retries, so that a test sees every error and closed connection."""
        options = {"protocol": 2, "retry": None, "socket_timeout": 60, "single_connection_client": True} | options
        return self.enter_context(redis.Redis(*address, **options))

    def run(self, *arguments, via=None):
        """Runs the program with the nodes of these indexes as its endpoints."""
        endpoints = ",".join(f"http://{self.http[index]}" for index in via or range(3))
        return subprocess.run([BINARY, *arguments, "--endpoints", endpoints], capture_output=True, text=True)

    def does(self, *arguments, via=None):
        done = self.run(*arguments, "--json", via=via)
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    def take_over(self, *flags, via=None):
        return self.does("redis", "take-over", "--match=lock*", *(flags or ["--observe=0s"]), via=via)

    def hand_back(self, *flags, via=None):
        return self.does("redis", "hand-back", *flags, via=via)

    def refused_hand_back(self, *flags):
        done = self.run("redis", "hand-back", *flags)
        assert done.returncode != 0, done.stdout
        assert self.status()["store"] == "cluster"
        return done.stderr

    def refusal(self, *flags):
        """Asserts that a take-over fails and the nodes still forward to Redis. Returns the error output."""
        done = self.run("redis", "take-over", "--match=lock*", *flags)
        assert done.returncode != 0, done.stdout
        assert self.status()["store"] == "upstream"
        return done.stderr

    def status(self, via=None):
        return self.does("redis", "status", via=via)

    def store(self, index):
        with urllib.request.urlopen(f"http://{self.http[index]}/v1/cluster") as response:
            return json.load(response)["redis_store"]

    def wait_for_problem(self, words):
        eventually(f"a problem with {words!r}", lambda: words in self.run("redis", "status").stdout)

    def leader_index(self):
        return self.does("cluster", "status")["leader_id"] - 1

    def metric(self, index, series):
        with urllib.request.urlopen(f"http://{self.http[index]}/metrics") as page:
            return next(float(line.split()[-1]) for line in page if line.startswith(f"{series} ".encode()))

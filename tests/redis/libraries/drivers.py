"""The libraries of other languages, each behind a driver.

A driver gets six arguments: a variant, the route, addresses with commas between them, the lock's name, its TTL and the
timeout, both in seconds. It reads one step a line (`take`, `release`, and `extend` and `wait` if its library has them),
and answers `true`, `false`, a number or an error.
"""

import json
import os
import socket
import subprocess
import threading
from contextlib import suppress
from functools import cache, partial
from pathlib import Path

import redis

from locks import ONE_ADDRESS, ROUTES, WITH_SENTINELS, ClientEnded, Library, Lock
from paths import HERE, INSTALLED

# tests/redis/check builds the drivers there.
BUILT = Path(os.environ["REDIS_DRIVERS"])
# Dozens of clients that start together must not starve the nodes.
NICE = ["nice", "-n", "5"]
PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}


class Driver(Lock):
    def __init__(self, variant, settings, *, can_wait=True):
        super().__init__()
        self.can_wait = can_wait
        addresses = ",".join(map(str, settings.addresses))
        arguments = [variant, settings.route, addresses, settings.name, str(settings.ttl_s), str(settings.timeout_s)]
        self.steps, self.replies = self.start(arguments)
        self.callback(self.abort)

    def step(self, step):
        reply = ""
        with suppress(ConnectionError):
            self.steps.write(f"{step}\n".encode())
            reply = self.replies.readline().decode().strip()
        if not reply:
            raise ClientEnded("the driver has ended")
        if reply not in ("true", "false") and not reply.isdigit():
            raise redis.RedisError(reply)
        return json.loads(reply)

    def take(self):
        return self.step("take")

    def wait(self):
        return self.step("wait") if self.can_wait else super().wait()

    def extend(self):
        return self.step("extend")

    def release(self):
        self.step("release")


class Process(Driver):
    """Each client is a process."""

    def __init__(self, command, *arguments, **options):
        self.command = command
        super().__init__(*arguments, **options)

    def start(self, arguments):
        self.process = self.enter_context(subprocess.Popen([*NICE, *self.command, *arguments], **PIPES))
        return self.process.stdin, self.process.stdout

    def abort(self):
        self.process.kill()


class Java(Driver):
    """All clients share one JVM, which is slow to start. Each is a connection, whose first line has the arguments."""

    starting = threading.Lock()

    def start(self, arguments):
        with self.starting:
            _, port = start_jvm()
        self.socket = self.enter_context(socket.create_connection(("127.0.0.1", port)))
        self.socket.sendall(f"{' '.join(arguments)}\n".encode())
        stream = self.enter_context(self.socket.makefile("rwb", buffering=0))
        return stream, stream

    def abort(self):
        with suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)


@cache
def start_jvm():
    """Starts the shared JVM, which exits when this process closes its standard input."""
    options = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
    process = subprocess.Popen([*NICE, "java", *options, "-cp", f"{BUILT}/java:{INSTALLED}/java/*", "Driver"], **PIPES)
    return process, int(process.stdout.readline())


go = partial(Process, [BUILT / "go-driver"])
node = partial(Process, ["env", f"NODE_PATH={INSTALLED}/node/node_modules", "node", HERE / "drivers/node/driver.cjs"])
php = partial(Process, [HERE / "in-debian", "php", "locks.php"])
ruby = partial(Process, [HERE / "in-debian", "ruby", "redis.rb"])
rust = partial(Process, [BUILT / "rslock-driver"])


def driven(driver, variant, key="{}", *, routes=WITH_SENTINELS, can_wait=True, **traits):
    return Library(variant, partial(driver, variant, can_wait=can_wait), key, routes, **traits)


DRIVEN = [
    driven(Java, "redisson/lock", renewal="automatic"),
    driven(Java, "redisson/fair", renewal="automatic"),
    driven(Java, "redisson/write", renewal="automatic"),
    driven(Java, "redisson/fenced", renewal="automatic"),
    driven(Java, "redisson/expirable", key=None),
    driven(Java, "redisson/semaphore", key=None, renewal="none", checks_token=False, has_ttl=False),
    driven(Java, "jedis", routes=ROUTES, can_wait=False),
    driven(Java, "lettuce/master-replica", routes=("sentinels",), can_wait=False),
    driven(Java, "lettuce/plain", routes=ROUTES, can_wait=False),
    driven(Java, "spring/spin", "{}:job"),
    driven(Java, "spring/pub-sub", "{}:job"),
    driven(Java, "shedlock/spring", "job-lock:default:{}", can_wait=False),
    driven(Java, "shedlock/spring-default", "job-lock:default:{}", can_wait=False, checks_token=False),
    driven(Java, "shedlock/jedis-default", "job-lock:default:{}", can_wait=False, checks_token=False),
    driven(go, "redsync"),
    driven(go, "redislock"),
    driven(go, "rueidislock", "rueidislock:0:{}", renewal="automatic"),
    driven(go, "redigo", routes=ONE_ADDRESS, can_wait=False),
    driven(node, "node-redis", can_wait=False),
    driven(node, "node-redlock"),
    driven(node, "redis-semaphore/mutex", "mutex:{}", renewal="automatic"),
    driven(node, "redis-semaphore/semaphore", "semaphore:{}", renewal="automatic"),
    # These connect in the same way as the two above, so one route is enough.
    driven(node, "redis-semaphore/multi-semaphore", "semaphore:{}", routes=("node",), renewal="automatic"),
    driven(node, "redis-semaphore/redlock-mutex", "mutex:{}", routes=("node",), renewal="automatic"),
    driven(node, "redis-semaphore/redlock-semaphore", "semaphore:{}", routes=("node",), renewal="automatic"),
    driven(node, "redis-semaphore/redlock-multi-semaphore", "semaphore:{}", routes=("node",), renewal="automatic"),
    driven(php, "symfony/phpredis", routes=ONE_ADDRESS),
    driven(php, "symfony/predis"),
    driven(php, "laravel/phpredis", routes=ONE_ADDRESS, renewal="none"),
    driven(php, "laravel/predis", routes=ONE_ADDRESS, renewal="none"),
    driven(ruby, "ruby/redis", can_wait=False),
    driven(ruby, "ruby/redis-client", can_wait=False),
    driven(rust, "rslock/resp2", routes=ONE_ADDRESS),
    driven(rust, "rslock/resp3", routes=ONE_ADDRESS),
]

"""Clients with a single address keep their subscriptions while that node restarts slowly or has no quorum."""

import fcntl
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
import redis

from libraries.drivers import Java
from libraries.python import Portalocker
from locks import Settings
from migrations import OLD_REDIS
from paths import HERE, INSTALLED
from servers import eventually

pytestmark = [pytest.mark.all_faults, pytest.mark.holdfast_only, pytest.mark.timeout(600)]

PACKAGES = ("ioredis-5", "ioredis", "redis-4", "redis")
LOCKS = [f"lock-{number}" for number in range(9)]
# A node waits up to 10 s for the lock of its node store.
OPENING_S = 4
# A node disconnects its subscribers after 10 s without a leader, and its other clients after 30 s.
OUTAGE_S = 35


class Listeners:
    """Redisson clients that each wait for a lock, and a subscriber for each Node.js package."""

    def __init__(self, machines, keep, password=None):
        node = machines.ports[0]
        address = f":{password}@{node}" if password else node
        self.redis = keep(redis.Redis(*node, password=password, protocol=2))
        self.threads = keep(ThreadPoolExecutor(len(LOCKS)))
        self.waiters = {lock: keep(Java("redisson/lock", Settings([address], lock))) for lock in LOCKS}
        self.directory, script = machines.directory, HERE / "drivers/node/subscriber.cjs"
        command = "env", f"NODE_PATH={INSTALLED}/node/node_modules", "node", script
        self.subscribers = {it: machines.spawn(it, *command, it, f"redis://{address}", it) for it in PACKAGES}

    @contextmanager
    def waiting(self):
        """The clients wait during the block. Afterwards, each must get its lock or its message."""
        for lock in LOCKS:
            self.redis.hset(lock, "another holder", 1)
        waits = [self.threads.submit(waiter.wait) for waiter in self.waiters.values()]
        self.wait_until_subscribed()
        yield
        self.wait_until_subscribed()
        for lock in LOCKS:
            # This is what Redisson's unlock does.
            self.redis.delete(lock)
            self.redis.publish(channel_of(lock), 0)
        assert all(wait.result() for wait in waits)
        for waiter in self.waiters.values():
            waiter.release()
        message = str(uuid.uuid4())
        for package in PACKAGES:
            self.redis.publish(package, message)
            eventually(f"a message at {package}", lambda it=package: message in self.output(it))

    def output(self, package):
        return (self.directory / f"{package}.log").read_text()

    def wait_until_subscribed(self):
        def is_subscribed(channel):
            for package, process in self.subscribers.items():
                assert process.poll() is None, self.output(package)
            return self.redis.pubsub_numsub(channel)[0][1] == 1

        for channel in [*PACKAGES, *map(channel_of, LOCKS)]:
            eventually(f"the subscriber of {channel}", lambda it=channel: is_subscribed(it))


def channel_of(lock):
    return f"redisson_lock__channel:{{{lock}}}"


def stop(machines, *nodes):
    for node in nodes:
        machines.kill(node)
        for process in machines.processes[node]:
            process.wait()


def test_listeners_survive_slow_restarts(machines, keep):
    node, listeners = machines.ports[0], Listeners(machines, keep)
    for _ in range(6):
        with listeners.waiting(), (machines.directory / f"data-{node.port}/node-store/db").open() as store:
            stop(machines, node)
            fcntl.flock(store, fcntl.LOCK_EX)
            machines.start_node(node)
            time.sleep(OPENING_S)
            assert "serving" not in (machines.directory / "node-1.log").read_text(), "the start was not slow"


def test_listeners_survive_a_lost_quorum_and_portalocker_notices_its_loss(machines, name, keep):
    node, *others = machines.ports
    holder = keep(Portalocker(Settings([node], name)))
    assert holder.take()
    with Listeners(machines, keep).waiting():
        before = connections_received(node)
        stop(machines, *others)
        time.sleep(OUTAGE_S)
        assert holder.lock.lost
        assert connections_received(node) - before < 200, "a client reconnects in a tight loop"
        for other in others:
            machines.start_node(other)


def connections_received(node):
    return node.ask("INFO", "stats")["total_connections_received"]


def test_listeners_with_a_password_survive_a_restart_without_a_quorum_during_a_migration(migration, keep):
    node, *others = migration.ports
    migration.old.start(OLD_REDIS, "--requirepass", "secret")
    (migration.directory / "password").write_text("secret")
    migration.restart(migration.ports, migration.flag, "--redis-upstream-password-file=password")
    with redis.Redis(*node, password="secret") as client:
        eventually("the node", lambda: client.set("ready", "yes"))
    with Listeners(migration, keep, "secret").waiting():
        stop(migration, node, *others)
        migration.start_node(node)
        time.sleep(OUTAGE_S)
        for other in others:
            migration.start_node(other)

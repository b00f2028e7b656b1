"""Redisson's scripts cost more with more locks and waiters. They must succeed while other costly commands run."""

import re
import threading
import uuid
from contextlib import suppress

import pytest
import redis

from libraries.drivers import Java
from locks import Settings
from servers import eventually

pytestmark = pytest.mark.holdfast_only


def test_the_watchdog_renews_many_read_locks_while_others_wait_for_a_frozen_member(machines, keep, name):
    leader = machines.leader()
    assert keep(Java("redisson/many-read", Settings([leader], name, ttl_s=12))).take()
    machines.freeze_follower(leader)
    is_over = threading.Event()
    machines.callback(is_over.set)

    def list_channels():
        while not is_over.is_set():
            with suppress(redis.RedisError):
                leader.ask("PUBSUB", "CHANNELS")

    for _ in range(20):
        threading.Thread(target=list_channels, daemon=True).start()
    locks = [f"{name}:{number}" for number in range(100)]
    for _ in range(2):
        expiry = leader.ask("PEXPIRETIME", locks[0])
        eventually("a renewal", lambda expiry=expiry: leader.ask("PEXPIRETIME", locks[0]) > expiry + 1_000)
        assert leader.ask("EXISTS", *locks) == len(locks)


def leave_dead_waiters(node, name, count):
    """Queues the waiters that a crashed client would leave on a fair lock. Returns the two keys."""
    queue, timeouts = (f"redisson_lock_{kind}:{{{name}}}" for kind in ("queue", "timeout"))
    program = uuid.uuid4()
    for first in range(0, count, 100):
        waiters = [f"{program}:{thread}" for thread in range(first, first + 100)]
        node.ask("RPUSH", queue, *waiters)
        node.ask("ZADD", timeouts, *(word for waiter in waiters for word in (1, waiter)))
    return [queue, timeouts]


def test_the_fair_lock_recovers_from_thousands_of_dead_waiters(nodes, keep, name):
    keys = leave_dead_waiters(nodes[0], name, 2_100)
    assert keep(Java("redisson/fair", Settings([nodes[1]], name))).take()
    assert nodes[2].ask("EXISTS", *keys) == 0


def test_with_more_dead_waiters_the_error_names_the_keys_to_delete(nodes, keep, name):
    keys = [*leave_dead_waiters(nodes[0], name, 9_000), f"redisson_lock_alive:{{{name}}}"]
    lock = keep(Java("redisson/fair", Settings([nodes[1]], name)))
    with pytest.raises(redis.RedisError, match=re.escape("delete the keys '{}', '{}' and '{}'".format(*keys))):
        lock.take()
    assert nodes[2].ask("LLEN", keys[0]) == 9_000
    nodes[2].ask("DEL", *keys)
    assert lock.take()

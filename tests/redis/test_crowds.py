"""Redisson's scripts have an argument for each reader, value, waiter or expired permit of a client.

A debug build can run out of script time with the 10,000 readers that the manual promises. To test those, set
REDISSON_CROWD=10000 and pass a release build.
"""

import os
import time

import pytest

from libraries.drivers import Java
from locks import Settings
from servers import eventually

pytestmark = pytest.mark.all_faults

CROWD = int(os.environ.get("REDISSON_CROWD", "2000"))
TTL_S = 12


@pytest.fixture
def client(machines, keep):
    return lambda variant, name, ttl_s=TTL_S: keep(Java(variant, Settings([machines.leader()], name, ttl_s)))


def outlast_the_ttl(node, key):
    """Waits for four renewals. The watchdog renews three times per TTL."""
    for _ in range(4):
        expiry = node.ask("PEXPIRETIME", key)
        eventually("a renewal", lambda expiry=expiry: node.ask("PEXPIRETIME", key) > expiry + 1_000)


def subscriptions(node):
    return sum(int(connection["sub"]) for connection in node.ask("CLIENT LIST"))


@pytest.mark.parametrize("locks", [1, 100])
def test_the_watchdog_keeps_thousands_of_readers(machines, client, name, locks):
    prefix = name.ljust(63, "-")  # The driver adds two digits.
    assert client(f"redisson/crowd/readers/{locks}/{CROWD // locks}", prefix).take() == CROWD
    node, names = machines.leader(), [f"{prefix}{number:02}" for number in range(locks)]
    outlast_the_ttl(node, names[-1])
    assert node.ask("EXISTS", *names) == locks
    assert not client("redisson/write", names[-1]).take()


def test_the_watchdog_keeps_multi_locks_with_thousands_of_values(machines, client, name):
    variant, name = f"redisson/crowd/multi/100/{CROWD * 9 // 1000}", name.ljust(65, "-")
    assert client(variant, name).take() == 100
    outlast_the_ttl(machines.leader(), name)
    assert client(variant, name).take() == 0


def test_the_watchdog_keeps_the_places_of_a_fair_locks_waiters(machines, client, name):
    node, alive, count = machines.leader(), f"redisson_lock_alive:{{{name}}}", 1_200
    holder, waiters = client("redisson/fair", name, 600), client("redisson/crowd/waiters/1/50", name, 30)
    assert holder.take()
    for queued in range(50, count + 1, 50):
        waiters.step("queue")
        eventually("the waiters", lambda queued=queued: subscriptions(node) == queued)

    def with_the_median_deadline():
        """A renewal gives all waiters the same deadline. One that retries by itself gets its own."""
        [_, deadline] = node.ask("ZRANGE", alive, count // 2, count // 2, "WITHSCORES")
        return node.ask("ZCOUNT", alive, deadline, deadline)

    eventually("a renewal of more waiters than a command has parts", lambda: with_the_median_deadline() > 1_024)
    queue = f"redisson_lock_queue:{{{name}}}"
    first = node.ask("LINDEX", queue, 0)
    holder.release()
    eventually("a waiter's turn", lambda: waiters.step("holding"))
    assert node.ask("HKEYS", name) == [first]
    assert node.ask("LLEN", queue) == count - 1


@pytest.mark.parametrize(("step", "still_held"), [("extend", 1), ("release", 0)])
def test_a_permit_is_extended_or_released_beside_as_many_expired_ones_as_with_redis(
    machines, client, name, step, still_held
):
    node, expired = machines.leader(), 7_999
    semaphore = client(f"redisson/crowd/permits/1/{expired}", name)
    assert semaphore.step("abandon") == expired
    eventually("the expiry", lambda: node.ask("ZCOUNT", f"{{{name}}}:timeout", 0, int(time.time() * 1000)) == expired)
    assert semaphore.step(step)
    assert semaphore.step("available") == expired + 1 - still_held

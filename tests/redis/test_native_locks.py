"""Libraries that sleep on a release signal wake up when a lock that was held over HTTP becomes free."""

import uuid
from functools import partial

import pytest
import redis
import redis_lock

from conftest import Cluster
from libraries.drivers import Java
from locks import LONG_S, Settings
from native import http
from servers import PATIENCE_S, eventually

pytestmark = pytest.mark.holdfast_only

# Less than the driver's own timeout, after which Spring tries the lock again without a signal.
SIGNAL_S = PATIENCE_S / 3


def acquire(cluster, key, **options):
    """Acquires the lock over HTTP, and returns a function that releases it."""
    token = str(uuid.uuid4())
    assert http(cluster.urls[0], key, "/acquire", token=token, ttl_ms=LONG_S * 1000, **options)[0] == 200
    return partial(http, cluster.urls[0], key, "/release", token=token)


def sleepers(cluster, key):
    return [it for it in http(cluster.urls[0], key, "/why")[1].get("redis_waiters", []) if it["method"] != "polling"]


def is_woken(cluster, key, wait, threads):
    release = acquire(cluster, key)
    granted = threads.submit(wait)
    eventually("the sleeper", lambda: sleepers(cluster, key))
    release()
    return granted.result(SIGNAL_S)


def python_redis_lock(address, name):
    """Without `expire` and a socket timeout, only a signal ends the wait."""
    return redis_lock.Lock(redis.Redis(*address, socket_timeout=None), name)


def wake_redisson(cluster, key, client, holders):
    release = acquire(cluster, key)
    client.step("start")
    eventually("the sleeping threads", lambda: client.step("asleep") == 3)
    release()
    eventually("the grants", lambda: client.step("holding") == holders)


@pytest.mark.parametrize(("variant", "holders"), [("lock", 1), ("fair", 1), ("write", 1), ("read", 3)])
def test_redisson_wakes_up(cluster, name, keep, variant, holders):
    client = keep(Java(f"redisson/threads/{variant}", Settings([cluster.nodes[1]], name)))
    wake_redisson(cluster, name, client, holders)


def test_redissons_readers_wake_up_at_every_node(cluster, name, keep):
    release = acquire(cluster, name)
    clients = [keep(Java("redisson/threads/read", Settings([node], name))) for node in cluster.nodes]
    for client in clients:
        client.step("start")
    eventually("the sleeping threads", lambda: all(client.step("asleep") == 3 for client in clients))
    release()
    eventually("the grants", lambda: all(client.step("holding") == 3 for client in clients))


@pytest.mark.other_library
def test_python_redis_lock_wakes_up(cluster, name, threads):
    assert is_woken(cluster, f"lock:{name}", python_redis_lock(cluster.nodes[1], name).acquire, threads)


@pytest.mark.other_library
def test_spring_wakes_up_after_the_last_of_two_native_readers(cluster, name, keep, threads):
    key = f"{name}:job"
    waiter = keep(Java("spring/pub-sub", Settings([cluster.nodes[1]], name)))
    release_first = acquire(cluster, key, mode="shared")
    granted = threads.submit(waiter.wait)
    eventually("the sleeper", lambda: sleepers(cluster, key))
    after_a_poll(cluster, threads)
    release_second = acquire(cluster, key, mode="shared")
    release_first()
    after_a_poll(cluster, threads)
    release_second()
    assert granted.result(SIGNAL_S)


def after_a_poll(cluster, threads):
    """Returns when the second node has checked the locks of its sleepers."""
    name = str(uuid.uuid4())
    assert is_woken(cluster, f"lock:{name}", python_redis_lock(cluster.nodes[1], name).acquire, threads)


def test_waiters_wake_up_behind_haproxy(machines, name, keep, threads):
    cluster = Cluster(machines.ports, [f"http://{address}" for address in machines.http])
    # Each client's connections are spread over the nodes, so its subscription and its commands rarely meet.
    for number in range(3):
        key = f"{name}:{number}"
        wake_redisson(cluster, key, keep(Java("redisson/threads/lock", Settings([machines.balancer], key))), 1)
    assert is_woken(cluster, f"lock:{name}", python_redis_lock(machines.balancer, name).acquire, threads)

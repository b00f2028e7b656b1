"""What some libraries offer beyond an exclusive lock."""

import os
import subprocess
import uuid
from functools import partial

import pytest
import redis
import redis_lock

from libraries import drivers
from libraries.drivers import Java, php
from libraries.python import Tooz
from locks import Settings
from replays import DOTNET_RESP2, distributed_lock
from servers import PATIENCE_S, eventually


@pytest.fixture
def client(nodes, name, keep):
    return lambda kind, node, **settings: keep(kind(Settings([nodes[node]], name, **settings)))


def redisson(variant):
    return partial(Java, f"redisson/{variant}")


def dotnet(kind):
    return partial(kind, connect=DOTNET_RESP2)


def holdfast(cluster, *arguments):
    command = [os.environ["HOLDFAST_BINARY"], *arguments, "--endpoints", cluster.urls[0]]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True).stdout


def force_release(cluster, key):
    fence = cluster.nodes[0].ask("HOLDFAST.FENCE", key)
    holdfast(cluster, "force-release", key, f"--fence={fence}", "--reason=leaked")


@pytest.mark.parametrize("variant", ["lock", "write", "fair"])
def test_a_redisson_lock_is_free_after_as_many_releases_as_takes(client, variant):
    holder, rival = client(redisson(variant), 0), client(redisson(variant), 1)
    assert holder.take()
    assert holder.take()
    holder.release()
    assert not rival.take()
    holder.release()
    assert rival.take()


def test_redissons_fences_rise_from_holder_to_holder(client):
    for node in range(3):
        holder = client(redisson("fenced"), node)
        assert holder.take()
        assert holder.step("fence") == node + 1
        holder.release()


def test_redissons_fair_lock_serves_its_waiters_in_order(client, nodes, name, threads):
    holder, *waiters = (client(redisson("fair"), node % 3) for node in range(4))
    assert holder.take()
    waits = []
    for waiter in waiters:
        waits.append(threads.submit(waiter.wait))
        eventually("the waiter", lambda: nodes[0].ask("LLEN", f"redisson_lock_queue:{{{name}}}") == len(waits))
    holder.release()
    for waiter in waiters:
        assert waits.pop(0).result(PATIENCE_S)
        assert not any(later.done() for later in waits)
        waiter.release()


def test_redissons_expired_permit_passes_on_and_its_former_holder_is_too_late(client):
    former = client(redisson("expirable"), 0, ttl_s=1)
    successor = client(redisson("expirable"), 1)
    assert former.take()
    assert successor.wait()
    assert [former.extend(), successor.extend()] == [False, True]
    former.release()
    assert not former.take()


@pytest.mark.parametrize(
    "kind",
    [
        redisson("two-permits"),
        pytest.param(partial(drivers.node, "redis-semaphore/two-permits"), marks=pytest.mark.other_library),
    ],
    ids=["redisson", "redis-semaphore"],
)
def test_a_semaphore_admits_a_waiter_when_one_of_its_permits_returns(client, kind, threads):
    first, second, third = (client(kind, node) for node in range(3))
    assert [first.take(), second.take(), third.take()] == [True, True, False]
    waiting = threads.submit(third.wait)
    first.release()
    assert waiting.result(PATIENCE_S)
    assert not first.take()


@pytest.mark.parametrize(
    ("reader", "writer"),
    [(redisson("read"), redisson("write")), (dotnet(distributed_lock.Reader), dotnet(distributed_lock.Writer))],
    ids=["redisson", "distributedlock"],
)
def test_readers_share_a_lock_that_a_writer_holds_alone(client, reader, writer):
    first, second, writer = client(reader, 0), client(reader, 1), client(writer, 2)
    assert [first.take(), second.take(), writer.take()] == [True, True, False]
    first.release()
    assert not writer.take()
    second.release()
    assert [writer.take(), first.take()] == [True, False]


def test_only_a_reader_of_distributedlock_extends_its_share(client):
    reader, other = (client(dotnet(distributed_lock.Reader), node) for node in range(2))
    assert reader.take()
    assert [reader.extend(), other.extend()] == [True, False]


@pytest.mark.other_library
def test_tooz_lists_a_group_and_its_members(client, name):
    first, second = (client(Tooz, node).coordinator for node in range(2))
    group = name.encode()
    first.create_group(group).get()
    first.join_group(group).get()
    second.join_group(group).get()
    assert group in second.get_groups().get()
    assert len(second.get_members(group).get()) == 2


@pytest.mark.other_library
def test_symfonys_readers_share_a_lock_that_a_writer_holds_alone(client):
    first, second, writer = (client(partial(php, "symfony/phpredis"), node) for node in range(3))
    assert [first.step("share"), second.step("share"), writer.take()] == [True, True, False]
    first.release()
    assert not writer.take()
    second.release()
    assert [writer.take(), first.step("share")] == [True, False]


def test_distributedlocks_semaphore_admits_as_many_as_it_has_permits(client):
    holders = [client(dotnet(distributed_lock.Semaphore), node) for node in range(3)]
    for holder in holders:
        holder.permits = 2
    assert [holder.take() for holder in holders] == [True, True, False]
    holders[0].release()
    assert holders[2].take()


@pytest.mark.other_library
def test_node_redlock_takes_all_resources_or_none(nodes, name, keep):
    both = keep(drivers.node("node-redlock", Settings(nodes[:1], f"{name},{name}:b")))
    assert nodes[1].ask("SET", f"{name}:b", "another", "NX")
    assert not both.take()
    assert not nodes[2].ask("EXISTS", name)
    nodes[1].ask("DEL", f"{name}:b")
    assert both.take()
    assert nodes[2].ask("EXISTS", name, f"{name}:b") == 2


@pytest.mark.other_library
def test_python_redis_lock_is_woken_although_its_client_abandons_and_repeats_the_wait(nodes, name, threads):
    holder = redis_lock.Lock(redis.Redis(*nodes[0]), name)
    assert holder.acquire()
    connections = []

    def count(connection):
        connection.on_connect()
        connections.append(connection)

    impatient = redis.Redis(*nodes[1], socket_timeout=5, redis_connect_func=count)
    waiting = threads.submit(redis_lock.Lock(impatient, name).acquire)
    eventually("a second wait", lambda: len(connections) >= 2)
    holder.release()
    assert waiting.result(PATIENCE_S)


def test_a_lock_in_another_database_is_another_lock(nodes, name):
    zero, one, again = (redis.from_url(f"redis://{node}/{db}") for node, db in zip(nodes, (0, 1, 1), strict=True))
    assert [client.lock(name).acquire(blocking=False) for client in (zero, one, again)] == [True, True, False]


@pytest.mark.holdfast_only
@pytest.mark.parametrize("protocol", [2, 3])
def test_the_old_password_may_stay_in_the_url_of_an_open_cluster(nodes, name, protocol):
    assert redis.from_url(f"redis://:old-password@{nodes[0]}/0?protocol={protocol}").lock(name).acquire(blocking=False)


@pytest.mark.holdfast_only
@pytest.mark.parametrize(
    ("library", "name", "suffix"),
    [
        ("redisson/lock", "forced", ""),
        ("redisson/lock", "{forced-braces}", ""),
        ("redisson/write", "forced:{tenant}:write", ""),
        ("redisson/fair", "{tenant}:forced-fair", ""),
        pytest.param("spring/pub-sub", "forced-registry", ":job", marks=pytest.mark.other_library),
    ],
)
def test_a_subscribed_waiter_is_counted_and_woken_by_a_forced_release(cluster, client, name, threads, library, suffix):
    key = name + suffix
    holder, waiter = client(partial(Java, library), 0), client(partial(Java, library), 1)
    assert holder.take()
    granted = threads.submit(waiter.wait)
    eventually("the waiter", lambda: "subscribed" in holdfast(cluster, "why", key, "--json"))
    force_release(cluster, key)
    assert granted.result(PATIENCE_S)


@pytest.mark.holdfast_only
@pytest.mark.parametrize(("subscribe", "suffix"), [("subscribe", "-channel"), ("psubscribe", "-channel:*")])
def test_a_forced_release_sends_nothing_to_a_channel_that_is_only_named_like_springs(
    cluster, name, keep, subscribe, suffix
):
    key = f"{name}:42"
    program = keep(redis.Redis(*cluster.nodes[1], decode_responses=True))
    listener, waiter = keep(program.pubsub()), keep(program.pubsub())
    getattr(listener, subscribe)(name + suffix)
    waiter.subscribe(f"redisson_lock__channel:{{{key}}}")
    assert listener.get_message(timeout=PATIENCE_S)["type"] == subscribe
    assert waiter.get_message(timeout=PATIENCE_S)["type"] == "subscribe"
    assert program.set(key, str(uuid.uuid4()), nx=True)
    assert not program.set(key, str(uuid.uuid4()), nx=True)
    assert not program.eval("return redis.call('SET', KEYS[1], ARGV[1], 'NX')", 1, key, str(uuid.uuid4()), 60_000)
    force_release(cluster, key)
    # This shows that the node has handled the forced release.
    assert waiter.get_message(timeout=PATIENCE_S)["data"] == "0"
    program.publish(name + suffix, "published")
    assert listener.get_message(timeout=PATIENCE_S)["data"] == "published"

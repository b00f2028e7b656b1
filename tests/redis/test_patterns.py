"""What some libraries offer beyond an exclusive lock."""

import pytest
import redis
import redis_lock

from libraries import php
from replays import DOTNET_RESP2, distributed_lock, handshakes, redisson, strings
from servers import PATIENCE_S, eventually


@pytest.fixture
def replay(nodes, name, keep):
    def replay(kind, node, connect=handshakes.redisson, **options):
        return keep(kind([nodes[node]], name, 600, connect=connect, **options))

    return replay


@pytest.mark.parametrize("kind", [redisson.RLock, redisson.WriteLock, redisson.FairLock])
def test_a_redisson_lock_is_free_after_as_many_releases_as_takes(replay, kind):
    holder, rival = replay(kind, 0), replay(kind, 1)
    assert holder.take()
    assert holder.take()
    holder.release()
    assert not rival.take()
    holder.release()
    assert rival.take()


def test_redissons_fences_rise_from_holder_to_holder(replay):
    for node in range(3):
        holder = replay(redisson.FencedLock, node)
        assert holder.take()
        assert holder.fence == node + 1
        holder.release()


def test_redissons_fair_lock_serves_its_waiters_in_order(replay):
    holder, first, quitter, last = (replay(redisson.FairLock, node % 3) for node in range(4))
    assert holder.take()
    assert [waiter.attempt() for waiter in (first, quitter, last)] == [False] * 3
    assert quitter.leave() == 2
    holder.release()
    assert not last.attempt()
    assert first.attempt()
    first.release()
    assert not holder.take()
    assert last.attempt()


def test_redissons_semaphore_wakes_a_waiter_when_a_permit_returns(replay, threads):
    first, second, third = (replay(redisson.Semaphore, node) for node in range(3))
    assert first.create(2)
    assert not second.create(5)
    assert [first.take(), second.take(), third.take()] == [True, True, False]
    waiting = threads.submit(third.wait)
    eventually("the subscription", lambda: third.address.ask("PUBSUB", "NUMSUB", third.channel)[1])
    first.release()
    assert waiting.result(PATIENCE_S)
    assert not first.take()


@pytest.mark.parametrize(
    ("reader", "writer", "connect"),
    [
        (redisson.ReadLock, redisson.WriteLock, handshakes.redisson),
        (distributed_lock.Reader, distributed_lock.Writer, DOTNET_RESP2),
    ],
    ids=["redisson", "distributedlock"],
)
def test_readers_share_a_lock_that_a_writer_holds_alone(replay, reader, writer, connect):
    first, second, writer = replay(reader, 0, connect), replay(reader, 1, connect), replay(writer, 2, connect)
    assert [first.take(), second.take(), writer.take()] == [True, True, False]
    first.release()
    assert [first.extend(), second.extend(), writer.take()] == [False, True, False]
    second.release()
    assert [writer.take(), first.take()] == [True, False]


def test_symfonys_readers_share_a_lock_that_a_writer_holds_alone(nodes, name, keep):
    first, second, writer = (keep(php("symfony/phpredis")([node], name, 600)) for node in nodes)
    assert [first.step("share"), second.step("share"), writer.take()] == [True, True, False]
    first.release()
    assert not writer.take()
    second.release()
    assert [writer.take(), first.step("share")] == [True, False]


def test_distributedlocks_semaphore_admits_as_many_as_it_has_permits(replay):
    holders = [replay(distributed_lock.Semaphore, node, DOTNET_RESP2) for node in range(3)]
    for holder in holders:
        holder.permits = 2
    assert [holder.take() for holder in holders] == [True, True, False]
    holders[0].release()
    assert holders[2].take()


def test_node_redlock_takes_all_resources_or_none(replay, nodes, name):
    both = replay(strings.NodeRedlock, 0, handshakes.ioredis, others=[f"{name}:b"])
    assert nodes[1].ask("SET", f"{name}:b", "another", "NX")
    assert not both.take()
    assert not nodes[2].ask("EXISTS", name)
    nodes[1].ask("DEL", f"{name}:b")
    assert both.take()
    assert nodes[2].ask("EXISTS", name, f"{name}:b") == 2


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

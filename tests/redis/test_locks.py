"""What every library's lock must do, with its clients at different nodes."""

import threading
import uuid
from contextlib import suppress

import pytest
import redis

from libraries import REAL
from locks import LONG_S, Settings
from native import http
from replays import REPLAYED
from servers import PATIENCE_S, eventually

LIBRARIES = [library for library in REAL + REPLAYED if "node" in library.routes]
WITH_KEY = [library for library in LIBRARIES if library.key]


def each(libraries):
    return pytest.mark.parametrize("library", libraries, ids=[library.name for library in libraries])


@pytest.fixture
def client(library, nodes, name, keep):
    return lambda node, ttl_s=LONG_S: keep(library.open(Settings([nodes[node]], name, ttl_s)))


@pytest.fixture
def key(library, name):
    return library.key and library.key.format(name)


@each(LIBRARIES)
def test_a_second_client_is_refused_until_the_release(client, nodes, key):
    first, second = client(0), client(1)
    assert first.take()
    assert not second.take()
    assert not key or LONG_S - PATIENCE_S < nodes[2].ask("TTL", key) <= 3 * LONG_S
    first.release()
    assert not key or not nodes[2].ask("EXISTS", key)
    assert second.take()
    assert not first.take()


@each([library for library in WITH_KEY if library.renewal == "by call"])
def test_extending_resets_the_ttl(client, nodes, key):
    holder = client(0)
    assert holder.take()
    assert nodes[1].ask("EXPIRE", key, 100)
    assert holder.extend()
    assert nodes[2].ask("TTL", key) > LONG_S - PATIENCE_S


@each([library for library in WITH_KEY if library.renewal == "automatic"])
def test_a_holder_renews_by_itself(client, nodes, key):
    assert client(0, ttl_s=12).take()
    assert nodes[1].ask("EXPIRE", key, LONG_S)
    eventually("a renewal", lambda: 0 < nodes[2].ask("TTL", key) < LONG_S - 2 * PATIENCE_S)


@each(WITH_KEY)
def test_an_expired_lock_passes_on_and_its_former_holder_is_too_late(library, client, nodes, key):
    former, successor = client(0), client(1)
    assert former.take()
    assert nodes[2].ask("PEXPIRE", key, 50)
    eventually("the end of the TTL", lambda: not nodes[2].ask("EXISTS", key))
    assert successor.take()
    if library.renewal == "by call":
        assert former.extend() != library.checks_token
    # Some libraries report the loss as an error.
    with suppress(redis.RedisError):
        former.release()
    assert nodes[2].ask("EXISTS", key) == library.checks_token


@each(LIBRARIES)
def test_contending_clients_all_get_their_turns_and_never_overlap(client, nodes, name, threads):
    inside = threading.Lock()

    def work(lock, node):
        for _ in range(3):
            assert lock.wait()
            assert inside.acquire(blocking=False), "two clients hold the lock"
            node.ask("SET", f"{name}:count", int(node.ask("GET", f"{name}:count") or 0) + 1)
            inside.release()
            lock.release()

    for worker in [threads.submit(work, client(index), node) for index, node in enumerate(nodes)]:
        worker.result(PATIENCE_S)
    assert nodes[0].ask("GET", f"{name}:count") == "9"


@pytest.mark.holdfast_only
@each(WITH_KEY)
def test_a_library_and_http_exclude_each_other_and_share_the_fences(client, cluster, key):
    url, lock = cluster.urls[0], client(1)
    before, after = str(uuid.uuid4()), str(uuid.uuid4())
    status, grant = http(url, key, "/acquire", owner="http", token=before, ttl_ms=LONG_S * 1000)
    assert status == 200
    assert not lock.take()
    assert http(url, key, "/release", token=before)[0] == 200

    assert lock.take()
    assert http(url, key, "/acquire", owner="http", token=after, ttl_ms=1000)[0] == 409
    [holder] = http(url, key)[1]["holders"]
    lock.release()
    status, later = http(url, key, "/acquire", owner="http", token=after, ttl_ms=1000)
    assert status == 200
    assert grant["fence"] < holder["fence"] < later["fence"]

"""Tests which data a take-over and a hand-back migrate, and what clients observe meanwhile."""

import subprocess
import time

import pytest
import redis

from migrations import BINARY, DEBIAN_REDIS, MANAGED, OLD_REDIS, without
from servers import eventually

BINARY_NAME = b"lock:\xac\xed\x00\r\n"


def content(client):
    return [
        client.mget("lock:string", BINARY_NAME, "lock:fence"),
        client.hgetall("lock:hash"),
        client.smembers("lock:set"),
        client.zrange("lock:zset", 0, -1, withscores=True),
        client.lrange("lock:list", 0, -1),
        client.pttl("lock:fence"),
    ]


@pytest.mark.parametrize(
    ("old_redis", "old_flags"),
    [(OLD_REDIS, MANAGED), (OLD_REDIS, without("CLIENT", "INFO")), (DEBIAN_REDIS, MANAGED)],
    ids=["managed", "without tracking", "Debian"],
)
def test_all_types_and_databases_move_both_ways_and_the_cache_stays(migration, old_redis, old_flags):
    migration.start(old_flags=old_flags, old_redis=old_redis)
    old, new = migration.client(migration.old.address, db=3), migration.client(migration.ports[0], db=3)
    old.mset({"cache:page": "html", "lock:string": "token", BINARY_NAME: b"\xff\x00", "lock:fence": 41})
    old.hset("lock:hash", b"\x00", "")
    old.sadd("lock:set", "a", "b")
    old.zadd("lock:zset", {"a": 0.1, "b": "-inf", "c": 1_798_000_000_123_456})
    old.rpush("lock:list", *range(5000))
    migration.ports[1].ask("SET", "lock:string", "released later", "PX", 600_000)
    ends = time.monotonic() + 599.999  # Redis rounds its clock down to the millisecond.
    old.expire("lock:hash", 600)
    before = content(old)

    assert migration.take_over("--dry-run", "--observe=0s")["pause_ms"] > 0
    assert "forwarding to Redis" in migration.run("cluster", "status").stdout
    assert migration.take_over()["keys"] == 8
    assert migration.take_over()["was_done"]
    assert content(new) == before
    assert new.pttl("lock:hash") / 1000 >= ends - time.monotonic()
    with pytest.raises(redis.ResponseError, match="not taken over"):
        new.get("cache:page")

    assert new.incr("lock:fence") == 42
    new.srem("lock:set", "a")
    new.hset("lock:hash", "entered", 1)
    new.set("new:lock", "token", pxat=2**63 - 1)
    assert migration.ports[2].ask("DEL", "lock:string") == 1
    assert content(old) == before
    after = content(new)
    migration.hand_back()
    assert content(old) == content(new) == after
    assert old.pttl("lock:hash") / 1000 >= ends - time.monotonic()
    assert old.mget("cache:page", "new:lock") == [b"html", b"token"]
    assert set(migration.old.address.ask("KEYS", "*")) <= {"holdfast:move:id"}
    assert "new:lock" in migration.refusal()


@pytest.mark.parametrize("protocol", [2, 3])
def test_blocked_and_subscribed_clients_keep_their_connections_and_miss_nothing(migration, threads, protocol):
    migration.start()
    waiter, sender = migration.client(migration.ports[0], protocol=protocol), migration.client(migration.ports[1])
    subscriber = migration.client(migration.ports[2], protocol=protocol).pubsub()
    subscriber.subscribe("released")
    assert subscriber.get_message(timeout=60)["type"] == "subscribe"
    for switch in (migration.status, migration.take_over, migration.hand_back, migration.take_over):
        popped = threads.submit(eventually, "the signal", lambda: waiter.blpop("lock-signal:job", 0))
        eventually("the blocked client", lambda: migration.ports[0].ask("INFO")["blocked_clients"])
        switched = threads.submit(switch)
        number = 0
        while not switched.done():
            number += 1
            sender.publish("released", number)
            assert subscriber.get_message(timeout=60)["data"] == b"%d" % number
        switched.result()
        assert sender.pubsub_numsub("released") == [(b"released", 1)]
        sender.lpush("lock-signal:job", 1)
        assert popped.result(60)[1] == b"1"


def test_a_script_stays_loaded_and_a_watch_guards_across_a_switch(migration):
    client = migration.start().client(migration.ports[0])
    sha = client.script_load("return redis.call('incr', KEYS[1])")
    for count, switch in enumerate((migration.status, migration.take_over, migration.hand_back), 1):
        with client.pipeline() as transaction:
            transaction.watch("lock:count")
            switch()
            assert migration.ports[1].ask("EVALSHA", sha, 1, "lock:count") == count
            transaction.multi()
            with pytest.raises(redis.WatchError):
                transaction.delete("lock:count").execute()


def test_a_watch_does_not_outlast_a_take_over_and_its_hand_back(migration):
    with migration.start().client(migration.ports[0]).pipeline() as transaction:
        transaction.watch("lock:job")
        migration.take_over()
        migration.hand_back()
        transaction.multi()
        with pytest.raises(redis.WatchError):
            transaction.delete("lock:job").execute()


def test_commands_that_would_harm_the_old_redis_are_not_forwarded(migration):
    client = migration.start(old_flags=[]).client(migration.ports[0])
    client.set("lock:job", "token")
    scripts = [
        ("EVAL", text, 0) for text in ("redis.call('flushall')", "redis.call('flush' .. 'all')", "while true do end")
    ]
    for command in [("FLUSHALL",), ("SHUTDOWN",), ("SWAPDB", 0, 1), ("CONFIG", "SET", "maxmemory", 1), *scripts]:
        with pytest.raises(redis.RedisError):
            client.execute_command(*command)
    assert migration.old.address.ask("GET", "lock:job") == "token"


def test_a_user_a_password_and_tls_work_and_the_password_is_stored_nowhere(migration, tmp_path):
    host, port = migration.old.address
    for command in (["ca"], ["node", "old", "--host", host]):
        subprocess.run([BINARY, "certs", *command], cwd=tmp_path, check=True)
    tls = ["--tls-cert-file", tmp_path / "old/tls.crt", "--tls-key-file", tmp_path / "old/tls.key"]
    mover = "--user mover on >open-sesame ~* &* +@all -@admin +client|tracking"
    users = f"--user default on nopass +ping +del {mover}".split()
    migration.old.start(OLD_REDIS, "--port", 0, "--tls-port", port, "--tls-auth-clients", "no", *tls, *users)
    (tmp_path / "password").write_text("open-sesame-not")
    files = f"--redis-upstream-password-file={tmp_path}/password", f"--redis-upstream-ca-file={tmp_path}/old/ca.crt"
    migration.restart(migration.ports, f"--redis-upstream=rediss://mover@{migration.old.address}", *files)
    migration.wait_for_problem("rejected the user or the password")

    (tmp_path / "password").write_bytes(b"\xef\xbb\xbfopen-sesame\r\n")
    migration.wait_until_served()
    migration.ports[0].ask("INCR", "lock:fence")
    assert migration.take_over()["keys"] == migration.hand_back()["keys"] == 1
    assert subprocess.run(["grep", "-rq", "open-sesame", migration.directory]).returncode == 1


@pytest.mark.parametrize("old_flags", [MANAGED, without("CLIENT")], ids=["managed", "without tracking"])
def test_a_forgotten_instance_is_found_and_keeps_its_fences_in_a_hand_back(migration, old_flags):
    old = migration.start(old_flags=old_flags).client(migration.old.address)
    old.mset({f"lock:{number}": "token" for number in range(1000)})
    old.set("lock:expiring", "token", px=2000)
    migration.take_over()
    old.delete("lock:1")
    eventually("the expiry", lambda: old.incr("cache:hits") and not old.exists("lock:expiring"))
    assert migration.status()["problems"] == []

    eventually("the warning", lambda: old.incr("lock:fence") and migration.status()["problems"])
    assert 'most recently to "lock:fence":' in migration.status()["problems"][0]
    # The watch has read all keys by now, so it can tell a shorter TTL from a renewal.
    old.pipeline().expire("lock:2", 600).incr("lock:other").execute()
    migration.wait_for_problem('"lock:other"')
    assert '"lock:2"' not in migration.status()["problems"][0]
    old.pipeline().persist("lock:2").incr("lock:third").execute()
    migration.wait_for_problem('"lock:third"')
    assert '"lock:2"' not in migration.status()["problems"][0]
    leader = migration.leader_index()
    assert migration.metric(leader, "holdfast_redis_upstream_stray_writes_total") > 0
    assert migration.metric(leader, 'holdfast_warning{about="redis_stray_writes"}') == 1
    eventually(
        "the public warning", lambda: "still writes to the old Redis" in migration.run("cluster", "status").stdout
    )
    assert "lock:" not in migration.run("cluster", "status", "--json", via=[leader]).stdout
    migration.ports[0].ask("INCR", "lock:fence")
    fence = old.incr("lock:fence")
    migration.restart([migration.ports[leader]], migration.flag)
    migration.wait_until_served()
    assert 'numbers since the take-over: "lock:fence".' in migration.refused_hand_back("--missing=drop")
    migration.hand_back("--missing=drop", "--overwrite")
    assert old.incr("lock:fence") == fence + 1
    assert migration.status()["problems"] == []

"""An unsafe take-over is rejected, and no flag lets both Redis and Holdfast grant locks."""

import pytest
import redis

from fenced_workers import RedisPyLock, Workers
from migrations import MANAGED, OLD_REDIS, without
from servers import SingleRedis, eventually

IN_A_BRANCH = "if redis.call('get', KEYS[1]) then redis.call('setbit', KEYS[1], 1, 1) end"


def test_what_has_passed_through_stops_the_take_over_until_it_is_forgotten(migration):
    migration.start()
    for command, cause in [
        (("GET", "cache:page"), "--match 'cache:page'"),
        (("EVAL", "redis.call('incr', 'fence:' .. KEYS[1])", 1, "lock:a"), '"fence:lock:a"'),
        (("HMGET", "lock:a", "field"), "the command HMGET"),
        (("EVAL", IN_A_BRANCH, 1, "lock:a"), "SETBIT in a script"),
        (("EVAL", "local name = 'bitcount' redis.call(name, KEYS[1])", 1, "lock:a"), "BITCOUNT in a script"),
        (("EVAL", f"return #'{'x' * 20_000}'", 0), "the limit is 16384"),
        (("EVAL", "local b = bit return b.band(1, 1)", 0), "fails at the Redis port"),
        (("DEL", "lock:" + "x" * 600), "512 bytes"),
    ]:
        migration.ports[2].ask(*command)
        assert cause in migration.refusal()
        migration.does("redis", "forget")
    migration.take_over("--dry-run", "--observe=0s")


def test_a_size_that_is_refused_right_after_forget_stops_the_take_over(migration):
    for port in migration.start().ports:
        migration.does("redis", "forget")
        with pytest.raises(redis.ResponseError):
            port.ask("SET", "lock:a", "x" * 70_000)
        assert "65536 bytes" in migration.refusal()


def test_keys_that_would_fill_the_lock_table_stop_the_take_over(migration):
    migration.start("--table-max-memory=32KiB")
    migration.old.address.ask("SET", "lock:a", "x" * 40_000)
    assert "memory budget" in migration.refusal("--dry-run")
    assert "memory budget" in migration.refusal()


def test_keys_that_cannot_move_stop_the_take_over(migration):
    migration.start("--redis-max-memory=256KiB", old_flags=["--databases", 20])
    for db, command, cause in [
        (0, ("XADD", "lock:a", "*", "a", 1), "stream"),
        (0, ("SET", "lock:a", "x" * 70_000), "65536 bytes"),
        (0, ("RPUSH", "lock:a", *["x" * 1000] * 300), "--redis-max-memory"),
        (17, ("SET", "lock:a", 1), "database 17"),
    ]:
        old = migration.client(migration.old.address, db=db)
        old.execute_command(*command)
        assert cause in migration.refusal()
        assert old.delete("lock:a") == 1
    migration.does("acquire", "lock:native", "--ttl=10m")
    assert 'over HTTP: "lock:native"' in migration.refusal()


@pytest.mark.parametrize("old_flags", [MANAGED, without("CLIENT")], ids=["managed", "without tracking"])
def test_one_worker_with_the_old_address_stops_the_take_over_although_the_others_use_its_keys(migration, old_flags):
    migration.start(old_flags=old_flags)
    with Workers(RedisPyLock, [migration.old.address, *migration.ports[:2]]) as workers:
        workers.wait_for_holds(3)
        assert 'without passing through a node: "lock:invoices' in migration.refusal("--dry-run", "--observe=4s")
        workers.deploy(0, migration.ports[2])
        migration.take_over("--observe=1s")


def test_a_lock_that_is_too_short_to_be_seen_stops_the_take_over(migration, threads):
    clients = [migration.start().client(migration.ports[0]), *[migration.client(migration.old.address)] * 9]
    refusal = threads.submit(migration.refusal, "--dry-run")
    while not refusal.done():
        for client in clients:
            client.pipeline().set("lock:job", "token").delete("lock:job").execute()
    assert "without passing through" in refusal.result()


def test_a_script_at_the_port_hides_no_direct_write_to_a_similar_name(migration, threads):
    new, old = migration.start().client(migration.ports[0]), migration.client(migration.old.address)
    refusal = threads.submit(migration.refusal, "--dry-run")
    while not refusal.done():
        new.eval("-- see the wiki for more information\nreturn redis.call('incr', KEYS[1])", 1, "lock:job")
        old.incr("lock:job:daily")
    assert 'a node: "lock:job:daily".' in refusal.result()


def test_expiries_and_evictions_do_not_stop_the_take_over(migration, threads):
    old = migration.start(old_flags=["--maxmemory", "4mb", "--maxmemory-policy", "allkeys-random"]).client(
        migration.old.address
    )
    old.eval("for number = 1, 1000 do redis.call('set', 'lock:' .. number, 'token', 'px', 10 * number) end", 0)
    taken_over = threads.submit(migration.take_over, "--observe=2s")
    while not taken_over.done():
        old.set(f"cache:{old.incr('cache:pages')}", "x" * 10_000)
    taken_over.result()
    assert old.info()["evicted_keys"] > 0
    assert migration.status()["problems"] == []


def test_a_node_with_another_redis_or_none_serves_nothing(migration, keep):
    migration.start().ports[0].ask("SET", "lock:job", "token")
    other = keep(SingleRedis())
    other.start(OLD_REDIS)
    other_flag = f"--redis-upstream=redis://{other.address}"
    for machines, flags, cause in [
        (migration.ports[2:], [], "has no --redis-upstream"),
        (migration.ports, [other_flag], "reaches a different Redis"),
    ]:
        migration.restart(machines, *flags)
        migration.wait_for_problem(f"node 3 {cause}")
        with pytest.raises(redis.BusyLoadingError, match=cause):
            migration.ports[2].ask("SET", "lock:job", "second", "NX")
        assert migration.ports[2].ask("ROLE")[0] == "slave"
    done = migration.run("redis", "hand-back", "--new-redis")
    assert done.returncode == 0, done.stderr
    assert "forwarding to the new Redis" in done.stdout
    migration.wait_until_served()


def test_a_cluster_with_keys_forwards_only_after_a_hand_back(migration):
    migration.old.start(OLD_REDIS)
    migration.restart(migration.ports)
    eventually("the Redis lock", lambda: migration.ports[0].ask("SET", "lock:job", "ours"))
    migration.restart(migration.ports, migration.flag)
    migration.wait_for_problem("does NOT forward")
    migration.wait_until_served()
    assert migration.ports[1].ask("GET", "lock:job") == "ours"

    migration.old.address.ask("SET", "lock:job", "theirs")
    assert "both stores have keys" in migration.run("redis", "hand-back").stderr
    assert migration.old.address.ask("GET", "lock:job") == "theirs"
    migration.old.address.ask("DEL", "lock:job")
    migration.hand_back()
    assert migration.old.address.ask("GET", "lock:job") == "ours"


def test_redis_cluster_is_refused_by_name(migration):
    # Redis Cluster also listens 10,000 ports higher, which must exist.
    migration.old.address = migration.old.address._replace(port=migration.old.address.port - 10_000)
    migration.old.start(OLD_REDIS, "--cluster-enabled", "yes")
    migration.restart(migration.ports, f"--redis-upstream=redis://{migration.old.address}")
    migration.wait_for_problem("Redis Cluster")
    with pytest.raises(redis.BusyLoadingError):
        migration.ports[0].ask("SET", "lock:job", "token")

"""The port never treats a key as absent because it was not copied."""

import signal

import pytest
import redis

from gate import WATCH
from migrations import OLD_REDIS
from servers import SingleRedis, eventually


def test_a_key_that_stayed_at_redis_is_refused_in_any_command_and_only_there(migration):
    old, new = migration.start().client(migration.old.address), migration.client(migration.ports[0])
    assert new.set("invoices", "first", nx=True, ex=600)
    old.set("fence:monthly", 41)
    old.rpush("permits", 1)
    migration.client(migration.old.address, db=1).set("lock:job", "first")
    migration.does("redis", "forget")
    migration.take_over("--db=0", "--observe=0s")
    for command in [
        ("SET", "invoices", "second", "NX"),
        ("SET", "invoices", "second"),
        ("DEL", "invoices"),
        ("MGET", "lock:a", "invoices"),
        ("INCR", "fence:monthly"),
        ("BLPOP", "permits", 1),
        ("EVAL", "redis.call('set', KEYS[1], 1) redis.pcall('incr', 'fence:' .. 'monthly')", 1, "lock:a"),
        ("EVAL", "if not redis.call('get', 'invoices') then error('it is free') end", 0),
    ]:
        with pytest.raises(redis.ResponseError, match="still at the old Redis"):
            new.execute_command(*command)
    with pytest.raises(redis.ResponseError, match="still at the old Redis"):
        new.pipeline().set("lock:a", 1).incr("fence:monthly").execute()
    with pytest.raises(redis.ResponseError, match='"lock:job" of database 1'):
        migration.client(migration.ports[1], db=1).set("lock:job", "second", nx=True)

    batch = new.pipeline(transaction=False).incr("lock:a").incr("fresh").incr("fence:monthly").incr("lock:a")
    first, fresh, refused, second = batch.execute(raise_on_error=False)
    assert (first, fresh, type(refused), second) == (1, 1, redis.ResponseError, 2)
    migration.wait_for_problem('"fence:monthly" of database 0 was not taken over')
    old.delete("invoices")
    assert new.set("invoices", "second", nx=True)

    migration.hand_back()
    migration.take_over("--match=*", "--observe=0s")
    assert new.incr("fence:monthly") == 42


def test_only_new_keys_outside_the_patterns_depend_on_the_old_redis(migration):
    new = migration.start().client(migration.ports[0])
    migration.take_over()
    assert new.incr("known") == 1
    migration.old.nodes[migration.old.address].send_signal(signal.SIGSTOP)
    with pytest.raises(redis.ResponseError, match="remove --redis-upstream"):
        new.incr("unknown")
    assert (new.incr("known"), new.incr("lock:unknown")) == (2, 1)
    migration.old.thaw(migration.old.address)
    assert eventually("the old Redis", lambda: new.incr("unknown")) == 1

    migration.old.address.ask("ACL", "SETUSER", "default", "resetkeys", "~lock*", "~holdfast:move:*")
    with pytest.raises(redis.ResponseError, match="needs EXISTS on all keys"):
        new.incr("forbidden")
    migration.old.address.ask("ACL", "SETUSER", "default", "(+exists ~*)")
    assert new.incr("forbidden") == 1
    assert 'needs the key "forbidden"' in migration.refused_hand_back()


def test_another_redis_does_not_say_that_a_key_is_absent(migration, keep):
    migration.start().old.address.ask("SET", "fence:monthly", 41)
    migration.take_over()
    other = keep(SingleRedis())
    other.start(OLD_REDIS)
    migration.restart(migration.ports[2:], f"--redis-upstream=redis://{other.address}")
    migration.wait_for_problem("a different Redis")
    eventually("the node", lambda: migration.ports[2].ask("INCR", "lock:fence"))
    with pytest.raises(redis.ResponseError, match="a different Redis"):
        migration.ports[2].ask("INCR", "fence:monthly")


def test_a_lock_in_another_database_stops_the_take_over(migration):
    migration.start().client(migration.ports[0], db=1).set("lock:job", "token", nx=True, ex=600)
    assert "add --db 1" in migration.refusal("--db=0", "--dry-run")


def test_a_lock_that_is_taken_after_the_scan_moves_although_a_cache_is_flushed_then(migration, threads):
    old = migration.behind_a_gate().start().client(migration.old.address)
    old.set("lock:early", "first")
    with migration.gate.stop_at(WATCH) as stop:
        taken_over = threads.submit(migration.take_over)
        stop.wait()
        old.pipeline(transaction=False).set("lock:late", "first").select(1).flushdb().execute()
    taken_over.result()
    assert not migration.ports[0].ask("SET", "lock:late", "second", "NX")

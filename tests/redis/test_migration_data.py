"""A hand-back overwrites or deletes a key at the old Redis only if the cluster has changed it."""

import random
import uuid
from fnmatch import fnmatchcase

import pytest
import redis

from gate import WRITE
from migrations import OLD_REDIS
from servers import eventually


def groups(result):
    return {(group["action"], group["database"], group["has_ttl"]): group["examples"] for group in result["groups"]}


def strings(client):
    names = client.keys()
    return dict(zip(names, client.mget(names), strict=True))


def test_a_paid_order_stays_paid_and_an_erased_one_comes_back_only_on_request(migration):
    old, new = (
        migration.start().client(migration.old.address, decode_responses=True),
        migration.client(migration.ports[0]),
    )
    old.mset({"order:17": "unpaid", "order:18": "unpaid", "order:19": "unpaid"})
    for order in (17, 18):
        new.set(f"order:{order}:lock", "token", nx=True, ex=600)
    assert migration.status()["keys"] == ["order:*:lock"]
    dry_run = migration.take_over("--match=order:*", "--observe=0s", "--dry-run")
    assert groups(dry_run)["copy", 0, False] == ["order:17", "order:18", "order:19"]
    migration.take_over("--match=order:*", "--observe=0s")
    old.mset({"order:17": "paid", "order:19": "paid", "order:20": "unpaid"})
    old.delete("order:18")
    new.delete("order:17:lock")
    new.set("order:19", "cancelled")
    before = strings(old)

    assert 'is missing keys that the cluster has: "order:18"' in migration.refused_hand_back()
    assert 'since the take-over: "order:19"' in migration.refused_hand_back("--missing=drop", "--overwrite")
    new.set("order:19", "paid")
    assert groups(migration.hand_back("--dry-run", "--missing=write")) == {
        ("create", 0, False): ["order:18"],
        ("delete", 0, True): ["order:17:lock"],
        ("leave", 0, False): ["order:17", "order:19"],
        ("leave", 0, True): ["order:18:lock"],
    }
    assert strings(old) == before
    migration.hand_back("--missing=drop")
    del before["order:17:lock"]
    assert strings(old) == before


def test_records_that_were_written_after_a_take_over_of_all_keys_stay(migration):
    old, new = migration.start().client(migration.old.address), migration.client(migration.ports[0], db=1)
    for _ in range(2):
        new.set(str(uuid.uuid4()), "token", nx=True, ex=600)
    assert (migration.status()["keys"], migration.status()["databases"]) == (
        ["????????-????-????-????-????????????"],
        [1],
    )
    migration.take_over("--match=*", "--observe=0s")
    old.mset({f"record:{number}": number for number in range(10_000)})
    assert migration.hand_back()["keys"] == 2
    assert old.dbsize() == 10_000


def test_a_redis_that_has_restarted_empty_gets_all_keys_on_request(migration):
    migration.start().ports[0].ask("MSET", "lock:fence", 41, "lock:job", "token")
    for flag in ("--missing=write", "--new-redis"):
        migration.take_over()
        migration.old.kill(migration.old.address)
        migration.old.start(OLD_REDIS)
        eventually("the refusal", lambda: '"lock:fence", "lock:job"' in migration.refused_hand_back())
        migration.hand_back(flag)
        assert migration.old.address.ask("MGET", "lock:fence", "lock:job") == ["41", "token"]


def test_data_is_not_merged_as_a_hold_or_a_counter(migration):
    old, new = (
        migration.start().client(migration.old.address, decode_responses=True),
        migration.client(migration.ports[0]),
    )
    old.pipeline().hset("o:cart", "a", 1).expire("o:cart", 600).set("o:user", "a", ex=600).set("o:stock", 10).execute()
    migration.take_over("--match=o:*", "--observe=0s")
    new.pipeline().hset("o:cart", "b", 1).expire("o:user", 900).incrby("o:stock", 0).execute()
    old.pipeline().hset("o:cart", "c", 1).set("o:user", "b", ex=600).set("o:stock", 3).execute()
    new.set("o:lock", 1111, nx=True, ex=600)
    old.set("o:lock", 2222, nx=True, ex=600)
    assert 'since the take-over: "o:cart", "o:user".' in migration.refused_hand_back()
    new.delete("o:cart", "o:user")
    assert "moved 1 key " in migration.run("redis", "hand-back").stdout
    assert old.mget("o:user", "o:stock", "o:lock") == ["b", "3", "1111"]
    assert old.hgetall("o:cart") == {"a": "1", "c": "1"}


def test_a_number_that_both_stores_changed_is_refused_unless_a_restart_lowered_it(migration):
    old, new = migration.start().old.address, migration.ports[0]
    old.ask("MSET", "lock:permits", 5, "lock:fence", 10, "lock:stock", 100)
    old.ask("SAVE")
    old.ask("MSET", "lock:permits", 3, "lock:fence", 41)
    migration.take_over()
    new.ask("MSET", "lock:permits", 2, "lock:fence", 42, "lock:stock", 99)
    old.ask("DECRBY", "lock:stock", 30)
    for flags in ([], ["--dry-run"]):
        assert 'numbers since the take-over: "lock:stock".' in migration.refused_hand_back(*flags)
    assert old.ask("MGET", "lock:stock", "lock:fence") == ["70", "41"]

    migration.old.kill(old)
    migration.old.start(OLD_REDIS)
    eventually("the refusal", lambda: 'numbers since the take-over: "lock:permits".' in migration.refused_hand_back())
    old.ask("SET", "lock:permits", 2)
    migration.hand_back()
    assert old.ask("MGET", "lock:permits", "lock:fence") == ["2", "42"]


def test_releasing_all_copied_holds_warns_that_it_deletes_data_from_both_stores(migration):
    old = migration.start().client(migration.old.address)
    old.mset({"locker:17": "rented", "lock:job": "token", "lock:fence": 41})
    migration.take_over()
    command, warning = ("force-release-all", "--reason=test"), "hand-back deletes it from Redis"
    assert warning not in migration.run(*command, "worker", "--dry-run").stdout
    assert warning in migration.run(*command, "redis@upstream", "--dry-run").stdout
    assert warning in migration.run(*command, "redis@upstream", "--dry-run", "--json").stderr
    assert warning in migration.run(*command, "redis@upstream").stdout
    migration.hand_back()
    assert old.keys() == [b"lock:fence"]


def test_a_hand_back_tells_the_writes_of_an_aborted_one_from_those_of_a_program(migration, threads):
    old = migration.behind_a_gate().start().client(migration.old.address, decode_responses=True)
    new = migration.client(migration.ports[0])
    old.mset({"lock:changed": "a", "lock:retaken": "a"})
    migration.take_over()
    new.mset({"lock:changed": "b", "lock:released": "b", "lock:reused": "b", "outside": "b"})
    new.delete("lock:retaken")
    with migration.gate.stop_at(WRITE, is_delivered=True):
        assert "did not respond in time" in migration.refused_hand_back()
    assert old.get("lock:released") == "b"
    new.mset({"lock:changed": "c", "lock:retaken": "c", "outside": "c", "lock:fence": 1})
    new.delete("lock:released", "lock:reused")
    old.set("lock:reused", "theirs", ex=600)

    with migration.gate.stop_at(WRITE) as stop:
        refusal = threads.submit(migration.refused_hand_back)
        stop.wait()
        old.set("lock:fence", 7)  # The hand-back has read this key already.
    assert 'numbers since the take-over: "lock:fence".' in refusal.result()
    new.set("lock:fence", 7)
    migration.hand_back()
    ours = dict.fromkeys(["lock:changed", "lock:retaken", "outside"], "c")
    assert strings(old) == ours | {"lock:reused": "theirs", "lock:fence": "7"}


NAMES = [
    start + middle + end
    for start in ("order", "ord", "{order}", "été")
    for middle in (":1", ":17", "-*", "")
    for end in ("", ":lock")
]
PATTERNS = ["*", "order*", "order:*", "*:lock", "ord*:1", "*:1?", "[o{]*:lock", "order", "été*"]


def write_at_random(chance, client, name):
    """Writes a random value to the key, or deletes it. Returns the expected result of `read`."""
    value = str(chance.choice([chance.randrange(100), chance.random()]))
    kind, command = chance.choice([("none", "DEL"), ("string", "SET"), ("set", "SADD"), ("list", "RPUSH")])
    client.delete(name)
    if kind == "none":
        return None
    client.execute_command(command, name, value)
    return kind, [value], chance.random() < 0.5 and client.expire(name, 600)


def read(client, name):
    kind = client.type(name)
    readers = {"string": client.mget, "set": client.smembers, "list": lambda it: client.lrange(it, 0, -1)}
    return None if kind == "none" else (kind, list(readers[kind](name)), client.ttl(name) > 0)


def test_each_key_is_as_its_program_left_it_for_any_names_patterns_and_databases(migration):
    migration.start()
    old, new = (
        [migration.client(address, db=db, decode_responses=True) for db in range(3)]
        for address in (migration.old.address, migration.ports[0])
    )
    keys = [(db, name) for db in range(3) for name in NAMES]
    for seed in range(12):
        chance = random.Random(seed)
        expected = {(db, name): write_at_random(chance, old[db], name) for db, name in keys}
        patterns, databases = chance.sample(PATTERNS, chance.randint(1, 2)), chance.sample(range(3), seed % 3)
        migration.does("redis", "forget")
        migration.take_over("--observe=0s", *(f"--match={it}" for it in patterns), *(f"--db={db}" for db in databases))
        chosen = chance.sample(keys, 60)
        for db, name in chosen[:20]:
            is_covered = db in (databases or [db]) and any(fnmatchcase(name, pattern) for pattern in patterns)
            if is_covered or not expected[db, name]:
                assert read(new[db], name) == expected[db, name], f"seed {seed}"
                expected[db, name] = write_at_random(chance, new[db], name)
            else:
                with pytest.raises(redis.ResponseError, match="not taken over"):
                    write_at_random(chance, new[db], name)
        for db, name in chosen[20:]:
            expected[db, name] = write_at_random(chance, old[db], name)
        migration.hand_back("--missing=drop")
        assert {(db, name): read(old[db], name) for db, name in keys} == expected, f"seed {seed}"

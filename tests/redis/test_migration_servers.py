"""Migrations from common kinds of Redis deployment."""

import signal

import pytest
import redis

from clusters import Redis
from migrations import DEBIAN_REDIS, OLD_REDIS
from paths import HERE
from servers import MASTER, SingleRedis, eventually

SCRIPTS = HERE.parents[1] / "crates/holdfast-service/src/redis/upstream/server"
# Makes a script lose some milliseconds before its command number ARGV[4], as it does when Redis is short of CPU.
STALL = """
local real, calls = redis, 0
local redis = { sha1hex = real.sha1hex }
function redis.call(...)
  calls = calls + 1
  if calls == tonumber(ARGV[4]) then
    for _ = 1, 2e6 do end
  end
  return real.call(...)
end
"""


def test_a_deadline_is_read_exactly_wherever_redis_7_0_stalls(keep):
    old = keep(SingleRedis())
    old.start(DEBIAN_REDIS)
    deadline = 2**42
    old.address.ask("SET", "lock:job", "token", "PXAT", deadline)
    script = STALL + (SCRIPTS / "read_key.lua").read_text() + (SCRIPTS / "read.lua").read_text()
    for stalled_call in range(1, 10):
        ((_, ttl_ms, unix_ms, *_),) = old.address.ask("EVAL", script, 1, "lock:job", 100, 100, 100, stalled_call)
        assert unix_ms + ttl_ms == deadline, f"call {stalled_call}"


def test_the_nodes_follow_the_sentinels_and_not_a_deposed_master(migration, keep):
    old = keep(Redis())
    old.start()
    deposed = old.ports[0]
    migration.restart(migration.ports, f"--redis-upstream=redis://{deposed}")
    migration.wait_until_served()
    for index in range(3):
        (note,) = eventually("the note", lambda at=index: migration.status(via=[at])["notes"])
        eventually("no warning", lambda at=index: not migration.metric(at, 'holdfast_warning{about="redis_upstream"}'))
    assert "a lock could have two holders" in note
    assert migration.status()["problems"] == []
    assert migration.take_over("--dry-run", "--observe=0s")["notes"] == migration.take_over()["notes"] == [note]
    assert migration.hand_back("--dry-run")["notes"] == migration.hand_back()["notes"] == [note]
    migration.restart(
        migration.ports, f"--redis-upstream=redis+sentinel://{','.join(map(str, old.sentinels))}/{MASTER}"
    )
    migration.wait_until_served()
    eventually("no problem", lambda: migration.status()["problems"] == [])
    assert migration.status()["notes"] == []
    assert migration.ports[0].ask("SET", "lock:job", "first", "NX")
    eventually("the replicas", lambda: all(port.ask("GET", "lock:job") for port in old.ports))

    # The nodes are frozen during the failover, and reach the deposed master before any Sentinel replies.
    for port in migration.ports:
        migration.freeze(port)
    old.kill(deposed)
    old.leader()
    sentinels = [old.processes[port][1] for port in old.ports[1:]]
    for sentinel in sentinels:
        sentinel.send_signal(signal.SIGSTOP)
    migration.old.address = deposed
    migration.old.start(OLD_REDIS)
    for port in migration.ports:
        migration.signal(port, signal.SIGCONT)
    for node in (1, 2, 3):
        migration.wait_for_problem(f"node {node} keeps using")
    with pytest.raises(redis.BusyLoadingError):
        migration.ports[0].ask("SET", "lock:job", "second", "NX")
    for sentinel in sentinels:
        sentinel.send_signal(signal.SIGCONT)
    migration.wait_until_served()
    assert not any(port.ask("SET", "lock:job", "second", "NX") for port in migration.ports)
    assert migration.take_over()["keys"] == migration.hand_back()["keys"] == 1


def test_at_maxclients_the_nodes_stay_in_the_load_balancer_and_name_the_cause(migration):
    old, new = migration.start(old_flags=[]).client(migration.old.address), migration.client(migration.ports[0])
    new.incr("lock:fence")
    old.config_set("maxclients", 1)
    for index in range(3):
        eventually("the warning", lambda at=index: migration.metric(at, 'holdfast_warning{about="redis_upstream"}'))
    assert all("maxclients" in problem for problem in migration.status()["problems"])
    assert [port.ask("ROLE")[0] for port in migration.ports] == ["master"] * 3
    assert new.incr("lock:fence") == 2
    with pytest.raises(redis.BusyLoadingError, match="maxclients"):
        migration.ports[0].ask("INCR", "lock:fence")


def test_the_first_steps_name_a_redis_that_refuses_the_script_and_channels_that_will_be_divided(migration):
    migration.start(old_flags="--user default on nopass ~lock* ~ready &* +@all".split())
    migration.wait_for_problem("rejects a script with 1,000 keys")
    migration.old.address.ask("ACL", "SETUSER", "default", "~holdfast:move:*")
    eventually("no problem", lambda: migration.status()["problems"] == [])

    migration.ports[0].ask("PUBLISH", "news", "text")
    for command in (["status"], ["take-over", "--match=lock*", "--observe=0s"]):
        assert 'PUBLISH through the Redis port, on "news"' in migration.run("redis", *command).stdout

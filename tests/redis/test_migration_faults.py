"""Real workers go through deploy, take-over and hand-back, while nodes and the old Redis fail."""

import re
import signal
from contextlib import suppress

import pytest
import redis
import redis_lock

from fenced_workers import TTL_S, Findings, RedisPyLock, Workers
from gate import WRITE
from libraries.drivers import Java
from locks import Settings
from migrations import OLD_REDIS
from servers import eventually


class PythonRedisLock(RedisPyLock):
    not_owned = redis_lock.NotAcquired

    def __init__(self, address):
        super().__init__(address)
        self.lock = redis_lock.Lock(self.client, "stock", expire=TTL_S)

    def take(self):
        return self.lock.acquire(timeout=2)

    def fence(self):
        return self.client.incr("lock:stock:fence")


class Redisson(Java):
    def __init__(self, address):
        super().__init__("redisson/fenced", Settings([address], "lock:orders", TTL_S))

    def take(self):
        return self.wait()

    def fence(self):
        return self.step("fence")

    def release(self):
        try:
            super().release()
        except redis.RedisError as error:
            if "IllegalMonitorState" in str(error):
                return False
            raise
        return True


LOCKS = RedisPyLock, PythonRedisLock, Redisson
AS_IN_A_FAILOVER = "Connection|Timeout|Loading|LOADING|the outcome is unknown"


def deployed(migration, keep):
    """Starts three workers per library on the old Redis, then points each worker at one node."""
    teams = [keep(Workers(lock, [migration.old.address] * 3)) for lock in LOCKS]
    for worker, port in enumerate(migration.ports):
        go_on(teams)
        for team in teams:
            team.deploy(worker, port)
    return teams


def go_on(teams):
    for team in teams:
        team.wait_for_holds(6)


def test_the_workers_have_two_holders_if_only_the_address_changes(migration, keep):
    migration.old.start(OLD_REDIS)
    migration.restart(migration.ports)
    migration.wait_until_served()
    teams = [keep(Workers(lock, [migration.old.address, migration.ports[0]])) for lock in LOCKS]
    eventually("two holders", lambda: all(team.check().overlaps and team.check().falling_fences for team in teams))


@pytest.mark.parametrize("fault", [None, "kill", "freeze", "lose_quorum"])
def test_the_workers_never_have_two_holders_during_the_migration(migration, keep, threads, fault):
    teams = deployed(migration.behind_a_gate().start(), keep)
    take_over = "take-over", "--match=lock*", "--match=redisson*", "--observe=0s" if fault else "--observe=1s"
    # A node that was frozen or cut off can still increment a fence counter at Redis after the copy.
    hand_back = ("hand-back", "--overwrite") if fault else ("hand-back",)
    for command in (take_over, hand_back):
        leader = migration.leader_index()
        machine, others = migration.ports[leader], [index for index in range(3) if index != leader]
        with migration.gate.stop_in_pause(command[0], lambda at=others[0]: migration.store(at)) as stop:
            first_try = threads.submit(migration.run, "redis", *command, via=others[:1])
            stop.wait()
            if fault:
                getattr(migration, fault)(machine)
        assert first_try.result().returncode == 0 or fault, first_try.result().stderr
        migration.does("redis", *command, via=others)
        if fault == "freeze":
            migration.signal(machine, signal.SIGCONT)
        go_on(teams)
        if fault in ("kill", "lose_quorum"):
            migration.restart([machine], migration.flag)
        migration.wait_until_served()
        go_on(teams)
    assert [team.check() for team in teams] == [Findings()] * 3
    errors = [f"{type(error).__name__}: {error}" for team in teams for error in team.errors]
    assert [error for error in errors if not (fault and re.search(AS_IN_A_FAILOVER, error))] == []


def test_a_frozen_node_passes_on_no_success_after_the_take_over(migration, threads):
    migration.start()
    popped = threads.submit(migration.client(migration.ports[2]).blpop, "lock:permits", 0)
    eventually("the blocked client", lambda: migration.old.address.ask("INFO")["blocked_clients"])
    migration.freeze(migration.ports[2])
    migration.take_over(via=[0, 1])
    migration.old.address.ask("LPUSH", "lock:permits", "stale")
    migration.signal(migration.ports[2], signal.SIGCONT)
    with pytest.raises(redis.ResponseError, match="the outcome is unknown"):
        popped.result(60)


@pytest.mark.parametrize(
    "command", [("take-over", "--match=lock*", "--observe=0s"), ("hand-back",)], ids=lambda it: it[0]
)
def test_a_pause_ends_by_itself_and_its_frozen_node_overwrites_nothing_later(migration, threads, command):
    migration.behind_a_gate().start().client(migration.old.address).mset(
        {f"lock:{number}": 0 for number in range(10_000)}
    )
    counters = [f"lock:{number}" for number in range(0, 10_000, 500)]
    pause = migration.gate.stop_in_pause("take-over", lambda: migration.store(0))
    if command == ("hand-back",):
        migration.take_over()
        migration.client(migration.ports[1]).mset(dict.fromkeys(counters, 1))
        pause = migration.gate.stop_at(WRITE)
    with pause as stop:
        first_try = threads.submit(migration.run, "redis", *command, via=[0])
        stop.wait()
        migration.freeze(migration.ports[0])
        eventually("the end of the pause", lambda: migration.ports[1].ask("GET", "lock:0"))
        assert not migration.does("redis", *command, via=[1, 2])["was_done"]
        # Restore the value 0 that the paused write expects, so that only the token check can reject it.
        migration.client(migration.ports[1]).mset(dict.fromkeys(counters, 0) | {"lock:0": 2})
    migration.signal(migration.ports[0], signal.SIGCONT)
    first_try.result()
    eventually("the end of the first try", lambda: migration.status(via=[0])["progress"] is None)
    assert migration.ports[0].ask("MGET", *counters) == ["2"] + ["0"] * 19


def test_a_waiter_looks_again_if_its_node_has_slept_through_a_switch_and_the_signal(migration, threads):
    migration.start()
    for switch in (migration.take_over, migration.hand_back):
        leader = migration.leader_index()
        sleeper, awake = migration.ports[leader - 1], migration.ports[leader]
        popped = threads.submit(migration.client(sleeper).blpop, "lock-signal:job", 0)
        eventually("the blocked client", lambda at=sleeper: at.ask("INFO")["blocked_clients"])
        migration.freeze(sleeper)
        switch(via=[leader])
        migration.client(awake).pipeline().lpush("lock-signal:job", 1).expire("lock-signal:job", 1).execute()
        eventually("the end of the signal", lambda at=awake: not at.ask("EXISTS", "lock-signal:job"))
        migration.signal(sleeper, signal.SIGCONT)
        with suppress(redis.BusyLoadingError):  # The node may notice first that it has not heard of a leader.
            assert popped.result(60) is None
        migration.wait_until_served()


def test_a_dead_redis_stops_a_switch_and_its_restart_is_followed(migration):
    migration.start(old_flags=[])
    for fence, command in enumerate([("take-over", "--match=lock*", "--observe=0s"), ("hand-back",)], 1):
        assert migration.ports[0].ask("INCR", "lock:fence") == fence
        migration.old.address.ask("SAVE")
        migration.old.kill(migration.old.address)
        assert "cannot use the old Redis" in migration.run("redis", *command).stderr
        migration.old.start(OLD_REDIS)
        migration.wait_until_served()
        assert migration.does("redis", *command)["keys"] == 1
    assert migration.old.address.ask("GET", "lock:fence") == "2"

"""The old Redis as people run it."""

import signal

import pytest
import redis

from clusters import Redis
from moves import OLD_REDIS
from servers import MASTER, eventually


def test_the_nodes_follow_the_sentinels_and_not_a_deposed_master(move, keep):
    old = keep(Redis())
    old.start()
    deposed = old.ports[0]
    move.restart(move.ports, f"--redis-upstream=redis://{deposed}")
    move.wait_for_problem("Sentinels monitor the old Redis")
    move.wait_until_served()
    move.restart(move.ports, f"--redis-upstream=redis+sentinel://{','.join(map(str, old.sentinels))}/{MASTER}")
    move.wait_until_served()
    eventually("no problem", lambda: move.status()["problems"] == [])
    assert move.ports[0].ask("SET", "lock:job", "first", "NX")
    eventually("the replicas", lambda: all(port.ask("GET", "lock:job") for port in old.ports))

    # The nodes sleep through the failover, and find the deposed master before any Sentinel answers.
    for port in move.ports:
        move.freeze(port)
    old.kill(deposed)
    old.leader()
    sentinels = [old.processes[port][1] for port in old.ports[1:]]
    for sentinel in sentinels:
        sentinel.send_signal(signal.SIGSTOP)
    move.old.address = deposed
    move.old.start(OLD_REDIS)
    for port in move.ports:
        move.signal(port, signal.SIGCONT)
    for node in (1, 2, 3):
        move.wait_for_problem(f"node {node} stays with")
    with pytest.raises(redis.BusyLoadingError):
        move.ports[0].ask("SET", "lock:job", "second", "NX")
    for sentinel in sentinels:
        sentinel.send_signal(signal.SIGCONT)
    move.wait_until_served()
    assert not any(port.ask("SET", "lock:job", "second", "NX") for port in move.ports)
    assert move.take_over()["keys"] == move.hand_back()["keys"] == 1


def test_at_maxclients_the_nodes_stay_in_the_load_balancer_and_name_the_cause(move):
    old, new = move.start(old_flags=[]).client(move.old.address), move.client(move.ports[0])
    new.incr("lock:fence")
    old.config_set("maxclients", 1)
    for index in range(3):
        eventually("the warning", lambda at=index: move.metric(at, 'holdfast_warning{about="redis_upstream"}'))
    assert all("maxclients" in problem for problem in move.status()["problems"])
    assert [port.ask("ROLE")[0] for port in move.ports] == ["master"] * 3
    assert new.incr("lock:fence") == 2
    with pytest.raises(redis.BusyLoadingError, match="maxclients"):
        move.ports[0].ask("INCR", "lock:fence")


def test_the_first_steps_name_a_redis_that_refuses_the_script_and_channels_that_will_be_divided(move):
    move.start(old_flags="--user default on nopass ~lock* ~ready &* +@all".split())
    move.wait_for_problem("refuses a script with 1,000 keys")
    move.old.address.ask("ACL", "SETUSER", "default", "~holdfast:move:*")
    eventually("no problem", lambda: move.status()["problems"] == [])

    move.ports[0].ask("PUBLISH", "news", "text")
    for command in (["status"], ["take-over", "--match=lock*", "--observe=0s"]):
        assert 'PUBLISH through the port, on "news"' in move.run("redis", *command).stdout

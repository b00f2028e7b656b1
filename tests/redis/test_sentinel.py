"""Clients that know only the Sentinels' addresses follow the leader."""

import pytest

from libraries import WITH_SENTINEL
from replays.connection import Connection
from servers import MASTER, eventually


def test_locks_outlive_the_leader_and_their_clients_fail_over(processes, name, keep):
    pairs = {}
    for library in WITH_SENTINEL:
        holder, rival = (keep(library.open(processes.sentinels, f"{name}:{library.name}", 600)) for _ in range(2))
        assert holder.take(), library.name
        assert not rival.take(), library.name
        pairs[library.name] = holder, rival

    processes.kill(processes.leader())

    for library, (holder, rival) in pairs.items():
        # A call may fail while its client looks for the leader. The first answer counts.
        assert eventually(f"an answer for {library}", lambda: [holder.extend()]) == [True], library  # noqa: B023
        assert eventually(f"an answer for {library}", lambda: [rival.take()]) == [False], library  # noqa: B023
        holder.release()
        assert rival.take(), library


def fields(reply):
    return dict(zip(reply[::2], reply[1::2], strict=True))


@pytest.mark.holdfast_only
def test_a_sentinel_answers_what_redisson_jedis_go_redis_ioredis_and_stackexchange_ask(processes, keep):
    for address in processes.sentinels:
        sentinel = keep(Connection(address))
        assert sentinel.call("PING") == "PONG"
        assert sentinel.call("ROLE")[0] == "sentinel"
        assert "redis_mode:sentinel" in sentinel.call("INFO", "server")
        host, port = eventually("a leader", lambda it=sentinel: it.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", MASTER))
        assert (host, int(port)) in processes.nodes
        assert keep(Connection((host, int(port)))).call("ROLE")[0] == "master"
        assert "holdfast" in [fields(master)["name"] for master in sentinel.call("SENTINEL", "MASTERS")]
        for subcommand in ("SLAVES", "REPLICAS"):
            assert isinstance(sentinel.call("SENTINEL", subcommand, MASTER), list)

        def others(sentinel=sentinel):
            listed = map(fields, sentinel.call("SENTINEL", "SENTINELS", MASTER))
            return {(other["ip"], int(other["port"])) for other in listed if other["flags"] == "sentinel"}

        eventually("the other Sentinels", lambda it=address: others() == set(processes.sentinels) - {it})


def test_a_sentinel_announces_the_new_leader_as_jedis_and_go_redis_expect(processes, keep):
    old = processes.leader()
    # Each node has its own Sentinel port, which ends with it.
    address = processes.sentinels[list(processes.nodes).index(old) - 1]
    listener = keep(Connection(address))
    assert listener.call("SUBSCRIBE", "+switch-master") == ["subscribe", "+switch-master", 1]
    processes.kill(old)
    while True:
        kind, channel, text = listener.read()
        assert (kind, channel) == ("message", "+switch-master")
        master, _, _, host, port = text.split(" ")
        if master == MASTER and (host, int(port)) in processes.nodes:
            break

"""All libraries contend at one cluster while a fault hits its leader, whose address is the first in every list."""

import time

import pytest

from contention import Contest, end, stalled
from libraries import REAL
from locks import ROUTES, Settings
from replays import REPLAYED
from servers import PATIENCE_S, eventually

FAULTS = ("kill", "freeze", "shut_down", "lose_disk", "lose_quorum")
# An acquire or release whose reply is lost blocks the lock for this long.
TTL_S = 10

# These clients never fail over, even on real Redis. docs/clients/redis-failover.md lists alternatives.
STAYING = {("freeze", "sentinels"): ["lettuce/plain"]}


def scene(fault, route):
    marks = [] if (fault, route) == ("kill", "node") else [pytest.mark.all_faults]
    if route != "sentinels" or fault not in ("kill", "freeze"):
        marks.append(pytest.mark.holdfast_only)
    return pytest.param(fault, route, marks=marks)


def libraries_of(fault, route):
    # A semaphore without a TTL leaks a permit if a reply is lost. portalocker needs all nodes to count subscribers.
    libraries = [it for it in REAL + REPLAYED if route in it.routes and it.has_ttl]
    return [library for library in libraries if library.name not in STAYING.get((fault, route), ())]


@pytest.mark.timeout(600)
@pytest.mark.parametrize(("fault", "route"), [scene(fault, route) for fault in FAULTS for route in ROUTES])
def test_a_lock_has_one_holder_at_a_time_and_flows_again(machines, request, name, fault, route):
    contests = [Contest(library, pause_s=0.5, hold_s=0.5) for library in libraries_of(fault, route)]
    request.addfinalizer(lambda: end(contests))

    timeout_s = {"kill": 30, "freeze": 2}.get(fault, 5)

    def join(machine):
        addresses = machines.addresses(route, machine)
        for contest in contests:
            contest.join(Settings(addresses, f"{name}:{contest.library.name}", TTL_S, route, timeout_s))

    def clients():
        return [client for contest in contests for client in contest.clients]

    for machine in machines.ports if route == "node" else [machines.leader()] * 2:
        join(machine)
    stalls = stalled(clients(), since=0, patience_s=3 * PATIENCE_S)
    assert not stalls, "\n".join(stalls)

    # The clients must be active when the fault occurs.
    resumed_at = time.monotonic()
    eventually("new holds", lambda: all(contest.holds[-1].asked_at > resumed_at for contest in contests))
    leader = machines.leader()
    getattr(machines, fault)(leader)
    if route != "node":
        # A program that starts now must get past the faulty node too.
        join(leader)

    reachable = [client for client in clients() if client.settings.addresses != [leader]]
    stalls = stalled(reachable, since=time.monotonic())
    safe = [it for it in contests if it.library.checks_token]
    assert [overlap for contest in safe for overlap in contest.overlaps()] == []
    assert not stalls, "\n".join(stalls)

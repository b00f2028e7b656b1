"""Clients that know only the Sentinels' addresses follow the leader."""

import pytest

from libraries import REAL
from libraries.drivers import Java
from locks import Settings
from servers import eventually


def test_locks_outlive_the_leader_and_their_clients_fail_over(machines, name, keep):
    sentinels = machines.addresses("sentinels", machines.leader())
    pairs = []
    for library in (library for library in REAL if "sentinels" in library.routes):
        settings = Settings(sentinels, f"{name}:{library.name}", route="sentinels")
        holder, rival = keep(library.open(settings)), keep(library.open(settings))
        assert holder.take(), library.name
        assert not rival.take(), library.name
        pairs.append((library, holder, rival))

    machines.kill(machines.leader())
    machines.leader()

    for library, holder, rival in pairs:
        assert first_reply(library, rival.take) is False, library.name
        if library.renewal == "by call":
            assert first_reply(library, holder.extend) is True, library.name
        first_reply(library, holder.release)
        assert rival.take(), library.name


def first_reply(library, call):
    """A call may fail while its client looks for the leader."""
    [reply] = eventually(f"an answer for {library.name}", lambda: [call()])
    return reply


@pytest.mark.other_library
def test_springs_election_has_one_leader_across_a_failover_and_a_resignation(machines, name, keep):
    settings = Settings(machines.addresses("sentinels", machines.leader()), name, ttl_s=20, route="sentinels")
    candidates = [keep(Java("spring/election", settings)) for _ in range(2)]

    def elected():
        leaders = [candidate for candidate in candidates if candidate.step("leads")]
        # Query the first leader again, because leadership may have changed between the two queries.
        assert len(leaders) < 2 or not leaders[0].step("leads"), "two candidates lead"
        return leaders[-1] if leaders else None

    eventually("an elected candidate", elected)
    machines.kill(machines.leader())
    machines.leader()
    former = eventually("an elected candidate", elected)
    former.step("resign")
    eventually("a successor", lambda: elected() not in (None, former))

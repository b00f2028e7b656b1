"""Decisions that the conformance kit leaves open, on virtual time."""

import ast
import json
from contextlib import suppress
from pathlib import Path
from random import Random

import pytest

from holdfast import Refused, Unreachable, _core
from holdfast._core import queries
from holdfast._core.events import EventStream
from holdfast._core.target import Target
from holdfast._core.wire import Exchange, Failure, Request
from player import load_cases
from virtual import VirtualClient, agree, refuse, serve

CLOSE = {"close": True}
EVENTS = {"content-type": "text/event-stream"}


def begin(command, seed=0, **fields):
    client = VirtualClient(seed=seed)
    client.send({"command": command, "name": "db", **fields})
    return client


def requests(client, action):
    return [request for request in client.requests if request.target.endswith(action)]


def test_only_consecutive_timeouts_lengthen_a_probe():
    client = VirtualClient()

    def seconds_of_probe(status=None):
        serve(client, 2, lambda _: None)
        began, probe = client.core.now, client.core.probe(0)
        while not probe.done:
            serve(client, 0.01, lambda _: status and {"status": status, "json": {}})
        return round(client.core.now - began)

    statuses = [503, None, None, None, None, 200, None, None]
    assert [seconds_of_probe(it) for it in statuses] == [0, 2, 2, 6, 6, 0, 2, 2]
    serve(client, 10, lambda _: None)
    assert seconds_of_probe() == 2


def test_the_core_imports_no_io():
    allowed = "__future__ collections collections.abc dataclasses datetime functools heapq itertools json math random"
    allowed += " contextlib re typing urllib.parse weakref"
    for file in Path(_core.__file__).parent.glob("*.py"):
        for node in ast.walk(ast.parse(file.read_text())):
            match node:
                case ast.Import(names=[ast.alias(name=module)]) | ast.ImportFrom(module=module, level=0):
                    assert module in allowed.split(), file
                case ast.ImportFrom(module=module, level=2):
                    assert module in ("errors", "models"), file


@pytest.mark.parametrize("seed", range(20))
def test_the_holder_gives_up_before_the_service_does_whatever_the_network_does(seed):
    random, client, expiry, in_transit = Random(seed), begin("acquire", seed), 0, {}
    while {"event": "lost"} not in client.outputs:
        client.poll()
        now = client.core.now
        for exchange, request in client.pending.items():
            if exchange not in in_transit:
                arrives = not expiry or (now < expiry and random.random() < 0.6)
                delay = random.expovariate(4) if expiry else 0
                expiry = now + 3 if arrives else expiry
                in_transit[exchange] = now + delay, agree(request) if arrives else random.choice([None, CLOSE])
            if now >= in_transit[exchange][0]:
                request.answer = in_transit[exchange][1]
        assert now < expiry


def test_a_waiter_leaves_a_frozen_node_and_keeps_its_token():
    client = begin("campaign")
    serve(client, 5, lambda request: request.node and agree(request))
    first, second = requests(client, "campaign")
    assert first.body == second.body
    assert client.outputs == [{"event": "acquired", "fence": 7, "slots": []}]


def test_a_wait_outlives_the_limit_of_one_request_with_one_token_and_two_connections():
    client = begin("campaign")
    serve(client, 701, lambda request: request.target == "/readyz" and agree(request))
    sent = requests(client, "campaign")
    assert (len(sent), len({it.body for it in sent}), sum(it.open for it in sent)) == (29, 1, 2)


@pytest.mark.parametrize(
    ("command", "healthy_for", "gives_up_after"), [("acquire", 0, 10), ("acquire", 3, 60), ("campaign", 0, 60)]
)
def test_an_endless_wait_ends_when_the_cluster_stays_away(command, healthy_for, gives_up_after):
    client = begin(command, wait_ms=float("inf"))
    serve(client, healthy_for, lambda request: request.target == "/readyz" and agree(request))
    serve(client, gives_up_after - 1, lambda _: CLOSE)
    assert not client.outputs
    serve(client, 2, lambda _: CLOSE)
    assert client.outputs == [{"event": "failed", "error": "unreachable"}]


@pytest.mark.parametrize(("silent_from", "cause"), [(9, "n0: closed; n1: closed; n2: closed"), (2, "no response")])
def test_only_a_try_that_got_its_full_time_replaces_the_cause_of_an_outage(silent_from, cause):
    client = VirtualClient()
    call = client.core.spawn(queries.get(client.core, "db"))
    serve(client, silent_from, lambda _: CLOSE)
    serve(client, 11, lambda _: None)
    with pytest.raises(Unreachable, match=cause):
        call.result()


def test_a_wait_ends_in_time_although_the_node_never_ends_it():
    client = begin("acquire", wait_ms=20_000)
    serve(client, 21.1, lambda request: request.target == "/readyz" and agree(request))
    assert client.outputs == [{"event": "failed", "error": "wait_timeout"}]


def test_a_release_that_overtakes_its_cancelled_acquire_is_sent_again():
    client = begin("acquire")
    client.poll()
    client.send({"command": "cancel"})
    serve(client, 5, lambda _: refuse("not_holder"))
    assert len(requests(client, "release")) == 2
    assert not client.core.tasks


def test_a_failed_release_in_a_session_is_repeated_while_the_session_lives():
    client = begin("open_session")
    for command in ("acquire", "release"):
        serve(client, 1, agree)
        client.send({"command": command, "name": "db"})
    serve(client, 60, lambda request: CLOSE if request.target.endswith("release") else agree(request))
    serve(client, 2, agree)
    assert client.hold.lease.ending(client.core.now) == "finished"


def test_a_hand_over_without_a_response_loses_the_leadership():
    client = begin("campaign")
    serve(client, 0.5, agree)
    client.send({"command": "hand_over", "to": "bob"})
    serve(client, 15, lambda request: CLOSE if request.target.endswith("hand-over") else agree(request))
    assert {"event": "lost"} in client.outputs
    assert requests(client, "release") and not requests(client, "renew")


def test_a_rate_limit_is_waited_out():
    client = begin("acquire")
    serve(client, 5, lambda _: {"status": 429, "json": {"code": "rate_limited", "retry_after_ms": 2000}})
    assert [request.node for request in client.requests] == [0, 0, 0]


def test_a_silent_stream_is_opened_again_elsewhere_and_pieces_make_one_event():
    client = begin("watch", prefix="")
    client.poll()
    [stream] = client.pending
    stream.receive_head(200, EVENTS)
    for byte in 'id: 5\r\nevent: left\r\ndata: {"seq":5,"name":"é\u2028"}\r\n\r\n'.encode():
        stream.receive_data(bytes([byte]))
        client.poll()
    serve(client, 20.5, lambda _: None)
    assert client.outputs == [{"event": "watched", "kind": "left", "seq": 5}]
    assert (client.requests[1].node, client.requests[1].fields()["query"]) == (1, {"since": "5"})


def stream_event(_):
    return {"status": 200, "headers": EVENTS, "text": 'id: 5\nevent: left\ndata: {"seq":5,"name":"a"}\n\n'}


def connected_watch():
    client = begin("watch", prefix="")
    serve(client, 0.05, stream_event)
    assert client.outputs
    return client


@pytest.mark.parametrize(("has_connected", "gives_up_after"), [(False, 10), (True, 60)])
def test_a_watch_that_has_connected_is_as_patient_as_an_endless_wait(has_connected, gives_up_after):
    client = connected_watch() if has_connected else begin("watch", prefix="")
    serve(client, gives_up_after - 1, lambda _: CLOSE)
    assert not client.call.done
    serve(client, 2, lambda _: CLOSE)
    assert client.outputs[-1] == {"event": "failed", "error": "unreachable"}


def test_a_watch_resumes_after_each_outage_and_ends_at_a_refusal():
    client = connected_watch()
    for _ in range(2):
        serve(client, 50, lambda _: CLOSE)
        client.outputs.clear()
        serve(client, 1, stream_event)
        assert client.outputs[-1]["event"] == "watched"
    serve(client, 1, lambda _: refuse("forbidden"))
    assert client.call.done


@pytest.mark.parametrize("outage", [None, CLOSE], ids=["silent", "down"])
def test_closing_a_watch_ends_its_retries_immediately(outage):
    client = VirtualClient()
    stream = EventStream(client.core, {"prefix": ""}, None)
    filling = client.core.spawn(stream.fill())
    serve(client, 5, lambda _: outage)
    stream.close()
    client.poll()
    assert (filling.done, filling.error, client.core.tasks) == (True, None, {})


@pytest.mark.parametrize("failing", ["/v1/elections", "/v1/locks"])
def test_both_reads_of_an_observer_are_as_patient_as_an_endless_wait(failing):
    def answer(request):
        election = {"name": "db", "leader": None, "candidates": [], "candidate_count": 0, "seq": 1}
        return CLOSE if request.target.startswith(failing) else {"status": 200, "json": election}

    client = VirtualClient()
    observing = client.core.spawn(queries.next_leader(client.core, "db", None))
    serve(client, 59, answer)
    assert not observing.done
    serve(client, 6, answer)
    assert isinstance(observing.error, Unreachable)


def test_ordinary_reads_give_up_after_one_timeout():
    client = VirtualClient()
    reads = [queries.leader(client.core, "db"), queries.get_after(client.core, "db", since=1, wait=0.1)]
    tasks = [client.core.spawn(read) for read in reads]
    serve(client, 11, lambda _: CLOSE)
    assert all(isinstance(task.error, Unreachable) for task in tasks)


def test_mutated_responses_raise_only_the_errors_of_the_protocol():
    random, target = Random(1), Target.of("lock", ["db"], {})
    answers = [step["answer"] for case in load_cases() for step in case["steps"] if "json" in step.get("answer", {})]
    for answer in answers * 100:
        document = dict(answer["json"])
        document[random.choice(list(document))] = random.choice([None, -1, 1.5, 10**400, "", "x", [], [1], {"a": 1}])
        exchange = Exchange(0, Request("/"))
        exchange.receive_head(answer["status"], {})
        exchange.receive_data(json.dumps(document).encode()[: random.choice([None, None, 30])])
        with suppress(Refused, Failure):
            assert exchange.result(lambda it: target.read_grant("$a", it)).fences["db"]


def test_mutated_events_raise_only_the_errors_of_the_protocol():
    random = Random(1)
    for _ in range(500):
        text = list('id: 5\nevent: left\ndata: {"seq":5,"name":"a"}\n\n')
        text[random.randrange(len(text))] = random.choice('\n\r:"{[x5\0é')
        client = begin("watch", prefix="")
        serve(client, 0.05, lambda _, text=text: {"status": 200, "headers": EVENTS, "text": "".join(text)})
        assert client.call.error is None

"""When the period of a `once` job begins, and the wait for a holder that has crashed."""

import asyncio
import json
import time

import pytest

import holdfast
from holdfast._core.target import Target
from holdfast._core.wire import Request
from holdfast._io.transport import Transport
from support import BINARY, HOUR, PATIENCE, SHORT, eventually
from virtual import VirtualClient, agree, refuse, serve


def busy(expires_in_ms=20_000, fence=7, **fields):
    answer = refuse("held")
    answer["json"] |= {"holder": {"owner": "bob", "fence": fence, "expires_in_ms": expires_in_ms}, **fields}
    return answer


def begin(**options):
    client = VirtualClient()
    client.send({"command": "acquire", "name": "db", "once_ms": 1000 * HOUR, **options})
    return client


def waits(client):
    return [json.loads(it.body)["wait_ms"] / 1000 for it in client.requests if it.target.endswith("acquire")]


@pytest.mark.parametrize(
    ("options", "answer", "wait"),
    [
        ({}, busy(), 22),
        ({"strict": True}, busy(), 22),
        ({"min_hold_ms": 0}, busy(), 22),
        ({"delay_ms": 5000}, busy(), 27),
        ({"delay_ms": 5000}, busy(holder=None, delay_ms=3000), 5),
        ({"delay_ms": 39_000}, busy(), None),
        ({"min_hold_ms": 1000}, busy(), None),
        ({"wait_ms": 0}, busy(), None),
        ({}, busy(fence=0), None),
    ],
)
def test_a_job_waits_once_for_the_holders_lease_and_delay(options, answer, wait):
    client = begin(**options)
    serve(client, 1, lambda _: answer)
    assert waits(client) == ([0, pytest.approx(wait, abs=0.1)] if wait else [0])
    assert client.outputs[0]["error"] == "busy"


@pytest.mark.parametrize("code", ["deadlock", "queue_full", "quota_full", "session_full"])
def test_a_refused_wait_is_a_busy_lock(code):
    client = begin()
    serve(client, 1, lambda _: busy() if len(client.requests) == 1 else refuse(code))
    assert client.outputs == [{"event": "failed", "error": "busy", "holder": "bob"}]


@pytest.mark.parametrize(("is_up", "error"), [(True, "busy"), (False, "unreachable")])
def test_a_wait_without_a_grant_is_a_skip_unless_the_cluster_is_down(is_up, error):
    def answer(request):
        if len(client.requests) == 1:
            return busy()
        return (request.target == "/readyz" and agree(request)) if is_up else {"close": True}

    client = begin()
    serve(client, 25, answer)
    assert client.outputs[0]["error"] == error


@pytest.mark.parametrize("is_async", [False, True])
def test_the_retry_of_a_crashed_job_runs(python, locks, name, is_async):
    async def async_job():
        return "ran"

    crashed = python(f"locks.once(name, every='1h', ttl={SHORT}, owner='host')(os._exit)(3)")
    assert crashed.wait() == 3
    once = locks.once(name, every="1h", owner="host")
    assert (asyncio.run(once(async_job)()) if is_async else once(lambda: "ran")()) == "ran"


def test_calls_that_must_not_wait_send_no_waiting_request(python, locks, endpoints, name):
    python("with locks.lock(name, once='1h'): print(); input()").line()
    with locks.watch(name) as events, holdfast.Client(endpoints) as other, other.lock(f"{name}/own", once="1h"):
        assert locks.singleton(name)(pytest.fail)() is None
        assert locks.once(name, every="1h", wait=0)(pytest.fail)() is None
        assert locks.lock(name, once="1h").acquire(blocking=False) is False
        assert locks.try_lock(name, once="1h") is None
        assert asyncio.run(locks.aio.try_lock(name, once="1h")) is None
        assert locks.once(f"{name}/own", every="1h")(pytest.fail)() is None
        code = "assert locks.once(name + '/outer', every='1h')(lambda: 'ran')() is None"
        assert python(code, under=[BINARY, "lock", f"{name}/outer", "--"]).wait() == 0
        assert [next(events).kind for _ in range(3)] == ["acquired", "acquired", "released"]


def test_the_fake_never_waits_for_a_crashed_holder(fake_locks):
    fake_locks.make_busy("job")
    with fake_locks.watch() as events:
        assert fake_locks.once("job", every="1h")(pytest.fail)() is None
        fake_locks.make_free("job")
        assert next(events).kind == "released"


def test_the_time_that_a_request_spends_in_the_client_counts(locks, name, monkeypatch):
    def slow_dispatch(transport):
        time.sleep(0.05)
        dispatch(transport)

    def note_headers(request, queued):
        sent.append(headers(request, queued))
        return sent[-1]

    sent, dispatch, headers = [], Transport.dispatch, Request.headers
    monkeypatch.setattr(Transport, "dispatch", slow_dispatch)
    monkeypatch.setattr(Request, "headers", note_headers)
    with locks.lock(name, once="1h"):
        assert int(sent[0]["holdfast-elapsed-ms"]) >= 50
    assert "holdfast-elapsed-ms" not in sent[-1]


@pytest.mark.parametrize(("strict", "minutes_left"), [(False, 34), (True, 60)])
@pytest.mark.parametrize("is_lost", [False, True])
def test_a_retry_belongs_to_the_period_of_the_first_call(fake_locks, strict, minutes_left, is_lost):
    lock = fake_locks.lock("job", once="1h", strict=strict)
    held = lock.acquire()
    fake_locks.advance("20m")
    fake_locks.lose("job") if is_lost else held.release()
    lock.acquire().release(done=True)
    with pytest.raises(holdfast.AlreadyDone) as done:
        lock.acquire()
    assert round(done.value.next_in / 60) == minutes_left
    fake_locks.advance(60 * minutes_left)
    lock.acquire().release()
    assert [it.done for it in fake_locks.history("job").endings] == [False, True, False]


@pytest.mark.parametrize(("first", "later"), [("2h", "20m"), ("1h", "55m")])
def test_a_call_with_another_interval_or_after_the_period_begins_its_own(fake_locks, first, later):
    fake_locks.lock("job", once=first).acquire().release()
    fake_locks.advance(later)
    fake_locks.lock("job", once="1h").acquire().release(done=True)
    with pytest.raises(holdfast.AlreadyDone) as done:
        fake_locks.lock("job", once="1h").acquire()
    assert round(done.value.next_in / 60) == 54


def test_a_take_over_does_not_dismiss_the_next_periods_standby(fake_locks, threads):
    def queue():
        length = fake_locks.get("job").queue_length
        waiting = threads.submit(fake_locks.lock("job", once="1h", wait=None).acquire)
        eventually(lambda: fake_locks.get("job").queue_length > length)
        return waiting

    first = fake_locks.lock("job", once="1h").acquire()
    second, third = queue(), queue()
    fake_locks.advance("20m")
    first.release()
    fake_locks.advance("40m")
    next_period = queue()
    second.result().release(done=True)
    assert isinstance(third.exception(PATIENCE), holdfast.AlreadyDone)
    next_period.result().release()


@pytest.mark.parametrize(("away", "is_skipped"), [(70, True), (80, False)])
def test_a_standby_that_returns_soon_after_a_slow_run_is_dismissed(fake_locks, monkeypatch, away, is_skipped):
    with fake_locks.lock("job", once="1h"):
        fake_locks.advance("2h")
    fake_locks.advance(away)
    acquire = Target.acquire
    monkeypatch.setattr(Target, "acquire", lambda it, token, wait, _: acquire(it, token, wait, 2 * HOUR))
    assert (fake_locks.once("job", every="1h")(lambda: "ran")() is None) == is_skipped

"""The wait for a holder that may have crashed, and the early renewals that show that a holder is alive."""

import asyncio
import signal
from itertools import pairwise

import pytest

import holdfast
from support import BINARY, HOUR, LEAP_DAY, PATIENCE, SHORT, eventually
from virtual import VirtualClient, agree, refuse, serve

RATE_LIMITED = {"status": 429, "json": {"code": "rate_limited", "retry_after_ms": 500}}
BUSY = {"event": "failed", "error": "busy", "holder": "bob"}
ACQUIRED = {"event": "acquired", "fence": 7, "slots": []}


def busy(expires_in_ms=20_000, fence=7, **fields):
    answer = refuse("held")
    answer["json"] |= {"holder": {"owner": "bob", "fence": fence, "expires_in_ms": expires_in_ms}, **fields}
    return answer


def state(leases, **fields):
    """The response to a read. `leases` has the `expires_in_ms` of each holder, by its fence."""
    common = {"owner": "bob", "ttl_ms": 30_000, "held_ms": 0, "mode": "exclusive"}
    holders = [{**common, "fence": fence, "expires_in_ms": left} for fence, left in leases.items()]
    lock = {"name": "db", "state": "held", "holders": holders, "queue": [], "queue_length": 0, "seq": 1}
    return {"status": 200, "json": lock | fields}


def grant(request, **fields):
    answer = agree(request)
    answer["json"] |= {"ttl_ms": 30_000, **fields}
    return answer


def begin(**options):
    client = VirtualClient()
    client.send({"command": "acquire", "name": "db", "once_ms": 1000 * HOUR, **options})
    return client


def waiting(rejection=None, **options):
    """A client whose first try has been rejected."""
    client = begin(**options)
    serve(client, 0.1, lambda _: len(client.requests) == 1 and (rejection or busy()))
    return client


def holding(**options):
    client = begin(**options)
    serve(client, 0.1, grant)
    return client


def request_times(client, seconds, answer):
    times = {}

    def note(request):
        times.setdefault(id(request), client.core.now)
        return answer(request)

    serve(client, seconds, note)
    return list(times.values())


@pytest.mark.parametrize(
    ("options", "rejection", "waits"),
    [
        ({}, busy(58_000), True),
        ({}, busy(58_001), False),
        ({"strict": True}, busy(), True),
        ({"min_hold_ms": 0}, busy(), True),
        ({"delay_ms": 38_000}, busy(), True),
        ({"delay_ms": 38_001}, busy(), False),
        ({"delay_ms": 60_000}, busy(holder=None, delay_ms=58_000), True),
        ({}, busy(delay_ms=58_001), False),
        ({"min_hold_ms": 1000}, busy(), False),
        ({"wait_ms": 0}, busy(), False),
        ({}, busy(fence=0), False),
    ],
)
def test_a_job_waits_only_if_the_holder_may_have_crashed_and_ends_soon(options, rejection, waits):
    client = waiting(rejection, **options)
    assert [it.method for it in client.requests] == (["POST", "GET"] if waits else ["POST"])
    assert [it["error"] for it in client.outputs] == ([] if waits else ["busy"])


@pytest.mark.parametrize(
    ("rejection", "reads", "outcome"),
    [
        (busy(), [state({7: 5}), state({7: 0}), state({7: 5}), state({7: 6})], BUSY),
        (busy(), [state({7: 0}), state({7: 5}), state({})], ACQUIRED),
        (busy(), [state({7: 5, 8: 5}), state({7: 6, 8: 5}), state({7: 6, 8: 6})], BUSY),
        (busy(), [state({7: 5, 8: 5}), state({7: 6, 8: 5}), state({8: 6})], ACQUIRED),
        (busy(), [state({7: 5, 8: 58_001}), state({7: 6, 9: 5})], BUSY),
        (busy(), [state({8: 5}), state({8: 6})], ACQUIRED),
        (busy(holder=None), [state({})], ACQUIRED),
        (busy(delay_ms=50), [state({7: 5}, delay_ms=50), state({7: 6}, delay_ms=1), state({7: 6})], ACQUIRED),
    ],
)
def test_a_job_reads_until_each_holder_has_renewed_or_is_gone(rejection, reads, outcome):
    client, unread = waiting(rejection), list(reads)
    serve(client, 2, lambda request: unread.pop(0) if request.method == "GET" else grant(request))
    assert (client.outputs, unread) == ([outcome], [])


def test_a_job_reads_less_and_less_often_and_has_no_deadline():
    client = waiting()
    times = request_times(client, 90, lambda _: state({7: 20_000}))
    for earlier, later in pairwise(times):
        assert later - earlier == pytest.approx(min(max(earlier / 4, 0.1), 2), abs=0.03)
    assert times[-1] > 88
    assert not client.outputs


def test_a_rate_limit_may_last_longer_than_the_timeout():
    client = waiting()
    times = request_times(client, 30, lambda _: RATE_LIMITED)
    assert min(later - earlier for earlier, later in pairwise(times)) >= 0.5
    serve(client, 3, lambda request: state({}) if request.method == "GET" else grant(request))
    assert client.outputs == [ACQUIRED]


@pytest.mark.parametrize("answer", [{"close": True}, None])
def test_an_outage_is_an_error_that_leaves_nothing_to_release(answer):
    client = waiting()
    acquiring = client.core.spawn(client.hold.acquire())
    serve(client, 3, lambda _: RATE_LIMITED)
    serve(client, 13, lambda _: answer)
    assert isinstance(acquiring.error, holdfast.Unreachable)
    assert not acquiring.error.may_have_happened
    client.send({"command": "cancel"})
    serve(client, 1, agree)
    assert {it.method for it in client.requests[1:]} == {"GET"}


def test_a_denied_read_is_an_error():
    client = waiting()
    serve(client, 1, lambda _: refuse("forbidden"))
    assert client.outputs == [{"event": "failed", "error": "refused", "code": "forbidden"}]


@pytest.mark.parametrize("answer", [state({7: 20_000}), RATE_LIMITED, None])
def test_a_cancelled_wait_sends_nothing_more(answer):
    client = waiting()
    serve(client, 0.3, lambda _: answer)
    sent = len(client.requests)
    client.send({"command": "cancel"})
    serve(client, 5, agree)
    assert len(client.requests) == sent
    assert not client.core.tasks


def test_a_holder_renews_after_a_quarter_of_its_time_up_to_the_usual_interval():
    times = request_times(holding(), 80, grant)
    for earlier, later in pairwise([0, *times]):
        assert later - earlier == pytest.approx(min(max(earlier / 4, 0.25), 10), abs=0.05)
    assert times[-1] > 70


@pytest.mark.parametrize("options", [{"wait_ms": 1000}, {"min_hold_ms": 1000}, {"delay_ms": 28_001}])
def test_a_holder_that_no_call_waits_for_renews_as_usual(options):
    assert request_times(holding(**options), 11, grant) == [pytest.approx(10, abs=0.05)]


@pytest.mark.parametrize("answer", [{"close": True}, None, refuse("forbidden"), RATE_LIMITED])
def test_early_renewals_that_fail_or_hang_do_not_cost_the_lock(answer):
    client = holding()
    serve(client, 25, lambda _: answer)
    serve(client, 15, grant)
    assert client.outputs == [ACQUIRED]


def test_a_rejected_early_renewal_is_not_retried_before_the_next_is_due():
    rejected = request_times(holding(), 9, lambda _: refuse("forbidden"))
    assert rejected == request_times(holding(), 9, grant)


def test_an_early_renewal_reports_a_proven_loss():
    client = holding()
    serve(client, 0.3, lambda _: refuse("lease_forced"))
    assert client.hold.loss(client.core.now) == "forced"


def test_an_early_renewal_that_the_release_overtakes_is_no_loss():
    client = holding()
    assert request_times(client, 0.3, lambda _: None)
    client.send({"command": "release", "done": True})
    serve(client, 0.1, lambda request: request.target.endswith("renew") and refuse("lease_released"))
    serve(client, 1, agree)
    assert client.outputs == [ACQUIRED, {"event": "released"}]


def test_a_slow_early_renewal_does_not_shorten_the_maximum_hold():
    client = begin(max_hold_ms=10_000)
    serve(client, 0.1, lambda request: grant(request, max_left_ms=10_000))
    serve(client, 6, lambda _: None)
    serve(client, 3, lambda request: request is client.requests[1] and grant(request, max_left_ms=4000))
    assert client.outputs == [ACQUIRED]


def test_a_hold_without_its_event_loop_is_not_renewed_early_and_not_dropped_early():
    client = holding()
    client.hold.is_orphaned = lambda: True
    assert not request_times(client, 9.8, grant)
    assert client.outputs == [ACQUIRED]
    serve(client, 0.3, grant)
    assert client.hold.loss(client.core.now) == "dropped"


@pytest.mark.parametrize(
    ("lock", "options"),
    [
        ("locks.lock(name, once='1h', ttl=58)", {}),
        (f"locks.session(ttl={SHORT}).acquire().lock(name, once='1h')", {}),
        ("locks.lock(name, permits=(1, 1), once='1h', ttl=58)", {"permits": (1, 1)}),
    ],
)
def test_a_job_is_skipped_beside_a_live_holder_without_joining_the_queue(python, locks, name, lock, options):
    async def async_job():
        pytest.fail("the job ran twice")

    holder = python(f"with {lock}: print(); input()")
    holder.line()
    with locks.watch(name) as events:
        once = locks.once(name, every="1h", **options)
        assert once(pytest.fail)() is None
        assert asyncio.run(once(async_job)()) is None
        assert locks.get(name).holders[0].held_ms < 58_000 / 3
        holder.proceed()
        assert next(events).kind == "released"


@pytest.mark.parametrize(
    ("lock", "options"),
    [
        (f"locks.lock(name, once='1h', ttl={SHORT}, delay=0.5)", {"token": "the-callers-own-token"}),
        (f"locks.session(ttl={SHORT}).acquire().lock(name, once='1h')", {}),
    ],
)
def test_a_job_takes_over_from_a_holder_that_was_killed_after_a_renewal(python, locks, name, lock, options):
    holder = python(f"with {lock}: print(); input()")
    holder.line()
    eventually(lambda: any(it.held_ms + it.expires_in_ms > it.ttl_ms for it in locks.get(name).holders))
    holder.kill()
    holder.wait()
    assert locks.once(name, every="1h", **options)(lambda: "ran")() == "ran"


@pytest.fixture
def crashed(python):
    """A holder that has crashed, with a lease that outlasts the test."""
    assert python("locks.once(name, every='1h', ttl=58)(os._exit)(3)").wait() == 3


@pytest.mark.usefixtures("crashed")
@pytest.mark.parametrize(("ends", "error"), [("client", holdfast.ClientClosed), ("session", holdfast.LockLost)])
def test_the_wait_ends_with_its_client_or_session(endpoints, name, threads, ends, error):
    seen = []
    with holdfast.Client(endpoints, timeout=PATIENCE) as client:
        session = client.session(ttl=HOUR).acquire()
        call = threads.submit(session.lock(name, once="1h", on_wait=seen.append).acquire)
        eventually(lambda: seen)
        client.close() if ends == "client" else session.release()
        assert isinstance(call.exception(PATIENCE / 2), error)


@pytest.mark.usefixtures("crashed")
@pytest.mark.parametrize("call", ["job(print)()", "asyncio.run(job(asyncio.sleep)(0))"])
def test_an_interrupt_ends_the_wait(python, call):
    waiter = python(f"""
        import asyncio, signal
        signal.signal(signal.SIGINT, signal.default_int_handler)
        job = locks.once(name, every='1h', on_wait=print)
        {call}
    """)
    waiter.line()
    waiter.send_signal(signal.SIGINT)
    assert waiter.wait(PATIENCE / 2) == -signal.SIGINT


@pytest.mark.parametrize(("is_async", "every"), [(False, "1h"), (True, "1h"), (False, LEAP_DAY)])
def test_the_retry_of_a_crashed_job_runs(python, locks, name, is_async, every):
    async def async_job():
        return "ran"

    crashed = python(f"locks.once(name, every={every!r}, ttl={SHORT}, owner='host')(os._exit)(3)")
    assert crashed.wait() == 3
    once = locks.once(name, every=every, owner="host")
    assert (asyncio.run(once(async_job)()) if is_async else once(lambda: "ran")()) == "ran"


@pytest.mark.usefixtures("crashed")
def test_calls_that_must_not_wait_skip_even_a_crashed_holder(python, locks, endpoints, name):
    # A maximum hold within the TTL hides the renewals, so a call that waited would run its job.
    with holdfast.Client(endpoints) as other, other.lock(f"{name}/own", once="1h", ttl=58, max_hold=58):
        assert locks.singleton(name)(pytest.fail)() is None
        assert locks.once(name, every="1h", wait=0)(pytest.fail)() is None
        assert locks.lock(name, once="1h").acquire(blocking=False) is False
        assert locks.try_lock(name, once="1h") is None
        assert asyncio.run(locks.aio.try_lock(name, once="1h")) is None
        assert locks.once(f"{name}/own", every="1h")(pytest.fail)() is None
        code = "assert locks.once(name + '/outer', every='1h')(lambda: 'ran')() is None"
        assert python(code, under=[BINARY, "lock", "--ttl=50s", "--max-hold=50s", f"{name}/outer", "--"]).wait() == 0


def test_the_fake_never_waits_for_a_crashed_holder(fake_locks):
    fake_locks.make_busy("job")
    with fake_locks.watch() as events:
        assert fake_locks.once("job", every="1h")(pytest.fail)() is None
        fake_locks.make_free("job")
        assert next(events).kind == "released"

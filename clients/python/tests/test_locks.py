"""The sync client against a real cluster, and in memory."""

import gc
import secrets
import sys
import threading
from contextlib import ExitStack

import pytest

import holdfast
from holdfast._api.guard import Guard
from support import HOUR, PATIENCE, SHORT, ending, eventually, is_free


@pytest.fixture
def locks(contract_locks):
    return contract_locks


def test_a_busy_lock_names_its_holder(locks, name):
    with locks.lock(name, ttl=HOUR, owner="alice", metadata={"a": 1}) as held:
        with pytest.raises(holdfast.LockBusy, match="held by 'alice'") as busy, locks.lock(name):
            pass
        with pytest.raises(holdfast.WaitTimeout, match="held by 'alice'"), locks.lock(name, wait=0.1):
            pass
        assert (busy.value.name, busy.value.holder.fence) == (name, held.fence)
        assert locks.try_lock(name) is None
        assert "alice" in locks.why(name)
        assert locks.list_locks(name).locks[0].holders[0].metadata == {"a": 1}
        assert held.token not in repr(held)
    with pytest.raises(holdfast.LockLost, match="released"):
        held.check()
    with locks.try_lock(name) as again:
        assert again.fence > held.fence
    assert not held.lost.is_set()


def test_unusual_names_are_different_locks(locks):
    with ExitStack() as stack:
        for name in [".", "..", "-", "a/b", "a%2Fb", "%2F", "/", "\u00e9", "e\u0301", "a b+c?#"]:
            held = stack.enter_context(locks.lock(name, ttl=HOUR))
            assert locks.get(name).holders[0].fence == held.fence


def test_threads_that_share_a_lock_object_exclude_each_other(locks, name, threads):
    lock, fences = locks.lock(name, wait=None), []

    def work(_):
        with lock as held:
            fences.append(held.fence)
            assert locks.check_fence(name, held.fence)
            assert fences[-1] == held.fence

    list(threads.map(work, range(24)))
    assert fences == sorted(set(fences))


def test_threads_are_parties_of_their_own_in_the_deadlock_search(locks, name, threads):
    def cross():
        with locks.lock(f"{name}/b"), locks.lock(f"{name}/a", wait=None):
            pass

    with locks.lock(f"{name}/a"):
        crossing = threads.submit(cross)
        eventually(lambda: locks.get(f"{name}/a").queue)
        assert threads.submit(locks.try_lock, f"{name}/b", wait=0.1).result() is None
        with pytest.raises(holdfast.Deadlock) as deadlock:
            locks.lock(f"{name}/b", wait=PATIENCE).acquire()
    crossing.result()
    assert deadlock.value.cycle == [f"{name}/b", f"{name}/a"]


@pytest.mark.parametrize("kinds", [("elect", "elect"), ("elect", "lock"), ("lock", "elect")], ids="-".join)
def test_a_campaign_is_neither_checked_nor_followed_in_the_deadlock_search(locks, name, threads, kinds):
    first, second = (getattr(locks, kind) for kind in kinds)
    with locks.elect(f"{name}/a", owner="alice"), locks.elect(f"{name}/b", owner="bob"):
        standby = threads.submit(first(f"{name}/a", owner="bob", wait=None).acquire)
        eventually(lambda: locks.get(f"{name}/a").queue)
        with pytest.raises(holdfast.WaitTimeout):
            second(f"{name}/b", owner="alice", wait=0.1).acquire()
    standby.result().release()


def test_on_wait_runs_in_the_callers_thread_and_may_use_the_client(locks, name):
    first, seen = locks.lock(name, ttl=HOUR).acquire(), []

    def on_wait(holder):
        seen.append((holder.fence, threading.current_thread()))
        first.release()

    with locks.lock(name, wait=None, on_wait=on_wait):
        assert seen == [(first.fence, threading.current_thread())]


def test_an_operator_ends_a_wait(locks, name, threads):
    with locks.lock(name):
        waiting = threads.submit(locks.lock(name, wait=None, owner="bob").acquire)
        eventually(lambda: locks.get(name).queue)
        locks.force_leave(name, "bob", reason="test")
        assert waiting.exception().reason == "forced"


def test_readers_share_a_lock(locks, name):
    with locks.lock(name, shared=True), locks.lock(name, shared=True):
        assert locks.try_lock(name) is None


def test_permits_are_counted_under_the_limit_in_force(locks, name):
    with locks.lock(name, permits=(2, 3)):
        assert locks.try_lock(name, permits=(2, 3)) is None
        locks.set_limit(name, 4)
        with pytest.raises(holdfast.Refused, match="limit_conflict"):
            locks.try_lock(name, permits=(2, 3))
        with locks.lock(name, permits=(2, 3), any_limit=True):
            assert locks.get(name).permits_out == 4


def test_permits_have_the_lowest_free_slots(locks, name, clock):
    eventually(lambda: locks.cluster().get("cluster_version", 3) >= 3)
    with locks.watch_lock(name) as events:
        first = locks.lock(name, permits=(2, 4), ttl=HOUR).acquire()
        with locks.lock_many({f"{name}/plain": "exclusive", name: (1, 4)}, ttl=HOUR) as second:
            assert (first.slots, second.slots, second.slots_of(name)) == ([0, 1], [], [2])
            assert [it.slots for it in locks.get(name).holders] == [next(events).slots, next(events).slots]
            first.release()
            clock.jump(HOUR / 2)
            eventually(lambda: second.time_left > HOUR / 2)
            with locks.lock(name, permits=(3, 4)) as third:
                assert (second.slots_of(name), third.slots) == ([2], [0, 1, 3])


def test_a_minimum_hold_outlasts_the_release_and_a_maximum_hold_ends_the_work(locks, name):
    locks.lock(name, min_hold=HOUR).acquire().release()
    assert locks.get(name).holders[0].releasing
    assert locks.try_lock(name) is None
    with pytest.raises(holdfast.LockLost, match="max_hold"), locks.lock(f"{name}/2", max_hold=SHORT) as held:
        assert locks.lock(f"{name}/2", wait=None).acquire().release() is None
    assert held.lost.is_set()


def test_listings_have_pages(locks, name):
    with locks.lock_many([name + suffix for suffix in "abc"]):
        first = locks.list_locks(name, limit=2)
        rest = locks.list_locks(name, after=first.next)
    assert ([it.name[-1] for it in first.locks + rest.locks], rest.next) == (["a", "b", "c"], None)


@pytest.mark.parametrize("option", [{"token": "short"}, {"metadata": {"a": "x" * 1024}}])
def test_the_service_refuses_a_short_token_and_large_metadata(locks, name, option):
    with pytest.raises(holdfast.Refused, match="invalid_argument"):
        locks.lock(name, **option).acquire()


def test_a_loss_is_logged_although_nobody_checks(locks, name, clock, caplog):
    held = locks.lock(name, ttl=HOUR).acquire()
    locks.force_release(name, held.fence, reason="test")
    clock.jump(HOUR / 3)
    eventually(lambda: f"{name!r} is not held: an operator revoked it" in caplog.text)
    assert held.token not in caplog.text


def test_many_locks_are_taken_all_or_none(locks, name):
    a, b, c = (name + suffix for suffix in "abc")
    with locks.lock_many({b: "exclusive", a: "shared"}) as held, locks.lock(a, shared=True):
        assert all(locks.check_fence(it, held.fences[it]) for it in (a, b))
        with pytest.raises(holdfast.LockBusy) as busy:
            locks.lock_many([c, b]).acquire()
        assert busy.value.name == b
    assert all(is_free(locks, it) for it in (a, b, c))


def test_the_end_of_a_session_frees_its_locks(locks, name):
    with locks.session(ttl=HOUR) as session:
        held = session.lock(name).acquire()
        with locks.elect(f"{name}/lead", session=session):
            assert locks.get_session(session.id).holds == [name, f"{name}/lead"]
        assert session.id in [it.id for it in locks.list_sessions().sessions]
    assert held.loss_reason == "session"
    assert is_free(locks, name)
    with pytest.raises(holdfast.LockLost):
        session.lock(name).acquire()


def test_a_session_reports_a_hold_that_was_forced(locks, name, clock):
    with locks.session(ttl=HOUR) as session, session.lock(f"{name}/other"):
        held = session.lock(name).acquire()
        locks.force_release(name, held.fence, reason="test")
        clock.jump(HOUR / 3)
        assert held.lost.wait(PATIENCE)
        assert held.loss_reason == "forced"


def test_an_observer_follows_a_proclamation_and_a_hand_over(locks, name, threads):
    leaders = locks.observe(name)
    assert next(leaders) is None
    with locks.elect(name, "starting") as lead:
        assert next(leaders).value == "starting"
        change = threads.submit(next, leaders)
        successor = threads.submit(locks.elect(name, owner="bob").acquire)
        eventually(lambda: locks.get_election(name).candidates)
        lead.proclaim(None)
        assert change.result().value is None
        with pytest.raises(holdfast.Refused, match="no_such_candidate"):
            lead.hand_over("nobody")
        lead.hand_over("bob")
    with successor.result():
        assert next(leaders).owner == "bob"


def test_a_watch_begins_when_it_is_made_and_ends_when_it_is_closed(locks, name, threads):
    with locks.watch(name) as events:
        with locks.lock(name) as held:
            pass
        acquired, released = next(events), next(events)
        rest = threads.submit(list, events)
    assert (acquired.kind, acquired.fence, released.kind) == ("acquired", held.fence, "released")
    assert rest.result() == []
    assert next(locks.watch(name, since=acquired.seq)) == released


def test_an_attempt_is_looked_up_and_released_by_its_token(locks, name):
    token = secrets.token_hex(16)
    assert locks.look_up(name, token).state == "unknown"
    with locks.lock(name, ttl=HOUR, token=token) as held:
        assert locks.look_up(name, token).fence == held.fence
        locks.release(name, token)
        assert locks.look_up(name, token).ending == "released"


def test_a_loss_that_the_body_did_not_notice_is_raised_at_its_end(locks, name):
    with pytest.raises(holdfast.LockLost, match="operator"), locks.lock(name, delay=300) as held:
        locks.force_release(name, held.fence, reason="test")
    with pytest.raises(holdfast.LockBusy, match="delay"):
        locks.lock(name).acquire()
    assert locks.get(name).delay_ms > 0


def test_the_first_check_after_a_suspension_fails(locks, name, clock):
    held = locks.lock(name, ttl=HOUR).acquire()
    clock.jump(HOUR)
    with pytest.raises(holdfast.LockLost, match="deadline"):
        held.check()
    assert (held.time_left, held.lost.is_set()) == (0, True)


def test_a_loss_does_not_hide_the_bodys_error(locks, name, clock, caplog):
    with pytest.raises(KeyError), locks.lock(name, ttl=HOUR):
        clock.jump(HOUR)
        raise KeyError
    assert "is not held" in caplog.text
    assert ending(locks, name) == "released"


def test_ctrl_c_between_the_grant_and_the_body_releases(locks, name, monkeypatch):
    def interrupt(guard):
        assert locks.check_fence(name, guard.fence)
        raise KeyboardInterrupt

    monkeypatch.setattr(Guard, "check", interrupt)
    with pytest.raises(KeyboardInterrupt), locks.lock(name, ttl=HOUR):
        pytest.fail("the body ran")
    assert ending(locks, name) == "released"


def test_closing_a_client_ends_its_holds_and_waits(endpoints, real_locks, name, threads):
    locks = real_locks
    with locks.lock(f"{name}/busy"), holdfast.Client(endpoints) as client:
        held = client.lock(name, ttl=HOUR).acquire()
        waiting = threads.submit(client.lock(f"{name}/busy", wait=None).acquire)
        eventually(lambda: locks.get(f"{name}/busy").queue)
    assert isinstance(waiting.exception(), holdfast.ClientClosed)
    assert ending(locks, name) == "released"
    with pytest.raises(holdfast.LockLost, match="closed"):
        held.release()
    with pytest.raises(holdfast.ClientClosed):
        client.get(name)


@pytest.mark.parametrize("has_session", [False, True])
@pytest.mark.parametrize("status", [0, 1])
def test_a_job_that_closes_its_client_counts_if_it_succeeds(endpoints, real_locks, name, has_session, status):
    client = holdfast.Client(endpoints)

    @client.once(name, every=HOUR, session=client.session().acquire() if has_session else None)
    def job():
        client.close(timeout=HOUR)
        raise SystemExit(status)

    with pytest.raises(SystemExit):
        job()
    assert real_locks.once(name, every=HOUR, wait=PATIENCE)(lambda: "again")() == ("again" if status else None)


def test_the_thread_of_a_collected_client_ends_after_its_last_guard(endpoints, name):
    before = set(threading.enumerate())
    with holdfast.Client(endpoints).lock(name):
        gc.collect()
        [thread] = set(threading.enumerate()) - before
    gc.collect()
    thread.join(PATIENCE)
    assert not thread.is_alive()


def test_once_repeats_a_failed_run_and_skips_after_a_completed_one(locks, name):
    @locks.once(name, every="24h")
    def job(status):
        assert locks.check_fence(name, holdfast.current().fence)
        assert job(status) is None
        sys.exit(status)

    for status in (1, 0):
        with pytest.raises(SystemExit):
            job(status)
    assert job(0) is None
    with pytest.raises(holdfast.AlreadyDone) as done:
        locks.lock(name, once="24h").acquire()
    assert 21 * HOUR < done.value.next_in <= 21.6 * HOUR


def test_a_period_begins_with_its_first_call_although_that_attempt_fails(locks, name):
    eventually(lambda: locks.cluster().get("cluster_version", 9) >= 9)
    lock = locks.lock(name, once=HOUR)
    failing = lock.acquire()
    eventually(lambda: locks.get(name).holders[0].held_ms > 1000)
    failing.release()
    lock.acquire().release(done=True)
    with pytest.raises(holdfast.AlreadyDone) as done:
        lock.acquire()
    assert done.value.next_in < 0.9 * HOUR - 0.9
    eventually(lambda: [it.done for it in locks.history(name).endings] == [True, False])


def test_a_slow_run_dismisses_the_waiters_of_its_period(locks, name, threads):
    early_token = secrets.token_hex(16)
    early = locks.lock(name, once=HOUR, wait=None, token=early_token)
    with locks.lock(name):
        running = threads.submit(locks.lock(name, once=0.001, strict=True, wait=None, owner="slow").acquire)
        eventually(lambda: locks.get(name).queue_length == 1)
        dismissed = threads.submit(early.acquire)
        eventually(lambda: locks.get(name).queue_length == 2)
    run = running.result()
    eventually(lambda: locks.get(name).holders[0].held_ms > 1)
    late = threads.submit(locks.lock(name, once=HOUR, wait=None).acquire)
    eventually(lambda: locks.get(name).queue_length == 2)
    run.release(done=True)

    with pytest.raises(holdfast.AlreadyDone, match="the next run is already due") as repeated:
        early.acquire()
    for done in (dismissed.exception(), repeated.value):
        assert (done.owner, done.fence, done.next_in) == ("slow", run.fence, 0)
    late.result().release()
    assert locks.look_up(name, early_token).ending == "already_done"
    with pytest.raises(holdfast.Refused, match="not_holder"):
        locks.release(name, early_token)
    locks.lock(name, token=early_token).acquire().release()


def test_a_decorator_skips_only_for_its_own_lock(locks, name):
    inner = locks.locked(lambda account: f"{name}/{account}")(lambda account: account)
    outer = locks.singleton(name)(inner)
    with locks.lock(f"{name}/7"):
        assert outer(account=8) == 8
        with pytest.raises(holdfast.LockBusy):
            outer(7)

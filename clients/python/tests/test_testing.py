"""What a test can do with `holdfast.testing`. The contract tests show that it behaves as a cluster does."""

import asyncio
import socket

import pytest

import holdfast
from holdfast.testing import FakeClient
from support import PATIENCE, eventually, in_loop

locks = holdfast.Client()
LOCK = locks.lock("lock")


@pytest.fixture(autouse=True)
def _no_network(monkeypatch):
    monkeypatch.setattr(socket.socket, "connect", lambda *_: pytest.fail("the client has used the network"))


@locks.once("report", every="24h")
def report(step=lambda: None):
    step()
    holdfast.current().check()
    return "done"


def test_jobs_and_lock_objects_from_import_time_use_the_fake(fake_locks):
    fake_locks.make_busy("report")
    fake_locks.make_busy("lock", owner="bob")
    assert report() is None
    with pytest.raises(holdfast.LockBusy, match="bob"):
        LOCK.acquire()
    fake_locks.make_free("report")
    assert report() == "done"


def test_a_lost_job_fails_its_next_check_and_runs_again(fake_locks):
    with pytest.raises(holdfast.LockLost, match="operator"):
        report(lambda: fake_locks.lose("report"))
    assert report() == "done"


@in_loop
async def test_a_loss_cancels_an_async_block(fake_locks):
    with pytest.raises(holdfast.LockLost):
        async with locks.aio.session() as session, session.lock("db"):
            fake_locks.lose("db")
            await asyncio.sleep(PATIENCE)


def test_a_waiter_gets_the_lock_when_it_is_made_free(fake_locks, threads):
    fake_locks.make_busy("gpus")
    waiting = threads.submit(locks.lock("gpus", permits=(1, 2), wait=None).acquire)
    eventually(lambda: locks.get("gpus").queue)
    fake_locks.make_free("gpus")
    with waiting.result() as held:
        assert held.slots == [0]


def test_advance_ends_a_period_and_no_lease(fake_locks):
    with LOCK as held:
        assert (report(), report()) == ("done", None)
        fake_locks.advance("24h")
        assert report() == "done"
        assert locks.check_fence("lock", held.fence)


def test_advance_makes_a_run_slow(fake_locks, threads):
    early = locks.lock("report", once="24h", wait=None, token="0123456789abcdef")
    with locks.lock("report", once="24h"):
        dismissed = threads.submit(early.acquire)
        eventually(lambda: locks.get("report").queue_length == 1)
        fake_locks.advance("24h")
        late = threads.submit(locks.lock("report", once="24h", wait=None).acquire)
        eventually(lambda: locks.get("report").queue_length == 2)
    assert dismissed.exception(PATIENCE).next_in == 0
    late.result().release()
    fake_locks.advance(75)
    early.acquire().release()


def test_an_outage_raises_at_once(fake_locks):
    with fake_locks.unreachable(), pytest.raises(holdfast.Unreachable):
        report()
    assert report() == "done"


def test_a_step_that_would_do_nothing_is_an_error(fake_locks):
    for step in (fake_locks.lose, fake_locks.make_free):
        with pytest.raises(ValueError, match="'misspelt'"):
            step("misspelt")
    with LOCK, pytest.raises(ValueError, match="already held"):
        fake_locks.make_busy("lock")


def test_code_that_closes_its_own_client_leaves_the_fake_open(fake_locks):
    with holdfast.Client() as own, own.lock("db"):
        assert fake_locks.get("db").holders
    assert report() == "done"


def test_fakes_share_nothing_and_installing_one_is_undone(fake_locks):
    with FakeClient() as other:
        other.make_busy("report")
        with other.installed():
            assert report() is None
    assert report() == "done"

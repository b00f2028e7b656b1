"""A client outlives a shortage of memory or threads, and a logger that fails."""

import asyncio
import gc
import logging
import socket
import threading
import weakref
from contextlib import suppress

import pytest

import holdfast
from holdfast._api import abandoned
from holdfast._core.calls import Core
from holdfast._core.hold import Hold
from holdfast._core.lease import Lease
from holdfast._core.tasks import Task
from holdfast._io import credentials, runtime
from holdfast._io import threads as background
from holdfast._io.log import BackgroundLog
from holdfast._io.transport import Transport
from support import HOUR, PATIENCE, SHORT, ending, eventually, has_outlived_its_ttl, in_loop, is_free


@pytest.fixture
def fail(monkeypatch):
    """Makes the next calls of a function raise. Returns the errors that have not been raised yet."""

    def fail(owner, function, *errors):
        original, left = getattr(owner, function), list(errors or [MemoryError()])

        def failing(*args, **kwargs):
            if left:
                raise left.pop()
            return original(*args, **kwargs)

        monkeypatch.setattr(owner, function, failing)
        return left

    return fail


@pytest.fixture
def others(endpoints):
    with holdfast.Client(endpoints, timeout=PATIENCE) as client:
        yield client


def break_engine(locks):
    engine = locks._source().engine()

    def run_out_of_memory():
        raise MemoryError

    engine.post(run_out_of_memory)
    return engine


def test_holders_learn_why_the_engine_failed_and_their_locks_are_not_released(locks, others, name, caplog):
    held, session = locks.lock(name, ttl=HOUR).acquire(), locks.session(ttl=HOUR).acquire()
    member = session.lock(f"{name}/member").acquire()
    break_engine(locks)
    for guard in (held, member, session):
        assert guard.lost.wait(PATIENCE)
        with pytest.raises(holdfast.LockLost, match=r"background thread failed \(MemoryError\)") as lost:
            guard.release()
        assert lost.value.reason == "closed"
    with locks.lock(f"{name}/later"):
        eventually(lambda: "MemoryError" in caplog.text)
    locks.close()
    assert others.check_fence(name, held.fence)
    assert others.check_fence(member.name, member.fence)


@in_loop
async def test_a_failed_engine_ends_async_blocks_and_waits(locks, others, name):
    with others.lock(f"{name}/busy", owner="other"):
        waiting = asyncio.create_task(locks.aio.lock(f"{name}/busy", wait=None).acquire())
        await asyncio.to_thread(eventually, lambda: others.get(f"{name}/busy").queue_length)
        with pytest.raises(holdfast.LockLost, match="MemoryError"):
            async with locks.aio.lock(name, ttl=HOUR):
                break_engine(locks)
                await asyncio.Event().wait()
        with pytest.raises(holdfast.ClientClosed, match="MemoryError"):
            await waiting
    assert (await locks.aio.get(name)).holders


@in_loop
async def test_a_call_ends_even_if_the_engine_fails_while_it_reports_the_result(locks, name, fail):
    fail(Task, "fire")
    with pytest.raises(holdfast.ClientClosed, match="MemoryError"):
        await asyncio.wait_for(locks.aio.get(name), PATIENCE)


def test_holders_are_told_once_memory_is_available_again(locks, name, fail):
    held = locks.lock(name, ttl=HOUR).acquire()
    lost = held.lost
    errors = fail(Lease, "end")
    break_engine(locks)
    assert lost.wait(PATIENCE)
    assert not errors


def test_threads_that_call_after_a_failure_share_one_new_engine(locks, name, threads, monkeypatch):
    held, together = locks.lock(name).acquire(), threading.Barrier(4)
    old = weakref.ref(break_engine(locks))
    assert held.lost.wait(PATIENCE)
    engine = runtime.Engine
    monkeypatch.setattr(runtime, "Engine", lambda *args: (together.wait(PATIENCE), engine(*args))[1])
    guards = list(threads.map(lambda number: locks.lock(f"{name}/{number}", ttl=HOUR).acquire(), range(4)))
    assert len({guard._engine for guard in guards}) == 1
    for guard in guards:
        guard.release()
    del held
    eventually(lambda: (gc.collect(), old() is None)[1])


@pytest.mark.parametrize("close", [holdfast.Client.close, lambda it: asyncio.run(it.aio.aclose())], ids=["sync", "aio"])
def test_a_client_closes_quietly_after_a_failure_and_stays_closed(locks, name, close):
    held = locks.lock(name).acquire()
    break_engine(locks)
    assert held.lost.wait(PATIENCE)
    close(locks)
    with pytest.raises(holdfast.ClientClosed, match="the client is closed"):
        locks.get(name)


def test_an_engine_that_starts_during_close_is_stopped(locks, name, monkeypatch):
    engine, started = runtime.Engine, []

    def start_while_closing(*args):
        locks.close()
        started.append(engine(*args))
        return started[0]

    monkeypatch.setattr(runtime, "Engine", start_while_closing)
    with pytest.raises(holdfast.ClientClosed):
        locks.get(name)
    eventually(lambda: started[0]._has_stopped)


def test_parent_and_child_both_recover_after_a_fork(python):
    code = f"""
        held = locks.lock(name, ttl={HOUR}).acquire()
        locks._source().engine().post(lambda: bytes(2**60))
        assert held.lost.wait({PATIENCE})
        child = os.fork()
        with locks.lock(f"{{name}}/{{child}}"):
            assert locks.check_fence(name, held.fence)
        assert not child or os.waitpid(child, 0)[1] == 0
    """
    assert python(code).wait() == 0


def test_a_renewal_that_runs_out_of_memory_is_retried(locks, name, fail):
    with locks.lock(name, ttl=SHORT) as held:
        errors = fail(Hold, "_renew")
        eventually(lambda: held.check() or has_outlived_its_ttl(locks, name))
        assert not errors


def test_a_release_in_a_session_that_runs_out_of_memory_is_retried(locks, name, fail):
    with locks.session(ttl=HOUR) as session:
        with pytest.raises(MemoryError), session.lock(name):
            errors = fail(Core, "call", MemoryError(), MemoryError())
        eventually(lambda: not errors)
        assert ending(locks, name) == "released"


def test_a_failure_to_watch_the_deadline_is_reported_with_its_cause(locks, name, fail, monkeypatch):
    watch = Hold._watch_deadline
    monkeypatch.setattr(Hold, "_watch_deadline", lambda hold: (fail(hold, "_session_end"), watch(hold))[1])
    with pytest.raises(holdfast.LockLost, match="MemoryError"):
        locks.lock(name).acquire()


def test_a_failed_deadline_watch_releases_a_run_in_a_session_without_completing_it(locks, name, fail):
    with locks.session(ttl=SHORT) as session:
        with pytest.raises(holdfast.LockLost, match="MemoryError"), session.lock(name, once=HOUR) as held:
            fail(held._hold, "_session_end")
            assert held.lost.wait(PATIENCE)
            assert locks.check_fence(name, held.fence)
        assert ending(locks, name) == "released"
        with session.lock(name, once=HOUR):
            pass


def test_lookups_that_run_out_of_memory_are_retried(endpoints, name, fail):
    errors = fail(socket, "getaddrinfo", MemoryError(), MemoryError())
    with holdfast.Client(endpoints.split(",")[0].replace("127.0.0.1", "localhost")) as locks:
        assert is_free(locks, name)
    assert not errors


def test_a_rotated_key_is_read_again_after_any_failure(tmp_path, fail):
    file = tmp_path / "key"
    file.write_text("hfk_old")
    key = credentials.key_from_file(file)
    file.write_text("hfk_rotated")
    fail(credentials, "checked_key")
    assert key() == "hfk_old"
    eventually(lambda: key() == "hfk_rotated")


@pytest.mark.parametrize("failure", ["thread", "handler"])
def test_logging_continues_after_a_failure(failure, fail, caplog):
    log = BackgroundLog()
    errors = fail(background, "start") if failure == "thread" else fail(logging.Logger, "handle", SystemExit())
    with suppress(MemoryError):
        log.warning("first")
    eventually(lambda: not errors)
    log.warning("second")
    eventually(lambda: "second" in caplog.text)


def test_a_holder_is_told_of_a_loss_that_cannot_be_logged(locks, name, clock, fail):
    lost = (held := locks.lock(name, ttl=HOUR).acquire()).lost
    errors = fail(BackgroundLog, "warning")
    clock.jump(HOUR)
    assert lost.wait(PATIENCE)
    assert not errors
    assert held.loss_reason == "deadline"


def test_a_failing_logger_does_not_prevent_the_release_of_an_interrupted_job(locks, others, name, fail):
    errors = fail(logging.Logger, "handle", OSError())
    with pytest.raises(holdfast.LockLost), locks.lock(name, ttl=HOUR, once=HOUR) as held:
        locks.close(timeout=HOUR)
        held.lost.wait()
    assert not errors
    assert ending(others, name) == "released"


def test_abandoned_generators_are_still_collected_after_a_thread_failed_to_start(locks, name, fail, monkeypatch):
    def stream():
        with locks.lock(name, ttl=HOUR):
            yield

    locks.get(name)
    monkeypatch.setattr(abandoned, "_claims_by_pid", {})
    errors = fail(background, "start", RuntimeError("can't start new thread"))
    list(stream())
    assert not errors
    gc.disable()  # Only the client's own collection may free the lock.
    try:
        cycle = [stream()]
        cycle.append(cycle)
        next(cycle[0])
        del cycle
        eventually(lambda: is_free(locks, name))
    finally:
        gc.enable()


def test_closed_clients_leave_nothing_behind(python):
    code = """
        import gc, threading
        from holdfast._io.engine import Engine
        from support import eventually
        def use():
            with holdfast.Client() as client, client.watch(name) as events:
                held = client.lock(name, wait=60).acquire()
                next(events)
                assert client.try_lock(name, owner="other") is None
        def usage():
            gc.collect()
            engines = sum(isinstance(it, Engine) for it in gc.get_objects())
            return engines, threading.active_count(), len(os.listdir("/proc/self/fd"))
        before = usage()
        for _ in range(5):
            use()
        eventually(lambda: usage() == before)
    """
    assert python(code).wait() == 0


def test_an_engine_that_failed_during_a_release_is_collected(locks, name, fail):
    def release():
        held = locks.lock(name, ttl=HOUR).acquire()
        fail(Transport, "enqueue")
        with suppress(holdfast.ClientClosed):
            held.release()
        return weakref.ref(held._engine)

    failed = release()
    assert locks.get(name).holders
    eventually(lambda: (gc.collect(), failed() is None)[1])

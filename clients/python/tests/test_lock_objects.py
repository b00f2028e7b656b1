"""`acquire()` and `release()` as other locks have them, shared lock objects, and passing a lock on."""

import asyncio
import gc
import secrets
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import pytest

import holdfast
from support import HOUR, SHORT, ending, eventually, has_outlived_its_ttl, in_loop, is_free


@pytest.fixture
def locks(contract_locks):
    return contract_locks


def on_new_thread(function, *arguments):
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(function, *arguments).result()


def fences(locks, name):
    return [holder.fence for holder in locks.get(name).holders]


def test_acquire_keeps_the_lock_until_release_although_the_guard_is_dropped(locks, name):
    lock = locks.lock(name, ttl=SHORT)
    lock.acquire()
    gc.collect()
    eventually(lambda: has_outlived_its_ttl(locks, name))
    assert lock.locked() and lock.owned() and not on_new_thread(lock.owned)
    lock.release()
    assert not lock.locked() and not lock.owned()
    with pytest.raises(RuntimeError, match="has not acquired"):
        lock.release()


def test_release_reports_a_loss(locks, name, clock):
    lock = locks.lock(name, ttl=HOUR)
    lock.acquire()
    clock.jump(HOUR)
    with pytest.raises(holdfast.LockLost):
        lock.release()


def test_acquire_takes_the_arguments_of_other_locks(locks, name, threads):
    lock, rival = locks.lock(name), locks.lock(name).acquire()
    assert lock.acquire(blocking=False) is lock.acquire(False) is lock.acquire(blocking_timeout=0.1) is False
    with pytest.raises(holdfast.WaitTimeout):
        lock.acquire(timeout=0.1)
    with pytest.raises(TypeError, match="timeout="):
        lock.acquire(5)
    waiting = threads.submit(lock.acquire, blocking=True)
    eventually(lambda: locks.get(name).queue)
    rival.release()
    waiting.result().release()


def test_a_release_after_a_failed_acquire_leaves_another_threads_hold_alone(locks, name):
    lock = locks.lock(name)
    held = on_new_thread(lock.acquire)
    assert not lock.acquire(blocking=False)
    with pytest.raises(RuntimeError, match="has not acquired"):
        lock.release()
    assert fences(locks, name) == [held.fence]
    on_new_thread(lock.release)
    assert is_free(locks, name)


def test_a_block_may_release_and_acquire_again(locks, name):
    lock = locks.lock(name)
    with lock:
        lock.release()
        assert is_free(locks, name)
        lock.acquire()
    assert is_free(locks, name)


@in_loop
async def test_an_async_lock_is_released_with_or_without_await(locks, name):
    lock = locks.aio.lock(name, ttl=HOUR, wait=None)
    await lock.acquire()
    assert lock.owned() and await lock.locked()
    lock.release()
    await asyncio.wait_for(lock.acquire(), HOUR)
    await lock.release()
    assert is_free(locks, name)


@in_loop
async def test_a_sync_lock_is_acquired_and_released_through_to_thread(locks, name):
    lock = locks.lock(name, ttl=HOUR)
    for _ in range(2):
        await asyncio.to_thread(lock.acquire)
        await asyncio.to_thread(lock.release)
    assert is_free(locks, name)


def plain(lock):
    with lock as held:
        yield held


def stacked(lock):
    with ExitStack() as stack:
        yield stack.enter_context(lock)


def wrapped(lock):
    with contextmanager(plain)(lock) as held:
        yield held


def by_hand(lock):
    held = lock.acquire()
    try:
        yield held
    finally:
        lock.release()


@pytest.mark.parametrize("dependency", [plain, stacked, wrapped, by_hand])
@pytest.mark.parametrize("ends_on", [on_new_thread, lambda *call: call[0](*call[1:])], ids=["another", "same"])
def test_a_generator_releases_its_own_hold_on_whichever_thread_it_ends(locks, name, dependency, ends_on):
    gpus = locks.lock(name, permits=(1, 3), ttl=HOUR)
    requests = [dependency(gpus) for _ in range(3)]
    held = [next(it).fence for it in requests]
    for number in (1, 0, 2):
        ends_on(next, requests[number], None)
        held[number] = None
        assert fences(locks, name) == list(filter(None, held))


def test_blocks_that_cannot_be_told_apart_are_released_when_all_have_left(locks, name, caplog):
    gpus = locks.lock(name, permits=(1, 3), ttl=HOUR)
    for _ in range(2):
        on_new_thread(gpus.__enter__)
    on_new_thread(gpus.__exit__, None, None, None)
    assert len(fences(locks, name)) == 2
    assert "cannot tell which hold" in caplog.text
    on_new_thread(gpus.__exit__, None, None, None)
    assert is_free(locks, name)


def test_a_repeat_with_its_own_token_has_the_same_owner_on_every_thread(locks, name):
    lock = locks.lock(name, token=secrets.token_hex(16))
    first, second = on_new_thread(lock.acquire), on_new_thread(lock.acquire)
    assert first.fence == second.fence
    second.release()


def test_a_detached_lock_is_neither_renewed_nor_released_nor_lost(locks, name):
    with locks.lock(name, ttl=SHORT) as held:
        token = held.detach()
    with pytest.raises(holdfast.LockLost, match="detached"):
        held.check()
    assert ending(locks, name) == "expired"
    assert (held.loss_reason, held.lost.is_set()) == (None, False)
    with pytest.raises(holdfast.LockLost, match="expired"):
        locks.take_over(name, token)
    assert is_free(locks, name)


def test_a_lock_that_was_taken_over_is_renewed_and_completes_its_run(locks, name):
    token = locks.lock(name, ttl=SHORT, once="1h").acquire().detach()
    with locks.take_over(name, token, once=True):
        eventually(lambda: has_outlived_its_ttl(locks, name))
    with pytest.raises(holdfast.AlreadyDone):
        locks.lock(name, once="1h").acquire()


@in_loop
async def test_many_locks_are_taken_over_together(locks, name):
    names = [name, f"{name}/2"]
    async with locks.aio.lock_many(names) as first:
        token = first.detach()
        await asyncio.sleep(0)
    async with await locks.aio.take_over(names, token) as second:
        assert second.fences == first.fences
    assert not locks.list_locks(name).locks


def test_a_lock_that_something_else_needs_cannot_be_detached(locks, name):
    with locks.session() as session, session.lock(name) as held, pytest.raises(RuntimeError, match="session"):
        held.detach()
    with locks.lock(name), locks.lock(name, reentrant=True) as held, pytest.raises(RuntimeError, match="again"):
        held.detach()


def test_a_dispatcher_waits_for_the_permits_that_its_workers_give_back(locks, name):
    pool = locks.lock(name, permits=(1, 2), wait=None)
    workers = []
    for _ in range(5):
        pool.acquire()
        workers.append(threading.Timer(0.05, pool.release))
        workers[-1].start()
    for worker in workers:
        worker.join()
    assert is_free(locks, name)

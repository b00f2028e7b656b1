"""The async client against a real cluster, and in memory."""

import asyncio
import gc

import pytest

import holdfast
from holdfast._io.descriptors import descriptor_limit
from support import HOUR, PATIENCE, SHORT, ending, eventually, has_outlived_its_ttl, in_loop, is_free


@pytest.fixture
def locks(contract_locks):
    return contract_locks


async def forever():
    await asyncio.Event().wait()


async def hold(lock):
    async with lock:
        await forever()


async def started(coroutine):
    task = asyncio.ensure_future(coroutine)
    await asyncio.sleep(0)
    return task


async def cancel(task):
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task


@in_loop
async def test_a_loss_cancels_the_body_and_leaves_the_task_usable(locks, name, clock):
    with pytest.raises(holdfast.LockLost, match="operator"):
        async with locks.aio.lock(name, ttl=HOUR) as held:
            await locks.aio.force_release(name, held.fence, reason="test")
            clock.jump(HOUR / 3)
            await forever()
    async with await locks.aio.try_lock(name):
        assert await locks.aio.try_lock(name) is None
    assert not asyncio.current_task().cancelling()


@in_loop
async def test_nested_guards_that_are_lost_together_raise_one_loss(locks, name, clock):
    with pytest.raises(holdfast.LockLost):
        async with locks.aio.session(ttl=HOUR) as session, session.lock(name):
            clock.jump(HOUR)
            await forever()
    assert ending(locks, name) == "released"


@in_loop
async def test_a_loss_does_not_hide_the_bodys_error(locks, name, clock):
    with pytest.raises(KeyError):
        async with locks.aio.lock(name, ttl=HOUR), locks.aio.lock(f"{name}/inner", ttl=HOUR):
            clock.jump(HOUR)
            raise KeyError
    assert ending(locks, name) == ending(locks, f"{name}/inner") == "released"


@in_loop
async def test_a_loss_does_not_swallow_another_cancellation(locks, name, clock):
    async def work():
        async with locks.aio.lock(name, ttl=HOUR):
            clock.jump(HOUR)
            try:
                await forever()
            finally:
                asyncio.current_task().cancel()
                await forever()

    with pytest.raises(asyncio.CancelledError):
        await asyncio.create_task(work())


@in_loop
async def test_tasks_that_share_a_lock_object_each_release_their_own_hold(locks, name):
    lock = locks.aio.lock(name, shared=True, ttl=HOUR)
    first = await started(hold(lock))
    await asyncio.to_thread(eventually, lambda: locks.get(name).holders)
    async with lock as held:
        await cancel(first)
        eventually(lambda: [holder.fence for holder in locks.get(name).holders] == [held.fence])


@in_loop
async def test_a_cancelled_wait_leaves_the_queue(locks, name):
    with locks.lock(name):
        waiting = await started(hold(locks.aio.lock(name, wait=None)))
        eventually(lambda: locks.get(name).queue)
        await cancel(waiting)
        eventually(lambda: not locks.get(name).queue)


@in_loop
async def test_a_cancellation_just_as_the_grant_arrives_releases(locks, name):
    acquiring = await started(hold(locks.aio.lock(name, ttl=HOUR)))
    eventually(lambda: locks.get(name).holders)  # Blocks the loop, so the task has not seen its grant.
    await cancel(acquiring)
    assert ending(locks, name) == "released"


@in_loop
async def test_two_cancellations_at_any_moment_leave_no_lock(locks, name):
    for step in range(40):
        task = await started(hold(locks.aio.lock(f"{name}/{step}", ttl=HOUR)))
        await asyncio.sleep(step / 4000)
        task.cancel()
        await asyncio.sleep(0)
        await cancel(task)
    eventually(lambda: not locks.list_locks(name).locks)


@in_loop
async def test_a_cancelled_release_still_releases(locks, name):
    held = await locks.aio.lock(name, ttl=HOUR).acquire()
    await cancel(await started(held.release()))
    assert not held.is_held
    assert ending(locks, name) == "released"


@in_loop
async def test_a_body_that_blocks_the_loop_beyond_the_lease_keeps_its_lock(locks, name):
    async with locks.aio.lock(name, ttl=SHORT) as held:
        eventually(lambda: has_outlived_its_ttl(locks, name))
        held.check()


def test_the_lease_runs_out_when_the_loop_closes_inside_a_block(locks, name):
    held = asyncio.run(locks.aio.lock(name, ttl=SHORT).__aenter__())
    assert ending(locks, name) == "expired"
    assert held.loss_reason == "dropped"


def test_a_task_that_is_collected_with_its_closed_loop_releases(locks, name):
    async def work():
        async with locks.aio.lock(name, ttl=HOUR):
            loop.stop()
            await forever()

    loop = asyncio.new_event_loop()
    task = loop.create_task(work())
    loop.run_forever()
    loop.close()
    del task
    eventually(lambda: gc.collect() >= 0 and is_free(locks, name))


@in_loop
async def test_a_hundred_waiters_delay_no_renewal_and_all_get_their_turn(locks, name, clock):
    async def take_turn():
        async with locks.aio.lock(name, wait=None) as turn:
            return turn.fence

    async with locks.aio.lock(name, ttl=300) as held:
        waiters = [await started(take_turn()) for _ in range(100)]
        eventually(lambda: locks.get(name).queue_length == min(100, descriptor_limit() // 32))
        clock.jump(100)
        eventually(lambda: held.time_left > 200)
    assert len(set(await asyncio.gather(*waiters))) == 100


@in_loop
async def test_a_cancelled_watch_loses_no_event(locks, name):
    async with locks.aio.watch(name) as events:
        reading = await started(anext(events))
        with locks.lock(name):
            await cancel(reading)
        assert [(await anext(events)).kind for _ in range(2)] == ["acquired", "released"]


@in_loop
async def test_an_observer_sees_a_proclamation(endpoints, name):
    async with holdfast.AsyncClient(endpoints, timeout=PATIENCE) as locks, locks.elect(name, 1) as lead:
        leaders = locks.observe(name)
        assert (await anext(leaders)).value == 1
        await lead.proclaim(2)
        assert (await anext(leaders)).value == 2


@in_loop
async def test_a_guard_reports_its_loss_in_another_event_loop(locks, name, clock):
    async def work(held):
        with pytest.raises(holdfast.LockLost):
            async with held:
                clock.jump(HOUR)
                await forever()
        await held.lost.wait()

    held = await locks.aio.lock(name, ttl=HOUR).acquire()
    await asyncio.gather(held.lost.wait(), asyncio.to_thread(asyncio.run, work(held)))


def test_a_call_without_asyncio_names_the_cause(locks, name):
    for call in (locks.aio.lock(name).acquire(), locks.aio.get(name)):
        with pytest.raises(RuntimeError, match="asyncio event loop"):
            call.send(None)


@in_loop
async def test_the_wrong_kind_of_with_names_the_right_one(locks, name):
    with pytest.raises(TypeError, match="needs `async with`"), locks.aio.lock(name):
        pass
    with pytest.raises(TypeError, match=r"locks\.aio"):
        async with locks.lock(name):
            pass


@in_loop
async def test_once_takes_a_coroutine_function(locks, name):
    @locks.once(name, every="1h", wait=None)
    async def job():
        return await locks.aio.check_fence(name, holdfast.current().fence)

    assert [result for result in await asyncio.gather(job(), job(), job()) if result is not None] == [True]

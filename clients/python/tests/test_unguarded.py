"""Holds whose guard the application does not keep."""

import asyncio
import gc
from contextlib import suppress

import pytest

import holdfast
from holdfast._api.guard import Guard
from holdfast.testing import FakeClient
from support import HOUR, PATIENCE, SHORT, ending, eventually, has_outlived_its_ttl, is_free

pytestmark = pytest.mark.filterwarnings("ignore::ResourceWarning")


@pytest.fixture(autouse=True)
def _no_cycle_collection():
    """An idle worker does not run the collector either."""
    gc.disable()
    yield
    gc.enable()


def test_the_lock_outlives_its_guard_client_and_event_loop_until_the_process_exits(python, locks, name):
    holder = python(f"""
        import asyncio, gc
        if holdfast.Client(timeout=1).try_lock(name, ttl={SHORT}):
            if asyncio.run(locks.aio.try_lock(name + "/async", ttl={SHORT})):
                gc.collect()
                print("working")
                input()
    """)
    holder.line()
    eventually(lambda: locks.get(f"{name}/async").holders[0].held_ms > 1500 * SHORT)
    assert has_outlived_its_ttl(locks, name)
    holder.proceed()
    assert ending(locks, name) == ending(locks, f"{name}/async") == "released"


ACQUIRES = {
    "try_lock": lambda locks, name: locks.try_lock(name),
    "async": lambda locks, name: asyncio.run(locks.aio.try_lock(name)),
    "shared": lambda locks, name: locks.try_lock(name, shared=True),
    "many": lambda locks, name: locks.lock_many([f"{name}/2", name], wait=None).acquire(),
    "session": lambda locks, name: locks.session().acquire().lock(name).acquire(),
}


@pytest.mark.parametrize("way", ACQUIRES)
def test_a_later_attempt_fails_instead_of_skipping_forever(contract_locks, name, way):
    with pytest.warns(ResourceWarning, match="stays held until the client closes"):
        ACQUIRES[way](contract_locks, name)
    for attempt in (ACQUIRES[way], lambda locks, name: locks.singleton(name)(pytest.fail)()):
        with pytest.raises(RuntimeError, match=r"still holds lock .* `with`, or set max_hold"):
            attempt(contract_locks, name)


def test_the_error_concerns_all_clients_of_the_cluster_until_the_holder_closes(endpoints, locks, name):
    with holdfast.Client(endpoints, timeout=PATIENCE) as holder, FakeClient() as other_cluster:
        holder.try_lock(name)
        with pytest.raises(RuntimeError, match="still holds"):
            locks.try_lock(name)
        other_cluster.try_lock(name).release()
    locks.try_lock(name).release()


def test_a_forked_child_finds_its_parents_lock_busy(python):
    code = """
        locks.try_lock(name)
        if child := os.fork():
            assert os.waitpid(child, 0)[1] == 0
        else:
            assert locks.try_lock(name) is None
    """
    assert python(code).wait() == 0


@pytest.mark.parametrize("release", ["by token", "take over"])
def test_a_caller_that_keeps_only_the_token_can_release_and_acquire_again(contract_locks, name, release):
    token = contract_locks.try_lock(name, ttl=HOUR).token
    if release == "by token":
        contract_locks.release(name, token)
    else:
        contract_locks.take_over(name, token).release()
    contract_locks.try_lock(name).release()


def test_a_lock_with_a_maximum_hold_is_merely_busy_until_then(locks, name):
    with pytest.warns(ResourceWarning, match="until it reaches max_hold"):
        locks.try_lock(name, max_hold=SHORT)
    assert locks.try_lock(name) is None
    eventually(lambda: is_free(locks, name))


def test_an_entered_block_and_an_interrupted_job_still_expire(locks, name, monkeypatch, caplog):
    def interrupt(_):
        raise KeyboardInterrupt

    locks.lock(f"{name}/lock", ttl=SHORT).__enter__()
    locks.try_lock(f"{name}/guard", ttl=SHORT).__enter__()
    monkeypatch.setattr(Guard, "_begin_block", interrupt)
    with suppress(KeyboardInterrupt):
        locks.locked(f"{name}/job", ttl=SHORT)(pytest.fail)()
    gc.collect()
    assert caplog.text.count("its lease will expire") == 3
    assert [ending(locks, f"{name}/{it}") for it in ("lock", "guard", "job")] == ["expired"] * 3

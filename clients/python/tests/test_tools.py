"""Clients and fakes with pickle, copy, process pools and a fake clock."""

import asyncio
import copy
import inspect
import multiprocessing
import pickle
from concurrent.futures import ProcessPoolExecutor
from operator import methodcaller

import cloudpickle
import pytest
from freezegun import freeze_time

import holdfast
from holdfast.testing import FakeClient
from support import HOUR


@pytest.mark.parametrize("clone", [copy.copy, copy.deepcopy, lambda it: pickle.loads(pickle.dumps(it))])
def test_a_copy_of_a_client_or_lock_object_sees_the_same_locks(contract_locks, name, clone):
    lock = contract_locks.lock(name)
    with lock as held:
        assert clone(contract_locks).check_fence(name, held.fence)
        assert not clone(lock).acquire(blocking=False)
    with clone(lock) as later:
        assert later.fence > held.fence


def test_a_decorated_job_survives_cloudpickle(contract_locks, name):
    job = contract_locks.once(name, every="1h")(lambda: "ran")
    assert [pickle.loads(cloudpickle.dumps(job))(), job()] == ["ran", None]


def report(day):
    return day, holdfast.current().name


async def async_report(day):
    return report(day)


def test_a_job_that_wraps_a_named_function_runs_once_in_a_process_pool(real_locks, name):
    job = real_locks.once(name, every="1h")(report)
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        assert list(pool.map(job, [1, 2])) == [(1, name), None]


@pytest.mark.parametrize("dumps", [pickle.dumps, cloudpickle.dumps])
def test_a_wrapped_function_keeps_its_kind_and_signature_in_a_pickle(contract_locks, name, dumps):
    job = pickle.loads(dumps(contract_locks.locked(name)(async_report)))
    assert inspect.isfunction(job)
    assert inspect.iscoroutinefunction(job)
    assert (job.__name__, inspect.signature(job)) == ("async_report", inspect.signature(async_report))
    assert asyncio.run(job(1)) == (1, name)


def test_a_wrapped_function_can_be_a_method(contract_locks, name):
    class Day:
        run = contract_locks.locked(name)(report)

    day = Day()
    assert day.run() == (day, name)


def test_a_job_that_replaces_its_function_is_pickled_by_name(contract_locks, name, monkeypatch):
    monkeypatch.setitem(globals(), "report", contract_locks.locked(name)(report))
    assert pickle.loads(pickle.dumps(report)) is report


def test_a_spawned_worker_takes_a_client_and_a_fake_but_no_guard(locks, name):
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool, locks.lock(name) as held:
        assert pool.submit(locks.check_fence, name, held.fence).result()
        assert pool.submit(methodcaller("get", name), FakeClient()).result().state == "free"
        with pytest.raises(TypeError, match="a guard cannot be pickled"):
            pickle.dumps(held)


def test_a_key_from_the_environment_stays_out_of_the_pickle(monkeypatch):
    monkeypatch.setenv("HOLDFAST_API_KEY", "hfk_secret")
    assert b"hfk_secret" not in pickle.dumps(holdfast.Client())


def test_a_moved_date_costs_no_lock(contract_locks, name):
    with freeze_time("2020-01-01") as date, contract_locks.lock(name) as held:
        date.tick(HOUR)
        assert contract_locks.check_fence(name, held.fence)


def test_a_strict_job_of_the_fake_runs_when_the_date_has_moved_by_its_whole_interval():
    with freeze_time("2020-01-01") as date, FakeClient() as locks:
        jobs = [locks.once(f"job/{it}", every=HOUR, strict=it)(lambda: "ran") for it in (False, True)]
        for seconds, results in ((0, ["ran", "ran"]), (3300, ["ran", None]), (301, [None, "ran"])):
            date.tick(seconds)
            assert [job() for job in jobs] == results

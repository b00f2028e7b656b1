"""A real cluster of three nodes, and clients of it. HOLDFAST_BINARY is the path of the server binary."""

import os
import sys
import sysconfig
import textwrap
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

import holdfast
from holdfast.testing import FakeClient
from support import BINARY, PATIENCE, PROGRAMS, Clock, Process


def pytest_runtest_setup(item):
    if sysconfig.get_config_var("Py_GIL_DISABLED") and ("gevent" in item.name or "eventlet" in item.name):
        pytest.skip("gevent and eventlet do not support Python without the GIL")


@pytest.fixture(scope="session", autouse=True)
def _clean_environment():
    for variable in [variable for variable in os.environ if variable.startswith("HOLDFAST_")]:
        del os.environ[variable]


@pytest.fixture(scope="session")
def endpoints(tmp_path_factory):
    with Process(BINARY, "dev", "--base-port", 0, "--data-dir", tmp_path_factory.mktemp("cluster")) as cluster:
        yield ",".join(iter(cluster.line, "ready"))


@pytest.fixture
def clock():
    return Clock()


@pytest.fixture
def real_locks(endpoints, clock):
    with holdfast.Client(endpoints, timeout=PATIENCE, clock=clock) as client:
        yield client


@pytest.fixture
def locks(real_locks):
    return real_locks


@pytest.fixture(params=["cluster", "memory"])
def contract_locks(request, clock):
    """Runs a test against both a real cluster and `holdfast.testing`. Test modules use it as `locks`."""
    if request.param == "cluster":
        yield request.getfixturevalue("real_locks")
    else:
        with FakeClient(clock=clock) as fake:
            yield fake


@pytest.fixture
def threads():
    pool = ThreadPoolExecutor(4)
    yield pool
    pool.shutdown(wait=False)


@pytest.fixture
def name():
    return f"test/{uuid.uuid4()}"


@pytest.fixture
def start(endpoints, name, tmp_path):
    """Starts a process in the test's directory. Its environment names the cluster and the test's lock."""
    common = {**os.environ, "HOLDFAST_ENDPOINTS": endpoints, "LOCK": name, "PYTHONUNBUFFERED": "1"}
    common["PYTHONPATH"] = f"{PROGRAMS}:{PROGRAMS.parent}"
    with ExitStack() as processes:

        def start(*command, env=None, **options):
            return processes.enter_context(Process(*command, env=common | (env or {}), cwd=tmp_path, **options))

        yield start


@pytest.fixture
def python(start):
    """Runs Python code in a subprocess, with `locks` and `name` predefined."""
    prelude = f"import os, sys, holdfast; locks = holdfast.Client(timeout={PATIENCE}); name = os.environ['LOCK']"

    def python(code, *, first="", under=(), **options):
        return start(*under, sys.executable, "-c", f"{first}\n{prelude}\n{textwrap.dedent(code)}", **options)

    return python

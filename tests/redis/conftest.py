"""The servers. HOLDFAST_BINARY names the program; without it, the tests run against Redis, which checks the tests."""

import os
import subprocess
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from typing import NamedTuple

import pytest

from clusters import Holdfast, Redis
from locks import ESSENTIAL
from migrations import Migration
from servers import Address, RedisWithReplica, find_redis

BINARY = os.environ.get("HOLDFAST_BINARY")


class Cluster(NamedTuple):
    nodes: list[Address]
    urls: list[str]


def pytest_runtest_setup(item):
    if not BINARY and item.get_closest_marker("holdfast_only"):
        pytest.skip("Redis differs here")
    if ESSENTIAL and item.get_closest_marker("other_library"):
        pytest.skip("--essential tests only redis-py and Redisson")


@contextmanager
def development_cluster():
    if not BINARY:
        with RedisWithReplica() as pair:
            pair.start(find_redis())
            yield Cluster([pair.leader()] * 3, [])
        return
    with subprocess.Popen([BINARY, "dev", "--base-port", "0"], stdout=subprocess.PIPE, text=True) as process:
        try:
            lines = (line.strip() for line in process.stdout)
            urls = list(iter(lines.__next__, "ready"))
            ports = [next(lines).removeprefix("redis://").split(":") for _ in urls]
            yield Cluster([Address(host, int(port)) for host, port in ports], urls)
        finally:
            process.terminate()


@pytest.fixture(scope="session")
def cluster():
    with development_cluster() as cluster:
        yield cluster


@pytest.fixture
def nodes(cluster):
    return cluster.nodes


@pytest.fixture
def own_node():
    """A node of a cluster that the test may flush."""
    with development_cluster() as cluster:
        yield cluster.nodes[1]


@pytest.fixture
def machines():
    """Servers that the test may break."""
    # A hundred clients that start together must not cause an election.
    with Holdfast(BINARY, "--election-timeout=1s") if BINARY else Redis() as machines:
        machines.start()
        yield machines


@pytest.fixture
def migration():
    """A migration setup, which the test must start itself."""
    if not BINARY:
        pytest.skip("Redis differs here")
    with Migration() as migration:
        yield migration


@pytest.fixture
def name():
    return f"test:{uuid.uuid4()}"


@pytest.fixture
def keep():
    """Provides a function that enters a context manager and exits it after the test."""
    with ExitStack() as stack:
        yield stack.enter_context


@pytest.fixture
def threads():
    pool = ThreadPoolExecutor(4)
    yield pool
    pool.shutdown(wait=False)

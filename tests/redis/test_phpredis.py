"""phpredis returns `false` for an error that begins with `ERR`, and Laravel takes that for a busy lock."""

import subprocess

import pytest
import redis

from clusters import Holdfast
from conftest import BINARY
from libraries.drivers import php
from locks import Settings

pytestmark = [pytest.mark.all_faults, pytest.mark.holdfast_only, pytest.mark.other_library]

RATE_LIMIT = """
[anybody]
hold = ["*"]
admin = true
most = { calls_per_s = 1 }
"""


def test_laravel_throws_when_the_quorum_is_lost(keep, name):
    # The command must arrive before the leader notices the loss, and starts to reply with LOADING.
    machines = keep(Holdfast(BINARY, "--election-timeout=5s"))
    machines.start()
    leader = machines.leader()
    lock = keep(php("laravel/phpredis", Settings([leader], name)))
    assert lock.take()
    lock.release()

    for follower in set(machines.ports) - {leader}:
        machines.freeze(follower)
    with pytest.raises(redis.RedisError, match="RedisException: HOLDFAST the outcome is unknown"):
        assert lock.take(), "the free lock looks busy"


def test_laravel_throws_under_a_rate_limit(machines, keep, name):
    policy = machines.directory / "access.toml"
    policy.write_text(RATE_LIMIT)
    subprocess.run([BINARY, "access", "apply", policy, f"--endpoints=http://{machines.http[0]}"], check=True)

    lock = keep(php("laravel/phpredis", Settings([machines.ports[0]], name)))
    with pytest.raises(redis.RedisError, match="RedisException: HOLDFAST rate_limited"):
        for _ in range(100):
            assert lock.take(), "the free lock looks busy"
            lock.release()

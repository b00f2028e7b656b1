"""`scripts/demo redis` and `scripts/demo move`."""

import os
import subprocess

import pytest

from paths import HERE


@pytest.mark.holdfast_only
def test_the_demo_shows_two_holders_with_redis_and_one_with_holdfast(tmp_path):
    command = [HERE / "../../scripts/demo", "redis", "--binary", os.environ["HOLDFAST_BINARY"]]
    done = subprocess.run(command, env=os.environ | {"TMPDIR": str(tmp_path)}, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    lines = [line.strip() for line in done.stdout.splitlines()]
    assert [line.removeprefix("worker ") for line in lines if line.startswith("worker ")] == [
        "A holds the lock",
        "B holds the lock",
        "A finishes its work, and only then finds that it lost the lock",
        "A holds the lock",
        "B cannot acquire the lock",
        "A has released the lock",
        "B holds the lock",
    ]
    assert lines[-1] == "PASSED: concurrent lock holders: 2 with Redis, 1 with Holdfast"
    assert not list(tmp_path.iterdir())


@pytest.mark.holdfast_only
def test_the_demo_of_the_migration_passes():
    command = [HERE / "../../scripts/demo", "move", "--binary", os.environ["HOLDFAST_BINARY"]]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.splitlines()[-1].startswith("PASSED")

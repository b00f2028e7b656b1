"""Runs the third-party test suites that tests/redis/install unpacks."""

import re
import shutil
import subprocess
import sys

import pytest

from paths import DEBIAN, HERE, INSTALLED

# How many tests of each unit must pass, so that a skip that is too wide is noticed.
PASSES_MIN = {"type/string": 41, "expire": 47, "multi": 20, "pubsub": 17}


def run(command, directory):
    done = subprocess.run(
        command, cwd=directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=200
    )
    print(done.stdout)
    assert done.returncode == 0
    return done.stdout


@pytest.mark.parametrize("protocol", [2, 3])
def test_the_lock_tests_of_redis_py_pass(own_node, protocol):
    options = [f"--redis-url=redis://{own_node}/0", f"--protocol={protocol}", "-q", "-p", "no:cacheprovider"]
    files = ["tests/test_lock.py", "tests/test_asyncio/test_lock.py"]
    output = run([sys.executable, "-m", "pytest", *options, *files], INSTALLED / "python/redis-py")
    assert re.search(r"^128 passed", output, re.MULTILINE)


@pytest.mark.parametrize("unit", PASSES_MIN)
def test_the_unit_of_valkeys_suite_passes(own_node, tmp_path, unit):
    shutil.copytree(DEBIAN / "valkey/tests", tmp_path / "tests")
    lines = (HERE / "valkey-skips.txt").read_text().splitlines()
    (tmp_path / "skips").write_text("".join(f"{line}\n" for line in lines if line and not line.startswith("#")))
    without = "-needs:repl -needs:debug -needs:save -needs:config-maxmemory -needs:config-resetstat -slow"
    server = ["--host", own_node.host, "--port", str(own_node.port)]
    modes = ["--singledb", "--ignore-encoding", "--ignore-digest", "--durable", "--no-latency", "--clients", "1"]
    choice = ["--tags", without, "--skipfile", "skips", "--single", f"unit/{unit}"]
    # The harness searches for a free port below this one. Concurrent units must not pick the same port.
    ports = ["--baseport", str(21_000 + 100 * list(PASSES_MIN).index(unit))]
    output = run(["env", "TERM=dumb", "tclsh", "tests/test_helper.tcl", *server, *modes, *choice, *ports], tmp_path)
    assert output.count("[ok]") >= PASSES_MIN[unit]

"""The judge of the chaos scenario `clients` fails a client with a planted bug."""

import shlex
import subprocess
import sys

import pytest

from support import ROOT

DRIVER = """
import driver
from holdfast._api.guard import LockGuard
from holdfast._core import hold, lease
from holdfast._io.transport import Transport
{bug}
driver.SyncDriver().run()
"""

BUGS = {
    "has no deadline": (
        "lease.local_deadline = lambda sent, ttl: sent + 3600; lease.LOSS_BY_CODE.clear()",
        "hold 3 nodes 1, pause",
        "one_holder",
    ),
    "releases before its work ends": ("hold.Hold.release_after_work = hold.Hold.abandon", "close 9", "one_holder"),
    "reuses a fence": ("LockGuard.fence = 7", "hold 9 nodes 1, release", "fence_order"),
    "keeps dead connections": (
        "Transport._note_failure = lambda *_: None",
        "hold 9 balancer 1, forget",
        "nothing_lost",
    ),
    "crashes": ("raise SystemExit", "hold 9 nodes 1", "the driver of the rival of planted has ended"),
}


@pytest.mark.parametrize("what", BUGS)
def test_the_judge_fails_a_client_that(endpoints, what):
    bug, steps, finding = BUGS[what]
    driver = shlex.join([sys.executable, "-c", DRIVER.format(bug=bug)])
    judge = [sys.executable, ROOT / "clients/conformance/chaos/judge.py", "--endpoints", endpoints]
    result = subprocess.run(
        [*judge, "--client", "planted", driver, ""],
        input=steps.replace(", ", "\n"),
        cwd=ROOT / "clients/python/tests",
        capture_output=True,
        text=True,
    )
    assert f"FAIL {finding}" in result.stderr
    assert result.returncode == 1

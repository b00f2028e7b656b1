"""The manual's periodic task, on two machines that each run Celery beat and a worker.

Beat starts a crontab's task at most once a minute, so only `check --release` runs this.
"""

import re
import sys
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from support import PATIENCE, ROOT, eventually, example_with

PRELUDE = """
import holdfast
from celery.signals import task_postrun
from celery_app import Path, app as configured, locks, record

def fail_at_first():
    if not Path("runs").read_text():
        raise RuntimeError("the database is down")
    return "completed"

@task_postrun.connect
def record_outcome(state, retval, **_):
    record((retval or "skipped") if state == "SUCCESS" else repr(retval))
"""

BROKER = """
for setting in ("broker_url", "broker_transport_options", "worker_enable_remote_control"):
    app.conf[setting] = configured.conf[setting]
"""


def recipe_with_a_trigger_every_minute() -> str:
    """The trigger is limited to the current hours in the recipe's time zone, so beat must use that zone."""
    now = datetime.now(UTC)
    hours = {(now + timedelta(minutes=it)).astimezone(ZoneInfo("Europe/Berlin")).hour for it in (0, 10)}
    recipe = example_with("acks_late")
    for old, new in {
        '"0 4 * * *"': '"0 4 29 2 *"',  # This period does not end during the test.
        '"0 4-7 * * *"': f'"* {",".join(map(str, hours))} * * *"',
        "...": "return fail_at_first()",
    }.items():
        assert recipe.count(old) == 1
        recipe = recipe.replace(old, new)
    return recipe


@pytest.mark.timeout(3 * (60 + PATIENCE))
def test_a_later_trigger_retries_a_failed_run_but_not_a_completed_one(start, locks, tmp_path):
    runs = tmp_path / "runs"
    runs.touch()
    shop = [PRELUDE, example_with("RETRY_FOR = "), BROKER, recipe_with_a_trigger_every_minute()]
    (tmp_path / "shop.py").write_text("\n".join(shop))
    [beat] = re.findall(r"^celery -A shop beat .*", (ROOT / "docs/clients/python.md").read_text(), re.MULTILINE)
    for machine in ("first", "second"):
        start(sys.executable, "-m", *beat.split(), "--schedule", machine)
        start(sys.executable, "-m", "celery", "-A", "shop", "worker", "--concurrency=1", "--without-heartbeat")
    eventually(lambda: locks.get_election("celery-beat/shop").candidates)

    outcomes = []
    for outcome in ("RuntimeError('the database is down')", "completed", "skipped"):
        outcomes.append(outcome)
        eventually(lambda: runs.read_text().count("\n") >= len(outcomes), patience=60 + PATIENCE)
        assert runs.read_text().splitlines()[: len(outcomes)] == outcomes

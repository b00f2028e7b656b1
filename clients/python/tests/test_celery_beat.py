"""`LeaderScheduler` around Celery's own scheduler, and around RedBeat."""

import logging
import os
import shutil
from datetime import timedelta

import pytest
from celery import Celery
from celery.beat import PersistentScheduler

from holdfast.celery import LeaderScheduler
from support import HOUR, Process, eventually, free_address


@pytest.mark.parametrize("step", ["is_due", "producer", "reserve"])
def test_a_due_run_is_sent_once_although_the_lead_ends_during_its_tick(fake_locks, tmp_path, step):
    sent, losses = [], [step]

    def reach(reached):
        if reached in losses:
            losses.clear()
            fake_locks.lose("beat")

    class Scheduler(PersistentScheduler):
        def is_due(self, entry):
            reach("is_due")
            return super().is_due(entry)

        @property
        def producer(self):
            reach("producer")

        def reserve(self, entry):
            reach("reserve")
            return super().reserve(entry)

        def apply_async(self, entry, **_):
            sent.append((entry.name, bool(fake_locks.leader("beat"))))

    app = Celery(broker="memory://", set_as_current=False)
    app.conf.update(holdfast_beat_name="beat", holdfast_beat_scheduler=Scheduler, timezone="UTC", result_expires=None)
    app.conf.beat_schedule = {
        "hourly": {"task": "report", "schedule": HOUR, "last_run_at": app.now() - timedelta(hours=2)}
    }
    beat = LeaderScheduler(app, schedule_filename=str(tmp_path / "schedule"))
    for _ in range(4):
        beat.tick()
    beat.close()
    assert not losses
    assert sent == [("hourly", step != "reserve")]


def test_a_standby_logs_each_leader_once(fake_locks, monkeypatch, caplog):
    monkeypatch.setattr("holdfast.celery._TICK_SECONDS_MAX", 0.01)
    caplog.set_level(logging.INFO, "holdfast.celery")
    beat = LeaderScheduler(Celery("shop", broker="memory://", set_as_current=False))
    for owner in ("alice", "bob"):
        fake_locks.make_busy("celery-beat/shop", owner)
        beat.tick()
        beat.tick()
        fake_locks.make_free("celery-beat/shop")
    assert caplog.messages == [f"beat is on standby: {it!r} leads 'celery-beat/shop'" for it in ("alice", "bob")]


def test_redbeat_sends_tasks_without_a_setting_for_its_own_lock(fake_locks, tmp_path):
    if not (server := shutil.which("redis-server", path=f"/opt/holdfast-redis/bin:{os.environ['PATH']}")):
        pytest.skip("Redis is not installed")
    host, port = free_address().split(":")
    app = Celery(broker="memory://", set_as_current=False)
    app.conf.update(holdfast_beat_scheduler="redbeat.RedBeatScheduler", redbeat_redis_url=f"redis://{host}:{port}")
    app.conf.beat_schedule = {"often": {"task": "report", "schedule": 0.01, "options": {"queue": "redbeat"}}}
    with Process(server, "--bind", host, "--port", port, "--dir", tmp_path) as redis, app.connection() as broker:
        while "Ready to accept connections" not in redis.line():
            pass
        beat, messages = LeaderScheduler(app), broker.SimpleQueue("redbeat")
        eventually(lambda: (beat.tick(), messages.qsize())[1])
        beat.close()

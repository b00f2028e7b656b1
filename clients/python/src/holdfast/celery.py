"""A scheduler for Celery beat that sends tasks only while it leads: `celery beat -S holdfast.celery:LeaderScheduler`.

Tasks need nothing from here. They use the decorators of `holdfast.Client`.
"""

# Celery is optional, and ships no types.
# mypy: disable-error-code="import-untyped,import-not-found", allow-subclassing-any

import logging
from contextlib import ExitStack, suppress
from typing import Any

from celery.beat import PersistentScheduler, Scheduler
from celery.utils.imports import load_extension_class_names, symbol_by_name

from . import Client, HoldfastError, Leadership, LockBusy, LockLost

__all__ = ["LeaderScheduler"]

_log = logging.getLogger("holdfast.celery")

# Beat notices a request to stop only between ticks.
_TICK_SECONDS_MAX = 5.0


class LeaderScheduler(Scheduler):
    """Opens the real scheduler when it wins the election, and closes it when leadership ends.

    Settings of the Celery app:
        holdfast_client: A dict of arguments for `holdfast.Client`. By default the environment.
        holdfast_beat_scheduler: The real scheduler. By default `beat_scheduler`, unless that is this class.
        holdfast_beat_name: The election. By default `celery-beat/` and the app's name.
        holdfast_beat_ttl: How long a crashed leader blocks the others. By default 30 seconds.
    """

    # RedBeat's startup hook reads this from beat's scheduler, and logs a traceback if it is missing.
    lock_key = None

    def __init__(self, app: Any, lazy: bool = False, **arguments: Any) -> None:
        super().__init__(app, lazy=True, **arguments)
        self._arguments = arguments
        self._inner_class = _configured_scheduler(app)
        self._name = app.conf.get("holdfast_beat_name") or f"celery-beat/{app.main or 'default'}"
        client = Client(**app.conf.get("holdfast_client") or {})
        self._campaign = client.elect(self._name, ttl=app.conf.get("holdfast_beat_ttl"), wait=_TICK_SECONDS_MAX)
        self._term: tuple[Leadership, Any] | None = None
        self._logged_fence = 0
        self._cleanup = ExitStack()

    def tick(self, *args: Any, **kwargs: Any) -> float:
        """Campaigns, or runs one tick of the real scheduler. Returns the seconds until the next tick."""
        try:
            lead, inner = self._term or self._begin_term()
            lead.check()
            interval = inner.tick(*args, **kwargs)
            if inner.should_sync():
                inner._do_sync()
            return min(float(interval or 0), _TICK_SECONDS_MAX)
        except LockBusy as busy:
            if busy.holder and busy.holder.fence != self._logged_fence:
                self._logged_fence = busy.holder.fence
                _log.info("beat is on standby: %r leads %r", busy.holder.owner, self._name)
            else:
                _log.debug("beat is on standby: %s", busy)
            return 0
        except HoldfastError as error:
            _log.warning("beat is not sending tasks and will retry the election: %s", error)
            self.close()
            return 1

    def close(self) -> None:
        """Saves the schedule, then resigns."""
        self._term = None
        with suppress(LockLost):
            self._cleanup.close()

    @property
    def schedule(self) -> Any:
        """The entries of the real scheduler, or none on standby."""
        return self._term[1].schedule if self._term else {}

    @property
    def info(self) -> str:
        """A line of beat's banner."""
        return f"    . holdfast -> runs {self._inner_class.__name__} while it leads {self._name!r}"

    def _begin_term(self) -> tuple[Leadership, Any]:
        lead = self._cleanup.enter_context(self._campaign.acquire())
        _log.info("beat is the leader of %r with fence %d", self._name, lead.fence)
        # Opened only now, so that it reads what the previous leader has saved.
        inner = self._inner_class(app=self.app, lazy=False, **self._arguments)
        self._cleanup.callback(inner.close)
        # RedBeat takes its own lock only in its startup hook, so its ticks would fail to extend the lock.
        inner.lock_key = None
        inner.sync_every_tasks = inner.sync_every_tasks or 1
        _send_only_while_leading(inner, lead)
        self._term = lead, inner
        return self._term


def _send_only_while_leading(scheduler: Any, lead: Leadership) -> None:
    """Checks leadership before Celery marks an entry as run. After that it must be sent, or the run is lost."""
    reserve, apply_entry = scheduler.reserve, scheduler.apply_entry
    marked: set[str] = set()

    def reserve_while_leading(entry: Any) -> Any:
        _ = scheduler.producer  # Celery connects to the broker after the mark, which can outlast the lease.
        lead.check()
        marked.add(entry.name)
        return reserve(entry)

    def apply_while_leading(entry: Any, *args: Any, **kwargs: Any) -> None:
        if entry.name not in marked:
            lead.check()
        marked.clear()
        apply_entry(entry, *args, **kwargs)

    scheduler.reserve, scheduler.apply_entry = reserve_while_leading, apply_while_leading


def _configured_scheduler(app: Any) -> Any:
    name = app.conf.get("holdfast_beat_scheduler") or app.conf.beat_scheduler
    scheduler = symbol_by_name(name, aliases=dict(load_extension_class_names("celery.beat_schedulers")))
    return PersistentScheduler if issubclass(scheduler, LeaderScheduler) else scheduler

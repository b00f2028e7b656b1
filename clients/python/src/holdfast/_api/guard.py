"""What sync and async guards share: everything that does not wait."""

from __future__ import annotations

import logging
import os
import socket
import threading
import warnings
import weakref
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import NoReturn

from .._core.hold import Hold
from .._core.target import Target
from .._core.tasks import Operation
from .._io.engine import Engine
from .._io.runtime import Runtime
from ..errors import HoldfastError, LockLost, LossReason
from .waiting import current_task

log = logging.getLogger("holdfast")


class Guard:
    """A lease that renews itself: of locks, of a lead or of a session. Any thread or task may use it."""

    def __init__(self, runtime: Runtime, target: Target, session: SessionGuard | None) -> None:
        self._runtime = runtime
        self._engine: Engine = runtime.engine()
        self._session = session  # Keeps the session from being collected while its locks are in use.
        if session:
            session.check()
        self.owner: str = target.fields.get("owner", session.owner if session else _default_owner(runtime, target))
        target = replace(target, fields={**target.fields, "owner": self.owner})
        self._hold: Hold = Hold(self._engine.core, target, session._hold if session else None)
        self._engine.track(self._hold)
        self._finalizer = weakref.finalize(self, _on_collected, self._engine, self._hold)
        self._finalizer.atexit = False

    def check(self) -> None:
        """Raises `LockLost` unless the lease is in force. It reads the clock and sends nothing."""
        if not self.is_held:
            raise self._hold.error(self.loss_reason or "released")

    @property
    def is_held(self) -> bool:
        """False after a loss, and from the start of a release."""
        hold = self._hold
        return not (self._engine.is_inherited or hold.is_releasing or hold.lease.ending(self._engine.now()))

    @property
    def loss_reason(self) -> LossReason | None:
        """Why the lease was lost. None while it is held, and after its release."""
        return "forked" if self._engine.is_inherited else self._hold.loss(self._engine.now())

    @property
    def time_left(self) -> float:
        """For how many seconds the lease is safe without another renewal."""
        return max(self._hold.lease.deadline() - self._engine.now(), 0.0) if self.is_held else 0.0

    @property
    def ttl(self) -> float:
        """The length of the lease in seconds."""
        return self._hold.grant.ttl

    @property
    def token(self) -> str:
        """The secret that renews and releases. Do not log it."""
        return self._hold.token

    def __repr__(self) -> str:
        state = "held" if self.is_held else f"lost ({self.loss_reason})" if self.loss_reason else "released"
        return f"<{type(self).__name__} of {self._hold.target.label}: {state}>"

    def __reduce__(self) -> NoReturn:
        self._runtime.__reduce__()

    def _needs_release(self) -> bool:
        """A forked child leaves its parent's lock alone."""
        return not self._engine.is_inherited and self._hold.lease.ending(self._engine.now()) != "finished"

    def _releasing(self, *, done: bool) -> Operation[None]:
        if done and "once" not in self._hold.target.fields:
            raise ValueError("done=True needs a lock that was acquired with once")
        if self.loss_reason == "closed":
            raise self._hold.error("closed")
        self._hold.is_releasing = True
        return self._hold.release(done=done)

    def _completes_run(self, error: BaseException | None) -> bool:
        succeeded = error is None or (isinstance(error, SystemExit) and error.code in (None, 0))
        return succeeded and "once" in self._hold.target.fields

    @contextmanager
    def _leaving(self, body_error: BaseException | None) -> Iterator[None]:
        """Surrounds the release at the end of `with`. Only a loss is raised, and never in place of the body's error."""
        reason = self.loss_reason
        try:
            yield
        except HoldfastError as error:
            lost = self._hold.error(reason) if reason else error
            if not isinstance(lost, LockLost):
                log.warning("%s may stay taken until its lease ends: %s", self._hold.target.label, error)
            elif body_error is None:
                raise lost from None
            elif not isinstance(body_error, LockLost):
                log.warning("%s", lost)
                if hasattr(body_error, "add_note"):
                    body_error.add_note(f"Also: {lost}")


class LockGuard(Guard):
    """The guard of one lock, of many, or of a lead."""

    @property
    def name(self) -> str:
        """The name of the lock, or of the first one."""
        return self._hold.target.name

    @property
    def fence(self) -> int:
        """The fencing token of the lock, or of the first one. Send it with every write."""
        return self._hold.grant.fences[self.name]

    @property
    def fences(self) -> dict[str, int]:
        """The fencing token of each lock."""
        return dict(self._hold.grant.fences)

    @property
    def slots(self) -> list[int]:
        """The numbers of the permits, from 0. Empty without permits, and before cluster version 3."""
        return self.slots_of(self.name)

    def slots_of(self, name: str) -> list[int]:
        """The numbers of the permits of one lock among many."""
        return list(self._hold.grant.slots[name])


class SessionGuard(Guard):
    """The guard of a session."""

    @property
    def id(self) -> str:
        """The session's public id."""
        return self._hold.grant.session_id


def _default_owner(runtime: Runtime, target: Target) -> str:
    """The service's deadlock search takes one owner for one worker, so each thread and task gets its own."""
    if runtime.settings.owner:
        return runtime.settings.owner
    process = runtime.settings.process_label or f"{socket.gethostname()}:{os.getpid()}"
    if target.kind == "election":
        return process
    if task := current_task():
        return f"{process}/task-{id(task):x}"
    thread = threading.get_ident()
    return process if thread == threading.main_thread().ident else f"{process}/thread-{thread:x}"


def _on_collected(engine: Engine, hold: Hold) -> None:
    """The work may continue without its guard, so the lock is not released."""
    if engine.is_inherited or hold.session or hold.is_releasing or hold.lease.ending(engine.now()):
        return
    engine.post(lambda: hold.lease.end("dropped"))
    if not hold.is_granted:
        return
    message = f"the guard of {hold.target.label} was collected without a release; its lease will run out. Use `with`"
    log.warning("%s", message)  # Python hides a ResourceWarning by default.
    warnings.warn(message, ResourceWarning, stacklevel=1)

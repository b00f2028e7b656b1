"""A claim is the result of one acquire. Reentrant claims share a hold, and the last one to close releases it."""

import _thread
import asyncio
import itertools
import os
import threading
import weakref
from collections.abc import Callable
from functools import partial

from .._core.hold import Hold
from .._core.target import Target
from .._io.engine import Engine
from .._io.runtime import Runtime
from . import unguarded
from .place import Place
from .waiting import Body, call_in_loop

# Reentrant, because the garbage collector can end a block in the middle of any code. Nothing waits while it is held.
mutex = _thread.RLock()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=mutex._at_fork_reinit)  # type: ignore[attr-defined]

_numbers = itertools.count()


class Claim:
    """Guards and lock objects keep their claims alive. Everything else refers to them weakly."""

    def __init__(self, kept: KeptHold, target: Target, place: Place, *, is_block: bool) -> None:
        self.kept = kept
        self.target = target
        self.place = place
        self.is_block = is_block
        """Whether the end of a `with` releases it."""
        self.guard: Callable[[], object] = lambda: None
        """The guard that the caller got, while the caller keeps it."""
        self.body: Body | None = None
        self.number = next(_numbers)
        self.is_reentry = bool(kept.open_claims)
        kept.open_claims.append(self.number)

    @property
    def is_released(self) -> bool:
        return self.kept.hold.is_releasing or self.number not in self.kept.open_claims

    @property
    def is_open(self) -> bool:
        """True until the claim's release begins, even if the lock was lost."""
        return not (self.is_released or self.kept.engine.is_inherited or self.kept.hold.is_detached)

    @property
    def is_held(self) -> bool:
        return self.is_open and not self.kept.hold.lease.ending(self.kept.engine.now())

    @property
    def is_innermost(self) -> bool:
        """Whether the claim is open, and no other claim has reentered it."""
        return self.is_open and self.kept.open_claims[-1:] == [self.number]

    def reenter(self, target: Target, place: Place, *, is_block: bool) -> Claim | None:
        """Returns a nested claim, or None if there already is one: two tasks must not share their parent's lock."""
        with mutex:
            return Claim(self.kept, target, place, is_block=is_block) if self.is_innermost else None

    def close(self) -> bool:
        """Closes the claim, and returns whether it was the last one using the hold."""
        with mutex:
            self.kept.open_claims[:] = [it for it in self.kept.open_claims if it != self.number]
            return not self.kept.open_claims


class KeptHold:
    """A hold that is renewed for at least as long as this object lives."""

    def __init__(self, runtime: Runtime, target: Target, session: KeptHold | None) -> None:
        self.runtime = runtime
        engine = runtime.engine()
        # A session's locks stay on its engine, even if that engine has just failed.
        self.engine: Engine = session.engine if session else engine
        self.open_claims: list[int] = []
        self.can_see_loss = False
        """Whether the holder listens for a loss, or has been told that its client is closed."""
        self.session = session  # Keeps the session from being collected while its locks are in use.
        self.hold: Hold = Hold(self.engine.core, target, session.hold if session else None)
        self.listeners = LossListeners()
        self.hold.on_loss = partial(_on_loss, self.engine, weakref.ref(self.hold), self.listeners)
        self.engine.holders.track(self.hold)
        self.finalizer = weakref.finalize(self, unguarded.on_collected, runtime, self.engine, self.hold)
        self.finalizer.atexit = False


class LossListeners:
    """The events and tasks to notify of a loss. The engine keeps them alive, so they must not refer to claims."""

    def __init__(self) -> None:
        self.event = threading.Event()
        self.loop_events: dict[asyncio.AbstractEventLoop, asyncio.Event] = {}
        self.bodies: dict[weakref.ref[Body], asyncio.AbstractEventLoop] = {}

    def notify(self, *, cancels: bool) -> None:
        self.event.set()
        for loop, event in self.loop_events.copy().items():
            call_in_loop(loop, event.set)
        for body, loop in self.bodies.copy().items() if cancels else ():
            call_in_loop(loop, partial(_cancel, body))


def _cancel(reference: weakref.ref[Body]) -> None:
    if body := reference():
        body.cancel()


def _on_loss(engine: Engine, reference: weakref.ref[Hold], listeners: LossListeners) -> None:
    hold = reference()
    try:
        # Do not log a deliberate close. A lost session or a failed engine is logged once, rather than for each lock.
        if hold and (reason := hold.loss(engine.core.now)) and (hold.failure or reason not in ("closed", "session")):
            engine.log.warning(str(hold.error(reason)))
    finally:
        listeners.notify(cancels=not (hold and hold.is_releasing))

"""Locks, elections and sessions for synchronous code."""

import sys
import threading
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING, Any, Literal, Self, overload

from .._core import queries
from .._core.target import Target
from .._core.values import Duration
from .._io.runtime import Source
from ..errors import ClientClosed, LockBusy
from . import completion
from .factory import LockFactory
from .guard import Guard, LockGuard, SessionGuard
from .place import Place
from .request import LockRequest
from .transactions import warn_if_uncommitted


class SyncGuard(Guard):
    """A guard whose calls block. `with` releases it."""

    @property
    def lost(self) -> threading.Event:
        """Set when the lease is lost. Use `held.lost.wait(5)` to sleep but wake up early on a loss."""
        completion.note_listener(self._claim)
        event = self._claim.kept.listeners.event
        if self.loss_reason and not event.is_set():
            event.set()
        return event

    def release(self, *, done: bool = False) -> None:
        """Releases the lock, or raises `LockLost`. `done=True` completes a `once` run. Safe to call again."""
        if operation := self._begin_release(done=done):
            self._engine.run(operation, shielded=True)
            warn_if_uncommitted(self._hold.target.label)

    def __enter__(self) -> Self:
        self._begin_block()
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        with self._leaving(error):
            self.release(done=completion.completes_run(self._claim, error))


class Lock[G: SyncGuard](LockRequest[G]):
    """A lock to use in `with`, or with `acquire()` and `release()`. Threads may share it."""

    _blocks_thread = True

    @overload
    def acquire(self, blocking: Literal[True] | None = None, timeout: Duration | None = None) -> G: ...
    @overload
    def acquire(
        self, blocking: bool | None = None, timeout: Duration | None = None, *, blocking_timeout: Duration | None = None
    ) -> G | Literal[False]: ...
    def acquire(
        self, blocking: bool | None = None, timeout: Duration | None = None, *, blocking_timeout: Duration | None = None
    ) -> G | Literal[False]:
        """Acquires the lock and returns its guard. It is renewed until you release this object or the guard.

        The arguments override `wait`. If the lock stays busy, this returns False with `blocking=False` or
        `blocking_timeout`. Otherwise it raises `LockBusy`, even with `timeout`, as code written for kazoo expects.
        """
        try:
            return self._hand_out(self._acquire(self._with_wait(blocking, timeout, blocking_timeout), is_block=False))
        except LockBusy:
            if blocking is False or blocking_timeout is not None:
                return False
            raise

    def release(self, *, done: bool = False) -> None:
        """Releases the caller's latest `acquire()`. Raises `LockLost` if the lock was already lost."""
        with ExitStack() as releases:
            for claim in self._claims.for_release(Place()):
                releases.callback(self._guard(claim).release, done=done)

    def locked(self) -> bool:
        """Asks the cluster whether any client holds the lock, or one of these locks."""
        with completion.noting_close():
            engine = self._source().engine()
            return any(engine.run(queries.get(engine.core, name)).holders for name in self._target.shares)

    def __enter__(self) -> G:
        return self._acquire(self._target, is_block=True)

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if sys.is_finalizing():  # The exit handler has dealt with the block of a suspended generator.
            return
        with ExitStack() as exits:
            for claim in self._claims.for_exit(Place()):
                exits.callback(self._guard(claim).__exit__, kind, error, traceback)

    if not TYPE_CHECKING:

        async def __aenter__(self):
            raise TypeError("this lock would block the event loop; use `async with locks.aio.lock(...)`")

        __aexit__ = __aenter__

    def _acquire_for_block(self) -> G:
        """For a caller that enters the guard next. If it is interrupted before that, the lease expires."""
        return self._acquire(self._target, is_block=False)

    def _acquire(self, target: Target, *, is_block: bool) -> G:
        guard, check = self._begin(target, is_block=is_block)
        engine, hold = guard._engine, guard._hold
        try:
            if not hold.is_granted:
                if self._on_wait and target.may_wait and (holder := engine.run(hold.find_blocker())):
                    self._on_wait(holder)
                engine.run(hold.acquire(), check=check)
            return self._keep(guard)
        except BaseException:
            if self._give_up(guard):
                with suppress(ClientClosed):
                    engine.run(hold.abandon(), shielded=True)
            raise


class Held(SyncGuard, LockGuard):
    """The guard of one or more held locks."""


class Leadership(Held):
    """The leadership of an election. Release it to resign."""

    def proclaim(self, value: object) -> None:
        """Changes the value that others see: any JSON of at most 1024 bytes."""
        self.check()
        self._engine.run(self._hold.proclaim(value))

    def hand_over(self, to: str) -> None:
        """Transfers leadership to the candidate with owner `to`.

        Stop the leader's work first. If this raises `Refused`, you are still the leader.
        """
        self.check()
        self._engine.run(self._hold.hand_over(to), shielded=True)


class Session(SyncGuard, SessionGuard, LockFactory[Lock[Held]]):
    """One lease shared by all locks acquired through its `lock` method. Releasing it releases them all."""

    def _lock(self, name: str, options: Mapping[str, Any]) -> Lock[Held]:
        options = {**options, "session": self}
        source = Source(lambda: self._claim.kept.runtime, is_fixed=True)
        return Lock(source, Held, Target.of("lock", [name], options), options)

"""Locks, leads and sessions for code that blocks."""

from __future__ import annotations

import sys
import threading
from contextlib import suppress
from typing import TYPE_CHECKING, TypeVar

from .._core.target import Target
from .._io.runtime import Runtime
from ..errors import ClientClosed
from .guard import Guard, LockGuard, SessionGuard
from .request import LockOptions, LockRequest

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack


class SyncGuard(Guard):
    """A guard whose calls block. `with` releases it."""

    def __init__(self, runtime: Runtime, target: Target, session: SessionGuard | None) -> None:
        super().__init__(runtime, target, session)
        self._lost = threading.Event()
        self._hold.on_loss = self._lost.set

    @property
    def lost(self) -> threading.Event:
        """Set when the lease is lost. `held.lost.wait(5)` is a sleep that a loss ends."""
        if self.loss_reason and not self._lost.is_set():
            self._lost.set()
        return self._lost

    def release(self, *, done: bool = False) -> None:
        """Frees the lock, or raises `LockLost`. `done` completes a run with `once`. It may be called again."""
        if self._needs_release():
            self._engine.run(self._releasing(done=done), shielded=True)

    def __enter__(self) -> Self:
        self.check()
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        with self._leaving(error):
            self.release(done=self._completes_run(error))


G = TypeVar("G", bound=SyncGuard)


class Lock(LockRequest[G]):
    """`with` acquires and releases. It is reusable, and not reentrant."""

    def acquire(self) -> G:
        """Returns the guard. Keep it, and call its `release`."""
        return self._acquire(None)

    def __enter__(self) -> G:
        return self._acquire(threading.get_ident())

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if not sys.is_finalizing():  # The exit handler has dealt with the block of a suspended generator.
            self._pop_entered(threading.get_ident()).__exit__(kind, error, traceback)

    def _acquire(self, entered_by: int | None) -> G:
        guard = self._new_guard()
        engine, hold = guard._engine, guard._hold
        try:
            if self._on_wait and (holder := engine.run(hold.find_blocker())):
                self._on_wait(holder)
            engine.run(hold.acquire())
            guard.check()
            if entered_by is not None:
                self._entered[guard] = entered_by
            return guard
        except BaseException:
            self._entered.pop(guard, None)
            guard._finalizer.detach()
            with suppress(ClientClosed):
                engine.run(hold.abandon(), shielded=True)
            raise


class Held(SyncGuard, LockGuard):
    """One lock that is held, or many."""


class Leadership(Held):
    """The lead in an election. Releasing it resigns."""

    def proclaim(self, value: object) -> None:
        """Changes the value that others see: any JSON of at most 1024 bytes."""
        self.check()
        self._engine.run(self._hold.proclaim(value))

    def hand_over(self, to: str) -> None:
        """Gives the lead to the candidate of this owner. Stop leading first. After `Refused` this one still leads."""
        self.check()
        self._engine.run(self._hold.hand_over(to), shielded=True)


class Session(SyncGuard, SessionGuard):
    """One lease for many locks. Releasing it frees them all."""

    def lock(self, name: str, **options: Unpack[LockOptions]) -> Lock[Held]:
        """A lock that this session keeps."""
        return Lock(self._runtime, Held, "lock", [name], {**options, "session": self})

"""Tracks the users of each hold, and cleans up holds when the client closes or the process exits."""

import threading
from collections.abc import Callable
from dataclasses import dataclass, field

from .._core.calls import Core
from .._core.hold import Hold
from .._core.tasks import Operation, Wait


@dataclass(frozen=True)
class Caller:
    """The current thread, and the `id` of its asyncio task if it can let other tasks run."""

    task: int | None = None
    thread: threading.Thread = field(default_factory=threading.current_thread)

    def blocks(self, other: Caller) -> bool:
        """Whether the other cannot continue while this one waits."""
        return self.thread is other.thread and (self.task is None or other.task in (None, self.task))


class Holders:
    """Any thread may call the methods that do not return an `Operation`, except for `lose_all`."""

    def __init__(self, core: Core, warn: Callable[[str], object]) -> None:
        self._core = core
        self._warn = warn
        self._callers: dict[Hold, Caller] = {}
        self._is_closing = False

    def track(self, hold: Hold) -> None:
        """Remembers a new hold until it ends."""
        hold.lease.ended.listeners[self] = lambda: self._forget(hold)
        self._callers[hold] = Caller()

    def begin_block(self, hold: Hold, caller: Caller) -> None:
        hold.has_block = True
        self._callers[hold] = caller
        if hold.lease.ended.done:
            self._forget(hold)

    def holds(self) -> list[Hold]:
        """The attempts and holds that have not ended."""
        return list(self._callers.copy())

    def has_block_of(self, caller: Caller) -> bool:
        """Whether the caller would wait for itself."""
        return any(_is_working(hold) and caller.blocks(it) for hold, it in self._callers.copy().items())

    def close(self, caller: Caller, until: float) -> Operation[None]:
        """Tells all holders to stop, waits for their blocks, and then frees the locks."""
        core, holds = self._core, self.holds()
        self._is_closing = True
        for hold in reversed(holds):  # A lock ends before its session, so that its reason is "closed" too.
            hold.lease.end("closed")
        tasks = [core.spawn(it.release_after_work() if it.is_granted else it.abandon()) for it in holds]
        for hold in filter(_is_working, holds):
            yield Wait(hold.work_ended, until=until)
        core.cancel(*tasks)
        if any(map(_is_working, holds)):
            self._warn("work is still running after close(), so its locks stay held until their leases expire")
            yield from self._abandon([it for it in holds if it.work_ended.done or not it.is_granted])
        else:
            yield from self.abandon_unused(caller)

    def abandon_unused(self, caller: Caller) -> Operation[None]:
        """Frees all locks, except those that another running thread may still work under: their leases expire."""
        callers = self._callers.copy()
        of_others = [hold for hold, it in callers.items() if it.thread is not caller.thread and it.thread.is_alive()]
        in_use = {hold for hold in of_others if hold.is_granted and not hold.work_ended.done}
        in_use |= {hold.session for hold in in_use if hold.session}
        for hold in in_use:
            hold.lease.end("closed")
        yield from self._abandon([hold for hold in callers if hold not in in_use])

    def lose_all(self) -> None:
        """Tells all holders to stop, and releases nothing. It can be called again if it fails."""
        self._is_closing = True
        for hold in reversed(self.holds()):
            hold.lease.end("closed")
            if hold.is_granted and hold.loss(self._core.now):
                hold.on_loss()

    def _abandon(self, holds: list[Hold]) -> Operation[None]:
        for task in [self._core.spawn(hold.abandon("closed")) for hold in holds]:
            yield Wait(task)

    def _forget(self, hold: Hold) -> None:
        if not self._is_closing:
            self._callers.pop(hold, None)


def _is_working(hold: Hold) -> bool:
    return hold.has_block and not hold.work_ended.done

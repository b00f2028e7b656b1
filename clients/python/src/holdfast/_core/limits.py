"""Limits the acquires in flight, so that many waiters still leave file descriptors for the renewals."""

from weakref import WeakValueDictionary

from .tasks import Operation, Signal, Wait

DESCRIPTORS_MIN = 32
DESCRIPTORS_MAX = 32_768


def short_calls_max(descriptors: int) -> int:
    """How many renewals, releases or other calls that do not wait run at a time."""
    return min(descriptors // 16, 32)


class Limits:
    """`waits` is for waits in the cluster, `polls` for waiters without such a permit, and `tries` for the rest."""

    def __init__(self, descriptors: int) -> None:
        self.waits = Semaphore(descriptors // 8)
        self.polls = Semaphore(descriptors // 32)
        self.tries = Semaphore(short_calls_max(descriptors))
        self._waits_per_lock = descriptors // 32
        self._by_lock: WeakValueDictionary[tuple[str, ...], Semaphore] = WeakValueDictionary()

    def of_lock(self, names: tuple[str, ...]) -> Semaphore:
        """The permits that the waiters for the same locks share."""
        return self._by_lock.setdefault(names, Semaphore(self._waits_per_lock))


class Semaphore:
    """Gives out its permits in order of arrival."""

    def __init__(self, permits: int) -> None:
        self.queue: dict[Signal, None] = {}
        self._free = permits

    def run[T](self, operation: Operation[T], *, until: float) -> Operation[T | None]:
        """Runs the operation with a permit. Returns None if there was none in time."""
        turn = Signal()
        self.queue[turn] = None
        self._grant_next()
        try:
            yield Wait(turn, until=until)
            return (yield from operation) if turn.done else None
        finally:
            self.queue.pop(turn, None)
            if turn.done:
                self._free += 1
                self._grant_next()

    def _grant_next(self) -> None:
        if self._free and self.queue:
            turn = next(iter(self.queue))
            del self.queue[turn]
            self._free -= 1
            turn.fire()

"""Matches a `release()` or block exit to its claim when several callers share one lock object."""

import weakref

from .._io.log import log
from .claim import Claim, mutex
from .place import Place, Worker


class OpenClaims:
    """Keeps claims alive, so that a lock is renewed even if the caller drops the guard returned by `acquire()`."""

    def __init__(self, label: str) -> None:
        self._label = label
        self._blocks: dict[Claim, None] = {}
        self._acquired: dict[Claim, None] = {}
        self._unmatched_exits = 0
        self._unmatched_releases = 0
        self._callers: weakref.WeakSet[Worker] = weakref.WeakSet()

    def note_attempt(self, place: Place) -> None:
        """A `finally` after a failed acquire must not release the hold of another caller."""
        with mutex:
            self._callers.add(place.worker)
            self._acquired = {it: None for it in self._acquired if it.is_open}

    def add(self, claim: Claim) -> None:
        with mutex:
            (self._blocks if claim.is_block else self._acquired)[claim] = None

    def discard(self, claim: Claim) -> None:
        with mutex:
            self._blocks.pop(claim, None)
            self._acquired.pop(claim, None)

    def own(self, place: Place) -> Claim | None:
        """The caller's newest claim that is not released."""
        with mutex:
            self._acquired = {it: None for it in self._acquired if not it.is_released}  # By their guards.
            return _own(self._acquired, place) or _own({it: None for it in self._blocks if not it.is_released}, place)

    def for_release(self, place: Place) -> list[Claim]:
        """As with `threading.Lock`, a thread that has never acquired may release for another one."""
        with mutex:
            if claim := self.own(place):
                self._acquired.pop(claim, None)
                return [claim, *self._settled()]
            if len(self._acquired) <= self._unmatched_releases or place.worker in self._callers:
                raise RuntimeError(f"cannot release {self._label}: this caller has not acquired it with this object")
            self._unmatched_releases += 1
            claims = self._settled()
        return claims or self._postpone()

    def for_exit(self, place: Place) -> list[Claim]:
        """The block's own claim comes first."""
        with mutex:
            if claim := _own(self._blocks, place):
                del self._blocks[claim]
                # The block may have called `release()`, and then `acquire()`.
                again = _own(self._acquired, place) if claim.is_released else None
                if again and again.number > claim.number:
                    del self._acquired[again]
                    return [claim, again, *self._settled()]
                return [claim, *self._settled()]
            if len(self._blocks) <= self._unmatched_exits:
                raise RuntimeError(f"cannot exit a `with` block of {self._label} that was never entered")
            self._unmatched_exits += 1
            claims = self._settled()
        return claims or self._postpone()

    def _settled(self) -> list[Claim]:
        """Claims that cannot be told apart are released together, when all of their users have left."""
        claims: list[Claim] = []
        if self._unmatched_exits >= len(self._blocks):
            claims, self._blocks, self._unmatched_exits = list(self._blocks), {}, 0
        if self._unmatched_releases >= len(self._acquired):
            claims, self._acquired, self._unmatched_releases = [*claims, *self._acquired], {}, 0
        return claims

    def _postpone(self) -> list[Claim]:
        log.warning(
            "cannot tell which hold of %s to release, so it is kept until all users of this lock object finish; "
            "release the hold itself instead, or call lock() for each holder",
            self._label,
        )
        return []


def _own(claims: dict[Claim, None], place: Place) -> Claim | None:
    """The newest claim of the same generator, or else of the same worker."""
    of_worker = [it for it in claims if it.place.worker is place.worker]
    of_generator = [it for it in (claims if place.generator else of_worker) if it.place.generator == place.generator]
    return next(reversed(of_generator or of_worker or [it for it in claims if it.place.helps(place)]), None)

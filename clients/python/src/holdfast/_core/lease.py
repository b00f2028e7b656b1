"""Tracks how long a holder may rely on its lease.

The holder must stop before the cluster can grant the lock to another client. The deadline therefore counts from when
the last successful request was sent, minus a margin for stopping and for clock drift. Once a loss has been reported, it
is final, even if a renewal succeeds later.
"""

import math
from dataclasses import dataclass
from typing import Literal

from ..errors import LockLost, LossReason
from .tasks import Signal

Ending = LossReason | Literal["finished"]
"""`finished`: the service has confirmed the holder's own release."""

LOSS_BY_CODE: dict[str, LossReason] = {
    "lease_expired": "expired",
    "session_expired": "expired",
    "lease_released": "released",
    "lease_forced": "forced",
    "not_holder": "not_holder",
    "session_not_found": "not_holder",
    "session_not_yours": "not_holder",
}
_EXPLANATIONS: dict[LossReason, str] = {
    "deadline": "no renewal was confirmed before the deadline",
    "expired": "its lease has expired",
    "released": "it was released",
    "forced": "an operator revoked it",
    "not_holder": "the cluster has no record of this hold",
    "max_hold": "it reached its maximum hold time (max_hold)",
    "session": "its session has ended",
    "dropped": "its guard was garbage-collected, or its event loop was closed, without a release",
    "forked": "it belongs to the parent process",
    "closed": "its client was closed",
    "detached": "it was detached so that another process can take it over",
}


@dataclass(frozen=True)
class Grant:
    """The response to an acquire or a renewal. `fences` and `slots` are empty for a session."""

    ttl: float
    max_left: float
    fences: dict[str, int]
    slots: dict[str, list[int]]
    owner: str
    session_id: str
    forced_fences: frozenset[int]


class Lease:
    """The deadline of a hold or a session. Any thread may call `deadline` and `ending`."""

    def __init__(self, session: Lease | None) -> None:
        self.ended = Signal()
        self._session = session
        self._expiry = math.inf
        self._max_hold_end = math.inf
        # The first item counts. Appending is atomic, so signal handlers and forked children need no mutex.
        self._endings: list[Ending] = []

    def extend(self, sent: float, grant: Grant) -> None:
        if grant.max_left < math.inf:
            # Every response gives a safe estimate of the same moment, so a slow renewal must not bring it forward.
            end = local_deadline(sent, grant.max_left)
            self._max_hold_end = max(end, self._max_hold_end) if self._max_hold_end < math.inf else end
        self._expiry = local_deadline(sent, grant.ttl)

    def deadline(self) -> float:
        return min(self._session.deadline() if self._session else self._expiry, self._max_hold_end)

    def ending(self, now: float) -> Ending | None:
        """None while the lease is valid. Once it has returned an ending, it always returns that one."""
        if not self._endings:
            if self._session and self._session.ending(now):
                self._endings.append("session")
            elif now >= (deadline := self.deadline()):
                self._endings.append("max_hold" if deadline == self._max_hold_end else "deadline")
        return self._endings[0] if self._endings else None

    def detach(self) -> bool:
        """Returns False if the lease already ended. Thread-safe, but the caller must make the core fire `ended`."""
        self._endings.append("detached")
        return self.is_detached

    @property
    def is_detached(self) -> bool:
        return self._endings[:1] == ["detached"]

    def end(self, ending: Ending) -> None:
        self._endings.append(ending)
        self.ended.fire()


def local_deadline(sent: float, ttl: float) -> float:
    """The leader got the request after `sent`. The margin leaves time to stop, and allows 0.1 % of clock drift."""
    return sent + ttl * 0.999 - min(max(ttl / 20, 0.02), 1)


def lock_lost(label: str, reason: LossReason, detail: str = "") -> LockLost:
    return LockLost(f"{label} is not held: {_EXPLANATIONS[reason]}" + (f" ({detail})" if detail else ""), reason)

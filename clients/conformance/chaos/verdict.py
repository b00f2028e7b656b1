"""Checks the intervals in which clients believed they held a lock. Times are seconds on the judge's clock."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise

from witness import Witness


@dataclass
class Span:
    """One hold, as its client saw it. The client's belief covers the whole span, however slow the judge is."""

    client: str
    lock: str
    fence: int
    ttl: float
    start: float
    """When the judge had read the grant."""
    end: float
    """The time just before the last check that returned "held", or `start` if there was none."""
    must_last: bool = False
    """Whether losing the lock is a violation, unless `nodes` had an outage."""
    nodes: Sequence[str] = ()
    """The nodes that the client's endpoints lead to."""
    lost_at: float | None = None
    reason: str = ""

    def __str__(self) -> str:
        return f"{self.client} (fence {self.fence}, from {self.start:.3f} to {self.end:.3f})"


def violations(spans: Sequence[Span], witness: Witness) -> Iterator[str]:
    """Yields one line for each violation, starting with the name of the failed check."""
    held = sorted((it for it in spans if it.end > it.start), key=lambda it: it.start)
    for lock in sorted({it.lock for it in held}):
        for earlier, later in pairwise(it for it in held if it.lock == lock):
            if later.start < earlier.end:
                yield f"one_holder: {lock} was held by both {earlier} and {later}"
            if later.fence <= earlier.fence:
                yield f"fence_order: the fence of {lock} did not rise from {earlier} to {later}"
    for span in spans:
        if span.must_last and span.lost_at is not None:
            outage = longest_outage(witness.commits(span.nodes), span.lost_at - span.ttl, span.lost_at)
            # A third of the lease passes before a renewal is due, and the client gets another third for its retries.
            if outage < span.ttl / 3:
                yield (
                    f"nothing_lost: {span} lost {span.lock} ({span.reason}), "
                    f"although its nodes never paused for more than {outage:.1f} s of its {span.ttl:g} s lease"
                )


def longest_outage(commits: Sequence[float], start: float, end: float) -> float:
    """The longest time without a commit from `start` to `end`. What came before the first commit is unknown."""
    gaps = pairwise([*commits, math.inf])
    return max(min(later, end) - max(earlier, start) for earlier, later in gaps)

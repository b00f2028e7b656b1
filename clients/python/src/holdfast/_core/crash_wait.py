"""Finds out whether the holder of a scheduled job is alive, before a call skips that job.

A scheduler's retry of a crashed job finds the lock held by the dead process. A call with `once` and the default
wait therefore reads the lock until the holder has renewed its lease, which proves that it is alive, or is gone. The
call never decides by its own clock, because a lease stands still during an outage. It does not join the queue either,
so it has nothing to release if it is cancelled.

The holder of such a call renews early, so that the other machines can skip the job soon.
"""

from functools import partial

from ..errors import LockBusy, Unreachable
from ..models import LockInfo, parse
from .calls import Core, Retries
from .lease import Grant
from .target import Target
from .tasks import Operation, Wait
from .values import whole_ms
from .wire import Failure, RateLimited, Request, named_path

# A call waits only if the holder's lease, its lock-delay and the margin fit into the maximum.
_MARGIN_MS = 2_000
_WAIT_MAX_MS = 60_000
_READ_PAUSE_MIN = 0.1
_READ_PAUSE_MAX = 2.0
_RENEWAL_PAUSE_MIN = 0.25


def wait_for_holder(core: Core, target: Target, busy: LockBusy) -> Operation[bool]:
    """Returns True if the call should try once more, and False if it should report `busy`."""
    if not _should_wait(core, target, busy):
        return False
    began = core.now
    lock = yield from _read(core, target.name, began)
    watched = {it.fence for it in lock.holders if _ends_soon(target, it.expires_in_ms)}
    if busy.holder:
        watched.add(busy.holder.fence)
    ends = _lease_ends(lock)
    undecided = watched & _fences(lock)
    while undecided or lock.delay_ms:
        yield Wait(until=core.now + _read_pause(core.now - began))
        lock = yield from _read(core, target.name, began)
        renewed = {fence for fence, end in _lease_ends(lock).items() if end > ends.get(fence, end)}
        ends |= _lease_ends(lock)
        undecided = (undecided & _fences(lock)) - renewed
    return bool(watched - _fences(lock) or not watched or busy.problem.get("delay_ms"))


def renews_early(target: Target, grant: Grant) -> bool:
    """Whether other machines that make the same call would wait for this hold's renewal."""
    return target.outwaits_crash and _ends_soon(target, whole_ms(grant.ttl))


def early_renewal_pause(held_for: float) -> float:
    return max(held_for / 4, _RENEWAL_PAUSE_MIN)


def _should_wait(core: Core, target: Target, busy: LockBusy) -> bool:
    if not target.outwaits_crash or (busy.problem.get("delay_ms") or 0) + _MARGIN_MS > _WAIT_MAX_MS:
        return False
    holder = busy.holder
    return not holder or (_may_have_crashed(core, target, holder.fence) and _ends_soon(target, holder.expires_in_ms))


def _may_have_crashed(core: Core, target: Target, fence: int) -> bool:
    """False for this process, an enclosing `holdfast lock`, and a Redis key, whose fence is 0."""
    is_enclosing = any(it.fence == fence for it in core.config.enclosing_holds)
    return not (fence == 0 or is_enclosing or (target.is_held_here and target.is_held_here(fence)))


def _ends_soon(target: Target, lease_ms: int) -> bool:
    """The holder runs the same job, so it has the caller's lock-delay."""
    delay_ms: int = target.fields.get("delay_ms", 0)
    return lease_ms + delay_ms + _MARGIN_MS <= _WAIT_MAX_MS


def _fences(lock: LockInfo) -> set[int]:
    return {it.fence for it in lock.holders}


def _lease_ends(lock: LockInfo) -> dict[int, int]:
    """When each lease ends, counted from its grant. An expired hold is left out: its sum grows without a renewal."""
    return {it.fence: it.held_ms + it.expires_in_ms for it in lock.holders if it.expires_in_ms}


def _read_pause(waited: float) -> float:
    return min(max(waited / 4, _READ_PAUSE_MIN), _READ_PAUSE_MAX)


def _read(core: Core, name: str, wait_began: float) -> Operation[LockInfo]:
    """A rate limit is not an outage, so the timeout starts again after each rate-limited response."""
    while True:
        retries = _RetriesUntilRateLimited(core, core.now + core.config.timeout)
        try:
            return (yield from core.call(Request(named_path("locks", name)), partial(parse, LockInfo), retries))[1]
        except RateLimited as limited:
            yield Wait(until=core.now + max(limited.retry_after, _read_pause(core.now - wait_began)))
        except Unreachable:
            raise Unreachable(
                f"lock {name!r} was not acquired: it was busy, and no endpoint returned a usable response while the "
                f"client checked whether its holder is alive. {retries.summary()}{core.config.unreachable_note}",
                may_have_happened=False,
            ) from None


class _RetriesUntilRateLimited(Retries):
    def after(self, node: int, failure: Failure) -> Operation[None]:
        if isinstance(failure, RateLimited):
            raise failure
        return super().after(node, failure)

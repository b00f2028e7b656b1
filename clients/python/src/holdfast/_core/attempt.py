"""Acquires a lock, retrying across endpoints and with new tokens as needed.

Waiting uses long polling. The request is sent again with the same token before a load balancer would time it out, or
when its node is no longer ready. The previous request stays open briefly, because closing it would give up the waiter's
place in the queue. Only the response to the newest request is used.
"""

import math
from dataclasses import replace
from functools import partial

from ..errors import AlreadyDone, Deadlock, HoldfastError, LockBusy, Refused, Unreachable, WaitTimeout
from ..models import Fenced, Holder, LockInfo
from . import crash_wait, queries
from .calls import PAUSE_MAX, PROBE_EVERY, TIMEOUT_MAX, Core, Retries
from .lease import LOSS_BY_CODE, Grant, lock_lost
from .target import Target
from .tasks import Operation, Task, Wait
from .wire import Failure, Json

# How late a resend may be and still keep its place in the queue. A frozen process leaves the queue after that.
_RESEND_MARGIN = 10.0
_OVERLAP = 5.0
# Extra time after a wait ends, for the node's timeout response to arrive.
_GRACE = 1.0
_POLL_PAUSE = 0.25
# Keeps all polls of a client below 200 a second.
_POLL_PAUSE_PER_WAITER = 0.005

Granted = tuple[float, Grant]


class Attempt:
    """`in_doubt` is true while the service may have a hold or a wait under `token`."""

    def __init__(self, core: Core, target: Target) -> None:
        self.token = ""
        self.in_doubt = False
        self._core = core
        self._target = target
        self._requests: list[Task[Granted]] = []
        self._may_wait = False
        self._had_contact = False
        self._failing_since: float | None = None

    @property
    def owner(self) -> str:
        return str(self._target.fields["owner"])

    @property
    def wait(self) -> float:
        return self._target.wait

    def run(self) -> Operation[Granted]:
        """Returns the send time of the successful request, and the grant."""
        if self._target.is_take_over:
            return (yield from self._take_over())
        self._began = self._core.now
        yield from self._refuse_unguarded_lock()
        try:
            return (yield from self._acquire())
        except LockBusy as busy:
            if not (yield from crash_wait.wait_for_holder(self._core, self._target, busy)):
                raise
        return (yield from self._acquire())

    def _acquire(self) -> Operation[Granted]:
        core = self._core
        self._wait_end = core.now + self._target.wait
        self._limit = max(self._wait_end + (_GRACE if self._target.wait else 0), core.now + core.config.timeout)
        asking, checking = core.spawn(self._within_limits()), core.spawn(self._refuse_wait_for_itself())
        try:
            yield Wait(asking, checking)
            if not asking.done and isinstance(checking.error, Deadlock):
                raise checking.error
            yield Wait(asking)
            return asking.result()
        finally:
            core.cancel(asking, checking)

    def _take_over(self) -> Operation[Granted]:
        """If it fails, the hold is left as it is: the caller may try again."""
        self.token = self._target.token or ""
        try:
            granted = yield from self._core.call(
                self._target.renew(self.token, ""), partial(self._target.read_grant, self.token)
            )
        except Refused as refusal:
            raise self._explain(refusal) from None
        self.in_doubt = True
        return granted

    def _within_limits(self) -> Operation[Granted]:
        """A waiter queues behind the client's other waiters for its locks. If its wait ends there, it tries once."""
        limits, target = self._core.limits, self._target
        if target.wait:
            granted = yield from limits.of_lock(tuple(target.shares)).run(self._wait_or_poll(), until=self._wait_end)
            return granted or (yield from self._poll())
        if granted := (yield from limits.tries.run(self._with_tokens(), until=self._limit)):
            return granted
        raise Unreachable("this client has too many requests in flight", may_have_happened=False)

    def _wait_or_poll(self) -> Operation[Granted]:
        """Waits in the cluster, or polls if waiters for other locks are using all the permits."""
        core, waits, pause = self._core, self._core.limits.waits, 0.0
        while True:
            granted = yield from waits.run(
                self._after_queue(may_wait=True), until=min(core.now + pause, self._wait_end)
            )
            try:
                return granted or (yield from self._poll())
            except LockBusy:
                if core.now >= self._wait_end:
                    raise
            self._had_contact, self._failing_since = True, None
            pause = _POLL_PAUSE + _POLL_PAUSE_PER_WAITER * len(waits.queue)

    def _poll(self) -> Operation[Granted]:
        if granted := (yield from self._core.limits.polls.run(self._after_queue(may_wait=False), until=self._limit)):
            return granted
        raise self._explain(WaitTimeout("", {"code": "wait_timeout"}))

    def _after_queue(self, *, may_wait: bool) -> Operation[Granted]:
        """Restarts the request timeout, so that time spent queuing in the client does not count."""
        self._may_wait = may_wait
        self._limit = max(self._limit, self._core.now + self._core.config.timeout)
        return (yield from self._with_tokens())

    def _with_tokens(self) -> Operation[Granted]:
        core = self._core
        pauses = Retries(core, math.inf)
        while True:
            self.token = self._target.token or core.random.randbytes(16).hex()
            self.in_doubt = True
            try:
                return (yield from self._with_requests())
            except Unreachable as error:
                # A caller that supplied the token is responsible for looking it up or retrying.
                self.in_doubt = (error.may_have_happened or self._had_contact) and not self._target.token
                raise
            except Refused as refusal:
                self.in_doubt = "status" not in refusal.problem
                if not self._prepare_restart(refusal):
                    raise self._explain(refusal) from None
            finally:
                core.cancel(*self._requests)
            yield pauses.pause()

    def _prepare_restart(self, refusal: Refused) -> bool:
        target, now = self._target, self._core.now
        if now + PAUSE_MAX >= self._limit:
            return False
        match refusal.code:
            case "lease_expired" | "lease_released":
                # The response with the grant was lost, and the hold has ended since.
                return not target.token
            case "wait_timeout" | "queue_full":
                return now < self._wait_end
            case "deadlock" if target.owner_after_deadlock and (owner := target.owner_after_deadlock()):
                self._target = target.with_owner(owner)
                return True
            case "limit_conflict" if target.any_limit:
                share, limit = target.shares[target.name], refusal.problem.get("limit") or 0
                self._target = replace(target, shares={target.name: {**share, "limit": limit}})
                return bool(share.get("permits", math.inf) <= limit)
            case _:
                return False

    def _with_requests(self) -> Operation[Granted]:
        core = self._core
        retries = Retries(core, self._limit)
        read = partial(self._target.read_grant, self.token)
        wait_max = core.config.long_poll + _RESEND_MARGIN if self._may_wait else 0
        while True:
            node, wait = core.node, min(max(self._wait_end - core.now, 0), wait_max)
            timeout = min(
                wait + (TIMEOUT_MAX if wait > PROBE_EVERY else retries.next_timeout()), self._limit - core.now
            )
            acquire = self._target.acquire(self.token, wait, core.now - self._began)
            newest = core.spawn(core.ask(node, acquire, read, timeout, retries.began))
            open_requests = [request for request in self._requests if not request.done]
            core.cancel(*open_requests[:-1])
            self._requests = [*open_requests[-1:], newest]
            try:
                yield from self._supervise(newest, node, wait, retries)
                if newest.done:
                    return newest.result()
            except Failure as failure:
                retries.until = self._note_failure()
                yield from retries.after(node, failure)

    def _supervise(self, request: Task[Granted], node: int, wait: float, retries: Retries) -> Operation[None]:
        """Returns when the request finishes or must be replaced."""
        core, sent = self._core, self._core.now
        successor_due = sent + core.config.long_poll if wait > core.config.long_poll else math.inf
        while True:
            yield Wait(request, until=min(core.now + PROBE_EVERY, successor_due) if wait else math.inf)
            if request.done:
                return
            if core.now >= sent + _OVERLAP:
                core.cancel(*self._requests[:-1])
            probe = core.probe(node)
            yield Wait(request, probe)
            if request.done:
                return
            if not probe.result():
                raise Failure("the node is not ready")
            self._had_contact, self._failing_since = True, None
            retries.began = core.now
            # After a failed probe, later probes may reach the node by a different route than this request.
            if core.now >= successor_due or core.probe_missed_at.get(node, -math.inf) > sent:
                return

    def _note_failure(self) -> float:
        """Records a failure, and returns the deadline for retries."""
        now = self._core.now
        if self._failing_since is None:
            if self._had_contact and now >= self._limit:
                raise WaitTimeout("the wait timed out without a response from the node", {"code": "wait_timeout"})
            self._failing_since = now
        if self._limit < math.inf:
            return self._limit
        config, is_patient = self._core.config, self._had_contact or self._target.kind == "election"
        return self._failing_since + (config.outage_max if is_patient else config.timeout)

    def _explain(self, refusal: Refused) -> HoldfastError:
        target = self._target
        if reason := LOSS_BY_CODE.get(refusal.code):
            return lock_lost(target.label, "session" if refusal.code.startswith("session") else reason)
        if isinstance(refusal, LockBusy):
            problem = {"name": target.name, **refusal.problem}
            message = f"lock {problem['name']!r} is {_obstacle(refusal)}"
            if target.wait:
                return WaitTimeout(f"{message} after waiting {target.wait:g} s", problem)
            return LockBusy(f"{message}; pass wait= to wait for it", problem)
        if isinstance(refusal, AlreadyDone):
            due = f"next run in {math.ceil(refusal.next_in)} s" if refusal.next_in else "the next run is already due"
            return AlreadyDone(f"{target.name!r} was already done by {refusal.owner!r}; {due}", refusal.problem)
        return type(refusal)(f"{target.label}: {refusal}", refusal.problem)

    def _refuse_unguarded_lock(self) -> Operation[None]:
        """Asks the cluster, because the hold may belong to another cluster, or may have been released by its token."""
        for hold in self._target.unguarded:
            if (yield from queries.check_fence(self._core, hold.name, hold.fence)):
                raise RuntimeError(
                    f"this process still holds lock {hold.name!r} (fence {hold.fence}), because the guard of an "
                    "earlier acquire was garbage-collected without a release. The lock stays held until that client "
                    "closes. Use the guard in `with`, or set max_hold"
                )

    def _refuse_wait_for_itself(self) -> Operation[None]:
        """An enclosing `holdfast lock` renews its hold until this process ends, so a wait for it would never end."""
        enclosing = self._core.config.enclosing_holds if self._target.wait else ()
        for hold in enclosing:
            if (share := self._target.shares.get(hold.name)) is None:
                continue
            lock = yield from get_patiently(self._core, hold.name)
            if any(_blocks(hold, holder, share, lock) for holder in lock.holders):
                raise Deadlock(
                    f"this process already runs under {hold.name!r} (fence {hold.fence}) and would wait for itself; "
                    "remove the inner lock or use a different name",
                    {"code": "deadlock", "cycle": [hold.name]},
                )


def get_patiently(core: Core, name: str) -> Operation[LockInfo]:
    """Returns the state of a lock, retrying for as long as the cluster is unreachable."""
    while True:
        try:
            return (yield from queries.get(core, name))
        except Unreachable:
            yield Wait(until=core.now + PAUSE_MAX)


def _blocks(hold: Fenced, holder: Holder, share: Json, lock: LockInfo) -> bool:
    if holder.fence != hold.fence or holder.releasing:
        return False
    if "permits" in share:
        return bool(lock.limit and holder.permits and share["permits"] > lock.limit - holder.permits)
    return not share.get("mode") == holder.mode == "shared"


def _obstacle(busy: LockBusy) -> str:
    if delay_ms := busy.problem.get("delay_ms"):
        return f"in a lock delay for another {delay_ms} ms because its previous holder lost it"
    return f"held by {busy.holder.owner!r} (fence {busy.holder.fence})" if busy.holder else "busy"

"""The life of a hold or a session: acquire, renew, then release or lose.

A `Hold` exists before its first request. So `abandon` can undo an acquire at any point, even if the caller was
interrupted just as the grant arrived.
"""

import math
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial

from ..errors import LockLost, LossReason, Refused, Unreachable
from ..models import Holder
from . import crash_wait
from .attempt import Attempt, Granted, get_patiently
from .calls import Core, Retries
from .lease import LOSS_BY_CODE, Grant, Lease, local_deadline, lock_lost
from .queries import field_of
from .target import Target
from .tasks import Operation, Signal, Task, Wait, describe
from .wire import named_path, post

# How long a caller waits for a best-effort release.
CLEANUP_WAIT = 1.0
_NOTICE_AFTER = 0.5


class Hold:
    """Any thread may read the attributes and call `loss` and `error`. The rest runs in the core."""

    grant: Grant

    def __init__(self, core: Core, target: Target, session: Hold | None = None) -> None:
        if session:
            proof = {"session": session.grant.session_id, "session_token": session.token}
            target = replace(target, fields={**target.fields, **proof})
        self.target = target
        self.lease: Lease = Lease(session.lease if session else None)
        self.is_granted = False
        self.is_releasing = False
        self.is_done = False
        self.has_block = False
        self.outlives_guard = False
        """Whether the application has acquired it without a block, so that only a release says when the work ends."""
        self.failure = ""
        """Describes the error that has stopped the watch of the deadline, if any."""
        self.work_ended = Signal()
        self.on_loss: Callable[[], object] = lambda: None
        self.is_orphaned: Callable[[], bool] = lambda: False
        self._core = core
        self.session = session
        self._members: set[Hold] = set()
        self._member_completions: list[Signal] = []
        self._attempt = Attempt(core, target)
        self._acquiring: Task[None] | None = None
        self._renewing: Task[None] | None = None
        self._cleanup_responded: Signal | None = None
        self._renewal_due = math.inf
        self._renewal_trouble: Callable[[], str] = str

    @property
    def token(self) -> str:
        return self._attempt.token

    @property
    def owner(self) -> str:
        return self.grant.owner if self.target.is_take_over else self._attempt.owner

    @property
    def is_detached(self) -> bool:
        return self.lease.is_detached

    def loss(self, now: float) -> LossReason | None:
        ending = self.lease.ending(now)
        return None if ending in ("finished", "detached") else ending

    def error(self, reason: LossReason) -> LockLost:
        if reason == "closed" and (failure := self.failure or self._core.failure):
            return LockLost(
                f"{self.target.label} is not held: the client's background thread failed ({failure})", reason
            )
        return lock_lost(self.target.label, reason, self._renewal_trouble() if reason == "deadline" else "")

    def acquire(self) -> Operation[None]:
        """Returns when the hold is valid. After an error, call `abandon`."""
        acquiring = self._start()
        yield Wait(acquiring, *self._session_end())
        if not acquiring.done:
            raise self.error("session")
        acquiring.result()

    def find_blocker(self) -> Operation[Holder | None]:
        """Starts the acquire. If it still waits after a moment, returns who holds the lock."""
        core, acquiring = self._core, self._start()
        yield Wait(acquiring, until=core.now + _NOTICE_AFTER)
        for name in self.target.shares:
            if acquiring.done:
                break
            looking = core.spawn(get_patiently(core, name))
            try:
                yield Wait(acquiring, looking)
            finally:
                core.cancel(looking)
            if not looking.error and looking.value.holders:
                return looking.value.holders[0]
        return None

    def release(self, *, done: bool = False) -> Operation[None]:
        """Raises `LockLost` if the hold had ended before. After another error it may be called again."""
        self.work_ended.fire()
        self._stop_using()
        if not self.lease.ending(self._core.now):
            try:
                request = self.target.release(self.token, self.grant.session_id, done=done)
                yield from self._core.call(request, self.target.read_release)
            except Unreachable, MemoryError:
                self._clean_up(done=done)
                raise
            except Refused as refusal:
                if refusal.code not in LOSS_BY_CODE:
                    raise
                self.lease.end("finished" if refusal.code == "lease_released" else LOSS_BY_CODE[refusal.code])
            else:
                self._finish()
                return
        if reason := self.loss(self._core.now):
            # The cluster may still consider the lock held, or some of the locks of a multi-lock hold.
            yield from self.abandon(reason)
            raise self.error(reason)

    def abandon(self, reason: LossReason = "released") -> Operation[None]:
        """Ends the attempt or hold, and releases anything that it left in the cluster. Never raises."""
        self._core.cancel(self._acquiring, self._renewing)
        self.lease.end(reason)
        if self._attempt.in_doubt and not self.is_detached and (self.is_granted or self.target.kind != "session"):
            yield Wait(self._clean_up(done=self.is_done), until=self._core.now + CLEANUP_WAIT)

    def end_work(self) -> None:
        """Allows the release of a hold that was lost with the reason "closed", now that its work has stopped."""
        if self.failure and self.session:
            # No closing client will release this lock, and it would not expire while its session is renewed.
            self._clean_up(done=False)
        if self.is_done and self.session:
            # The run is completed first, because the end of its session would void it.
            self.session._member_completions.append(self._clean_up(done=True))
        self.work_ended.fire()

    def release_after_work(self) -> Operation[None]:
        """Keeps the lock held until a closed client's work has stopped, and then releases it."""
        renewing = self._core.spawn(self._renew_without_deadline())
        try:
            yield Wait(self.work_ended)
        finally:
            self._core.cancel(renewing)
        yield from self.abandon()

    def _renew_without_deadline(self) -> Operation[None]:
        while True:
            yield Wait(until=self._renewal_due)
            self._renewal_due = self._core.now + self.grant.ttl / 3
            with suppress(Exception):
                yield from self._renew(self._core.now + self.grant.ttl)

    def proclaim(self, value: object) -> Operation[None]:
        self._require_held()
        yield from self._as_leader("/proclaim", value=value)

    def hand_over(self, to: str) -> Operation[None]:
        self._require_held()
        self._stop_using()
        try:
            yield from self._as_leader("/hand-over", to=to)
        except Unreachable:
            # The other candidate may lead already, so this one must not continue.
            yield from self.abandon()
            raise
        except Refused, TypeError, ValueError:
            self.is_releasing = False
            self._start_renewing(self._core.now)
            raise
        self._finish()

    def _as_leader(self, action: str, **fields: object) -> Operation[None]:
        request = post(named_path("elections", self.target.name, action), {"token": self.token, **fields})
        try:
            yield from field_of(self._core, request, "fence", int)
        except Refused as refusal:
            if reason := LOSS_BY_CODE.get(refusal.code):
                self.lease.end(reason)
                raise self.error(reason) from None
            raise

    def _require_held(self) -> None:
        if self.lease.ending(self._core.now) or self.is_releasing:
            raise self.error(self.loss(self._core.now) or "released")

    def _stop_using(self) -> None:
        """Another client can have the locks before the response to a release arrives."""
        self.is_releasing = True
        self._core.cancel(self._renewing)
        for member in self._members:
            member.lease.end("session")

    def _finish(self) -> None:
        self._attempt.in_doubt = False
        self.lease.end("finished")

    def _session_end(self) -> list[Signal]:
        return [self.session.lease.ended] if self.session else []

    def _start(self) -> Task[None]:
        self._acquiring = self._acquiring or self._core.spawn(self._acquire())
        return self._acquiring

    def _acquire(self) -> Operation[None]:
        core = self._core
        self._require_held()
        try:
            sent, self.grant = yield from self._attempt.run()
        except LockLost as lost:
            if self.session and lost.reason == "session":
                self.session.lease.end("expired")
            raise
        sent, self.grant = yield from self._confirm(sent)
        self.lease.extend(sent, self.grant)
        if self.session and self.session.is_releasing:
            self.lease.end("session")
        self._require_held()
        self.is_granted = True
        if self.session:
            self.session._members.add(self)
        core.spawn(self._watch_deadline())
        self._start_renewing(sent + _renewal_interval(self.grant))

    def _confirm(self, sent: float) -> Operation[Granted]:
        """A grant from the queue comes long after its request, so it needs a renewal to count the deadline from."""
        core, grant = self._core, self.grant
        span = min(grant.ttl, grant.max_left)
        if self.session:
            is_late = grant.max_left < math.inf and self._attempt.wait > 0
        else:
            is_late = local_deadline(sent, span) - core.now < span / 2
        if is_late:
            try:
                return (yield from self._renew(min(local_deadline(core.now, span), core.now + core.config.timeout)))
            except (Refused, Unreachable) as error:
                self._note_renewal_error(error)
        return sent, grant

    def _watch_deadline(self) -> Operation[None]:
        """Runs separately from the renewals, so that a stalled renewal cannot delay reporting a loss."""
        try:
            while not self.lease.ending(self._core.now):
                yield Wait(self.lease.ended, *self._session_end(), until=self.lease.deadline())
        except Exception as error:
            self.failure = describe(error)
        finally:
            self.lease.end("closed")  # Counts only if this task was cancelled before another ending.
            self._core.cancel(self._renewing)
            if self.session:
                self.session._members.discard(self)
            if self.loss(self._core.now):
                self.on_loss()

    def _start_renewing(self, due: float) -> None:
        if not self.session:
            self._renewing = self._core.spawn(self._keep_renewing(due))

    def _keep_renewing(self, due: float) -> Operation[None]:
        """`due` is the time of the next regular renewal. An early one only shows other machines that the job lives."""
        core, lease, began = self._core, self.lease, self._core.now
        pauses = Retries.of_renewal(core, math.inf, self.grant.ttl)
        renews_early = crash_wait.renews_early(self.target, self.grant)
        while True:
            self._renewal_due = due
            early = core.now + crash_wait.early_renewal_pause(core.now - began) if renews_early else math.inf
            yield Wait(until=min(early, due))
            if self.is_releasing:
                return
            if self.is_orphaned() and not self.outlives_guard:
                if core.now < due:
                    continue
                lease.end("dropped")
            if lease.ending(core.now):
                break
            try:
                sent, grant = yield from self._renew(lease.deadline())
            except Exception as error:  # Even a lack of memory may pass before the deadline.
                self._note_renewal_error(error)
                if core.now >= due:
                    due = pauses.pause().until
                continue
            if lease.ending(core.now):
                break
            lease.extend(sent, grant)
            due = sent + grant.ttl / 3
            for member in self._members:
                if not grant.forced_fences.isdisjoint(member.grant.fences.values()):
                    member.lease.end("forced")
        lease.ended.fire()

    def _renew(self, until: float) -> Operation[Granted]:
        retries = Retries.of_renewal(self._core, until, self.grant.ttl)
        earlier = self._renewal_trouble()
        self._renewal_trouble = lambda: earlier or retries.summary()
        request = self.target.renew(self.token, self.grant.session_id)
        granted = yield from self._core.call_hedged(request, partial(self.target.read_grant, self.token), retries)
        self._renewal_trouble = str
        return granted

    def _note_renewal_error(self, error: Exception) -> None:
        if isinstance(error, Refused):
            self._renewal_trouble = partial(str, error)
            if reason := LOSS_BY_CODE.get(error.code):
                self.lease.end(reason)
        elif not isinstance(error, Unreachable):
            self._renewal_trouble = partial(describe, error)

    def _clean_up(self, *, done: bool) -> Signal:
        if not self._cleanup_responded:
            self._cleanup_responded = Signal()
            self._core.spawn(self._release_in_background(self._cleanup_responded, done=done))
        return self._cleanup_responded

    def _release_in_background(self, responded: Signal, *, done: bool) -> Operation[None]:
        """Retries for one timeout. A lock in a session has no TTL, so its release is retried until the session ends."""
        core = self._core
        for completion in self._member_completions:
            yield Wait(completion)
        request = self.target.release(
            self.token, self.grant.session_id if self.is_granted else "", done=done, partial=True
        )
        # The release can overtake the acquire that it undoes. The caller's own token may be in use again soon.
        may_be_early = not self.is_granted and not self.target.token
        while True:
            try:
                yield from core.call(request, self.target.read_release)
                self._finish()
                return
            except Refused as refusal:
                if refusal.code != "not_holder" or not may_be_early:
                    return
                may_be_early = False
            except Unreachable, MemoryError:
                if not self.session or self.session.lease.ending(core.now):
                    return
            finally:
                responded.fire()
            yield Wait(until=core.now + CLEANUP_WAIT)


def _renewal_interval(grant: Grant) -> float:
    return min(grant.ttl, grant.max_left) / 3

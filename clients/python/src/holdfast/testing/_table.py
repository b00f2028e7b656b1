"""A minimal in-memory lock table that returns the same responses as a cluster."""

import itertools
import math
from collections.abc import Callable
from dataclasses import dataclass, field

from .._core.wire import Json

# Like those of real clusters, the fences do not fit into 32 bits, and differ from one table to another.
_fences = itertools.count(1 << 48)
# How long a dismissed waiter's token gets the same response again, and a slow run is kept for reconnecting standbys.
_DISMISSAL_SECONDS = 75


class Rejection(Exception):
    """A rejected request. The arguments are the fields of the error response."""

    def __init__(self, code: str, **fields: object) -> None:
        super().__init__(code)
        self.problem: Json = {"status": 409, "code": code, "detail": "Rejected by FakeClient.", **fields}


@dataclass(eq=False)
class Session:
    id: str
    token: str
    owner: str
    ttl_ms: int
    expires_at: float
    forced: list[Json] = field(default_factory=list)
    is_over: bool = False


@dataclass(frozen=True)
class Run:
    """A completed `once` run. Its times are in the table's `schedule_time`."""

    owner: str
    fence: int
    done_at: float
    until: float
    """One period after the grant."""
    covers: float | None
    """If the run has a call time, the later of its grant and the end of its period."""

    def end_for(self, attempt: Attempt) -> float:
        """When the next run is due for this attempt."""
        return self.until if self.covers is None or attempt.call_time is None else self.covers

    def includes(self, attempt: Attempt) -> bool:
        """Whether a new or waiting attempt asks for this run."""
        if self.covers is None or attempt.call_time is None:
            return attempt.schedule_since < self.until
        return attempt.call_time < self.covers


@dataclass(eq=False)
class Attempt:
    """A token at one lock: first in the queue, then a hold, then ended. `request` has the fields of its acquire."""

    name: str
    token: str
    request: Json
    since: float
    session: Session | None = None
    is_campaign: bool = False
    call_time: float | None = None
    """When a tolerant `once` call began, in the table's `schedule_time`."""
    period_end: float | None = None
    """Set by the grant, if there is a call time."""
    is_done: bool = False
    schedule_since: float = 0
    """`since` in the table's `schedule_time`."""
    fence: int = 0
    slots: list[int] = field(default_factory=list)
    metadata: object = None
    expires_at: float = math.inf
    min_hold_end: float = 0
    is_releasing: bool = False
    rejection: Rejection | None = None
    """The response to its token after its end."""

    @property
    def is_rival(self) -> bool:
        """Whether `make_busy` has made it."""
        return not self.token

    @property
    def mode(self) -> str:
        return "permits" if self.permits else str(self.request.get("mode", "exclusive"))

    @property
    def permits(self) -> int:
        return int(self.request.get("permits", 0))

    @property
    def period(self) -> float:
        return float(self.request["once"]["period_ms"]) / 1000

    @property
    def ttl_ms(self) -> int:
        return self.session.ttl_ms if self.session else int(self.request.get("ttl_ms", 30_000))

    @property
    def max_hold_end(self) -> float:
        return self.since + float(self.request.get("max_hold_ms", math.inf)) / 1000


class Table:
    """All locks and sessions. `tick` reads the clock, ends what is over and serves the queues."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self.now = clock()
        self.is_reachable = True
        self.attempts: dict[tuple[str, str], Attempt] = {}
        self.held: list[Attempt] = []
        self.queue: list[Attempt] = []
        self.sessions: dict[str, Session] = {}
        self.limits: dict[str, int | None] = {}
        self.events: list[Json] = []
        self.history: list[Json] = []
        self._clock = clock
        self._delay_ends: dict[str, float] = {}
        self._longest_runs: dict[str, Run] = {}
        self._latest_runs: dict[str, Run] = {}
        self._incomplete: dict[str, tuple[float, float]] = {}
        """The length and the end of the period that an attempt has begun without completing its run."""
        self.dismissals: dict[tuple[str, str], Run] = {}
        self._skipped = 0.0

    @property
    def schedule_time(self) -> float:
        """The clock of `once` periods, which `skip` moves forward."""
        return self.now + self._skipped

    def holders(self, name: str) -> list[Attempt]:
        return [it for it in self.held if it.name == name]

    def waiters(self, name: str) -> list[Attempt]:
        return [it for it in self.queue if it.name == name]

    def ms_until(self, time: float) -> int:
        return math.ceil(max(time - self.now, 0) * 1000)

    def ms_since(self, time: float) -> int:
        return int((self.now - time) * 1000)

    def delay_ms(self, name: str) -> int | None:
        return self.ms_until(self._delay_ends.get(name, 0)) or None

    def tick(self) -> None:
        self.now = self._clock()
        for session in self.sessions.values():
            if not session.is_over and session.expires_at <= self.now:
                self.end_session(session, "expired")
        for hold in self.held.copy():
            if hold.is_releasing and hold.min_hold_end <= self.now:
                self.end(hold, "released")
            elif not hold.is_releasing and min(hold.expires_at, hold.max_hold_end) <= self.now:
                self.end(hold, "expired")
        for token in dict.fromkeys(it.token for it in self.queue):
            call = [it for it in self.queue if it.token == token]
            if not self._obstacle(call):
                for waiter in call:
                    self.queue.remove(waiter)
                    self.grant(waiter)

    def skip(self, span: float) -> None:
        self._delay_ends = {name: end - span for name, end in self._delay_ends.items()}
        self._skipped += span
        for hold in self.held:
            hold.min_hold_end -= span

    def begin(self, call: list[Attempt], *, may_wait: bool) -> None:
        """Grants all locks of a call, or puts it into their queues."""
        for it in call:
            it.schedule_since = self.schedule_time
        if run := self._completed_run(call[0]):
            raise self._already_done(run, call[0])
        for it in call:
            is_used = any(not other.is_rival for other in self.holders(it.name) + self.waiters(it.name))
            if is_used and self.limits[it.name] != it.request.get("limit"):
                raise Rejection("limit_conflict", name=it.name, limit=self.limits[it.name])
            self.limits[it.name] = it.request.get("limit")
        obstacle = self._obstacle(call)
        if obstacle and not may_wait:
            raise self.busy("held", obstacle.name)
        if obstacle and (cycle := self._cycle(obstacle, obstacle.request["owner"], [])):
            raise Rejection("deadlock", cycle=cycle)
        for it in call:
            self.attempts[it.name, it.token] = it
            if obstacle:
                self.queue.append(it)
                self.emit("queued", it)
            else:
                self.grant(it)

    def time_out(self, call: list[Attempt]) -> Rejection:
        name = (self._obstacle(call) or call[0]).name
        for waiter in call:
            self.leave(waiter, "wait_timeout", None)
        return self.busy("wait_timeout", name)

    def busy(self, code: str, name: str) -> Rejection:
        holder = next(map(self.summary, self.holders(name)), None)
        queue_length = len(self.waiters(name))
        return Rejection(code, name=name, holder=holder, queue_length=queue_length, delay_ms=self.delay_ms(name))

    def summary(self, hold: Attempt) -> Json:
        expires_at = hold.session.expires_at if hold.session else min(hold.expires_at, self.now + hold.ttl_ms / 1000)
        return {"owner": hold.request["owner"], "fence": hold.fence, "expires_in_ms": self.ms_until(expires_at)}

    def grant(self, attempt: Attempt) -> None:
        taken = {slot for it in self.holders(attempt.name) for slot in it.slots}
        attempt.slots = list(itertools.islice((it for it in itertools.count() if it not in taken), attempt.permits))
        attempt.fence, attempt.since, attempt.schedule_since = next(_fences), self.now, self.schedule_time
        attempt.metadata = attempt.request.get("value", attempt.request.get("metadata", {}))
        attempt.min_hold_end = self.now + attempt.request.get("min_hold_ms", 0) / 1000
        if attempt.call_time is not None:
            period, end = self._incomplete.get(attempt.name, (0, 0))
            is_same_period = period == attempt.period and attempt.call_time < end
            attempt.period_end = end if is_same_period else attempt.call_time + attempt.period
        self.renew(attempt)
        self.held.append(attempt)
        self.emit("acquired", attempt, ttl_ms=attempt.ttl_ms, metadata=attempt.metadata, slots=attempt.slots)

    def renew(self, hold: Attempt) -> None:
        if not hold.session and not hold.is_rival:
            hold.expires_at = self.now + hold.ttl_ms / 1000

    def release(self, attempt: Attempt, *, done: bool) -> None:
        if attempt in self.queue:
            self.leave(attempt, "released", Rejection("lease_released"))
            return
        if done and "once" in attempt.request:
            self._complete(attempt)
        attempt.is_releasing, attempt.rejection = True, Rejection("lease_released")
        if attempt.min_hold_end <= self.now:
            self.end(attempt, "released")

    def leave(self, waiter: Attempt, cause: str, rejection: Rejection | None) -> None:
        """Without a rejection, the token may ask again."""
        self.queue.remove(waiter)
        self.emit("left", waiter, cause=cause)
        waiter.rejection = rejection
        if not rejection:
            del self.attempts[waiter.name, waiter.token]

    def end(self, hold: Attempt, kind: str, cause: str | None = None, **operator: object) -> None:
        self.held.remove(hold)
        hold.rejection = Rejection("lease_released" if kind == "handed_over" else f"lease_{kind}")
        if kind in ("expired", "forced"):
            delay_end = self.now + hold.request.get("delay_ms", 0) / 1000
            self._delay_ends[hold.name] = max(self._delay_ends.get(hold.name, 0), delay_end)
        if kind == "forced" and hold.session:
            hold.session.forced.append({"name": hold.name, "fence": hold.fence})
        if hold.period_end is not None and not hold.is_done:
            self._incomplete[hold.name] = hold.period, hold.period_end
        done = hold.is_done if "once" in hold.request else None
        self.emit(kind, hold, cause=cause or kind, held_ms=self.ms_since(hold.since), done=done, **operator)
        self.history.append({**self.events[-1], "ended": cause or kind})

    def end_session(self, session: Session, kind: str) -> None:
        session.is_over = True
        cause = "session_expired" if kind == "expired" else "session_ended"
        for waiter in [it for it in self.queue if it.session is session]:
            self.leave(waiter, cause, Rejection("session_expired"))
        for hold in [it for it in self.held if it.session is session and not it.is_releasing]:
            self.end(hold, kind, cause)

    def emit(self, kind: str, attempt: Attempt, **fields: object) -> None:
        event = {"event": kind, "seq": len(self.events) + 1, "name": attempt.name, "owner": attempt.request["owner"]}
        share = {"fence": attempt.fence or None, "mode": attempt.mode, "permits": attempt.permits or None}
        self.events.append({**event, **share, **fields})

    def _complete(self, hold: Attempt) -> None:
        """Records the run, and dismisses its standbys."""
        covers = None if hold.period_end is None else max(hold.schedule_since, hold.period_end)
        run = Run(hold.request["owner"], hold.fence, self.schedule_time, hold.schedule_since + hold.period, covers)
        hold.is_done = True
        self._incomplete.pop(hold.name, None)
        self._latest_runs[hold.name] = run
        if self._longest_runs.get(hold.name, run).until <= run.until:
            self._longest_runs[hold.name] = run
        for waiter in self.waiters(hold.name):
            if "once" in waiter.request and run.includes(waiter):
                self.leave(waiter, "already_done", None)
                waiter.rejection = self._already_done(run, waiter)  # Only the requests that are waiting see this.
                self.dismissals[waiter.name, waiter.token] = run

    def _completed_run(self, attempt: Attempt) -> Run | None:
        """The run that makes a new attempt unnecessary."""
        if "once" not in attempt.request:
            return None
        run = self.dismissals.get((attempt.name, attempt.token))
        if run and self.schedule_time < run.done_at + _DISMISSAL_SECONDS:
            return run
        run = self._latest_runs.get(attempt.name)
        if not run or run.covers is None or attempt.call_time is None:
            run = self._longest_runs.get(attempt.name)
        is_kept = run and self.schedule_time < max(run.until, run.done_at + _DISMISSAL_SECONDS)
        return run if run and is_kept and run.includes(attempt) else None

    def _already_done(self, run: Run, attempt: Attempt) -> Rejection:
        ago_ms = self.ms_since(run.done_at - self._skipped)
        next_in_ms = self.ms_until(run.end_for(attempt) - self._skipped)
        return Rejection("already_done", owner=run.owner, fence=run.fence, done_ms_ago=ago_ms, next_in_ms=next_in_ms)

    def _cycle(self, waiter: Attempt, owner: str, path: list[str]) -> list[str] | None:
        """The locks by which this wait leads, over other owners, back to `owner`. A campaign blocks no owner."""
        if waiter.permits or waiter.is_campaign or waiter.name in path:
            return None
        for holder in self.holders(waiter.name):
            if holder.request["owner"] == owner and path:
                return [*path, waiter.name]
            for it in self.queue:
                is_next = it.request["owner"] == holder.request["owner"] != owner
                if is_next and (cycle := self._cycle(it, owner, [*path, waiter.name])):
                    return cycle
        return None

    def _obstacle(self, call: list[Attempt]) -> Attempt | None:
        """The first lock of the call that has no room for it, or an earlier waiter."""
        for it in call:
            holders = self.holders(it.name)
            if any(holder.is_rival for holder in holders):
                has_room = False
            elif it.permits:
                has_room = sum(other.permits for other in (*holders, it)) <= (self.limits[it.name] or 0)
            else:
                has_room = all(holder.mode == it.mode == "shared" for holder in holders)
            if not has_room or self.delay_ms(it.name) or self.waiters(it.name)[:1] not in ([], [it]):
                return it
        return None

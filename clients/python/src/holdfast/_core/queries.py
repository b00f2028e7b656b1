"""Requests that involve no lease. Both clients expose the public ones as methods."""

from functools import partial
from typing import Any

from ..models import AttemptStatus, Election, History, Leader, LockInfo, LockPage, SessionInfo, SessionPage, parse
from .calls import FIRST_TIMEOUT, PROBE_EVERY, TIMEOUT_MAX, Core, Retries
from .tasks import Operation
from .values import Duration, seconds, whole_ms
from .wire import Json, Request, named_path, post, with_query


def get(core: Core, name: str, *, stale: bool = False) -> Operation[LockInfo]:
    """Returns the state of a lock. With `stale`, a node responds from its local state, even without a leader."""
    return _read(core, named_path("locks", name, consistency="stale" if stale else None), LockInfo)


def get_after(core: Core, name: str, *, since: int, wait: Duration) -> Operation[LockInfo]:
    """Returns the state of a lock once it changes after the event number `since`, or when `wait` elapses."""
    return (yield from _await_change(core, name, since, seconds("wait", wait), core.config.timeout))


def list_locks(
    core: Core, prefix: str = "", *, limit: int = 100, after: str | None = None, stale: bool = False
) -> Operation[LockPage]:
    """Lists the locks in use, ordered by name."""
    consistency = "stale" if stale else None
    return _read(
        core, with_query("/v1/locks", prefix=prefix, limit=limit, after=after, consistency=consistency), LockPage
    )


def history(core: Core, name: str, *, limit: int | None = None, before: int | None = None) -> Operation[History]:
    """Lists the past holds of a lock."""
    return _read(core, named_path("locks", name, "/history", limit=limit, before=before), History)


def why(core: Core, name: str) -> Operation[str]:
    """Explains in one sentence what an acquire would have to wait for."""
    return field_of(core, Request(named_path("locks", name, "/why")), "why", str)


def look_up(core: Core, name: str, token: str) -> Operation[AttemptStatus]:
    """Returns the status of an attempt, for example after its response was lost.

    The cluster can still take back a grant that is reported as held, so acquire again with the same token before you
    start work.
    """
    _, status = yield from core.call(_action(name, "/attempt", token=token), partial(parse, AttemptStatus))
    return status


def release(core: Core, name: str, token: str, *, done: bool = False) -> Operation[None]:
    """Releases a lock or cancels a wait by its token, for when you have no guard."""
    yield from field_of(core, _action(name, "/release", token=token, done=done or None), "released", bool)


def check_fence(core: Core, name: str, fence: int) -> Operation[bool]:
    """Returns whether this fencing token belongs to a current holder."""
    return field_of(core, _action(name, "/check", fence=fence), "current", bool)


def set_limit(core: Core, name: str, limit: int) -> Operation[None]:
    """Changes how many permits a lock in use has."""
    yield from field_of(core, _action(name, "/limit", limit=limit), "limit", int)


def force_release(core: Core, name: str, fence: int, *, reason: str, by: str | None = None) -> Operation[None]:
    """Revokes the hold with this fencing token, regardless of its owner."""
    yield from field_of(core, _action(name, "/force-release", fence=fence, reason=reason, by=by), "forced", bool)


def force_leave(core: Core, name: str, owner: str, *, reason: str, by: str | None = None) -> Operation[int]:
    """Removes an owner's attempts from the queue, and returns their number."""
    request = _action(name, "/force-leave", owner=owner, reason=reason, by=by)
    # A retry would report 0 removed waiters, so give the first request the longest timeout.
    retries = Retries(core, core.now + core.config.timeout, TIMEOUT_MAX)
    return (yield from core.call(request, lambda response: parse(int, response.get("left")), retries))[1]


def get_election(core: Core, name: str) -> Operation[Election]:
    """Returns the leader and the candidates of an election."""
    return _read(core, named_path("elections", name), Election)


def leader(core: Core, name: str) -> Operation[Leader | None]:
    """Returns the leader of an election, or None."""
    return (yield from get_election(core, name)).leader


def next_leader(core: Core, name: str, known: Leader | None) -> Operation[Leader | None]:
    """Waits until the leader or its value differs from the known one."""
    while True:
        retries = Retries(core, core.now + core.config.outage_max)
        _, election = yield from core.call(Request(named_path("elections", name)), partial(parse, Election), retries)
        if _identity(election.leader) != _identity(known):
            return election.leader
        # Keep the wait short, to fail over quickly from an unresponsive node.
        yield from _await_change(core, name, election.seq, PROBE_EVERY, core.config.outage_max)


def get_session(core: Core, session_id: str) -> Operation[SessionInfo]:
    """Returns the state of an open session."""
    return _read(core, named_path("sessions", session_id), SessionInfo)


def list_sessions(core: Core, *, limit: int = 100, after: str | None = None) -> Operation[SessionPage]:
    """Lists the live sessions, the oldest first."""
    return _read(core, with_query("/v1/sessions", limit=limit, after=after), SessionPage)


def cluster(core: Core) -> Operation[dict[str, Any]]:
    """Returns the cluster's members, leader and health, in the format of `GET /v1/cluster`."""

    def read(response: Json) -> Json:
        parse(dict, response.get("health"))
        return response

    return (yield from core.call(Request("/v1/cluster"), read))[1]


def field_of[T](core: Core, request: Request, field: str, model: type[T]) -> Operation[T]:
    return (yield from core.call(request, lambda response: parse(model, response.get(field))))[1]


def _read[T](core: Core, path: str, model: type[T]) -> Operation[T]:
    return (yield from core.call(Request(path), lambda response: parse(model, response)))[1]


def _await_change(core: Core, name: str, since: int, wait: float, timeout: float) -> Operation[LockInfo]:
    until = core.now + wait
    while True:
        part = min(until - core.now, core.config.long_poll)
        request = Request(named_path("locks", name, since=since, wait_ms=whole_ms(part)), pool="waits")
        retries = Retries(core, core.now + 2 * part + timeout, part + FIRST_TIMEOUT)
        sent, lock = yield from core.call(request, partial(parse, LockInfo), retries)
        if core.now < sent + part or core.now >= until:
            return lock


def _action(name: str, action: str, **fields: object) -> Request:
    return post(named_path("locks", name, action), fields)


def _identity(leader: Leader | None) -> object:
    return (leader.fence, leader.value) if leader else None

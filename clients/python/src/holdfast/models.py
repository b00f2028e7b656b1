"""Response types. Fields have the same names and units as in the HTTP API."""

from dataclasses import MISSING, dataclass, field, fields, is_dataclass
from types import UnionType
from typing import Any, cast, get_args, get_origin


@dataclass(frozen=True, kw_only=True)
class Fenced:
    """A lock and the fence of one of its holds."""

    name: str
    fence: int


@dataclass(frozen=True, kw_only=True)
class LockGrant(Fenced):
    """One lock of a grant."""

    owner: str = ""
    slots: list[int] = field(default_factory=list, hash=False)


@dataclass(frozen=True, kw_only=True)
class HeldBy:
    """The holder reported when a lock is busy."""

    owner: str
    fence: int
    expires_in_ms: int


@dataclass(frozen=True, kw_only=True)
class Holder(HeldBy):
    """A current holder of a lock."""

    ttl_ms: int
    held_ms: int
    mode: str
    caller: str | None = None
    metadata: Any = None
    permits: int | None = None
    slots: list[int] = field(default_factory=list, hash=False)
    session: str | None = None
    max_left_ms: int | None = None
    releasing: bool = False


@dataclass(frozen=True, kw_only=True)
class Waiter:
    """An attempt in a queue."""

    owner: str
    waiting_ms: int
    caller: str | None = None


@dataclass(frozen=True, kw_only=True)
class LockInfo:
    """A lock at the event number `seq`. `queue` has the first 100 waiters."""

    name: str
    state: str
    holders: list[Holder]
    queue: list[Waiter]
    queue_length: int
    seq: int
    limit: int | None = None
    permits_out: int | None = None
    delay_ms: int | None = None
    stale: bool = False


@dataclass(frozen=True, kw_only=True)
class LockPage:
    """A page of locks. Pass `next` as `after` to get the next page."""

    locks: list[LockInfo]
    seq: int
    next: str | None = None
    stale: bool = False


@dataclass(frozen=True, kw_only=True)
class AttemptStatus:
    """The status of an attempt. `state` is `queued`, `held`, `ended` or `unknown`."""

    name: str
    state: str
    place: int | None = None
    fence: int | None = None
    expires_in_ms: int | None = None
    ending: str | None = None
    ended_ms_ago: int | None = None


@dataclass(frozen=True, kw_only=True)
class PastHold:
    """A hold that has ended. For a `once` hold, `done` says whether it completed its run."""

    fence: int
    owner: str
    mode: str
    held_ms: int
    ended: str
    permits: int | None = None
    caller: str | None = None
    by: str | None = None
    reason: str | None = None
    at: str | None = None
    done: bool | None = None


@dataclass(frozen=True, kw_only=True)
class History:
    """A page of past holds, newest first. Pass `next` as `before` to get the next page."""

    endings: list[PastHold]
    next: int | None = None


@dataclass(frozen=True, kw_only=True)
class Leader(HeldBy):
    """The leader of an election."""

    value: Any = None
    caller: str | None = None


@dataclass(frozen=True, kw_only=True)
class Election:
    """An election at the event number `seq`."""

    name: str
    candidates: list[Waiter]
    candidate_count: int
    seq: int
    leader: Leader | None = None


@dataclass(frozen=True, kw_only=True)
class SessionInfo:
    """A live session, with the names of its locks."""

    id: str
    owner: str
    ttl_ms: int
    expires_in_ms: int
    holds: list[str]
    waits: list[str]
    caller: str | None = None


@dataclass(frozen=True, kw_only=True)
class SessionSummary:
    """An open session, with counts of its locks."""

    id: str
    owner: str
    ttl_ms: int
    expires_in_ms: int
    held: int
    waiting: int
    caller: str | None = None


@dataclass(frozen=True, kw_only=True)
class SessionPage:
    """A page of sessions. Pass `next` as `after` to get the next page."""

    sessions: list[SessionSummary]
    next: str | None = None


@dataclass(frozen=True, kw_only=True)
class Event:
    """A change of a lock. The kind `reset` has no lock: events were missed, so read the state again."""

    kind: str
    seq: int
    name: str = ""
    owner: str = ""
    caller: str | None = None
    fence: int | None = None
    cause: str | None = None
    mode: str | None = None
    permits: int | None = None
    slots: list[int] = field(default_factory=list, hash=False)
    ttl_ms: int | None = None
    waited_ms: int | None = None
    held_ms: int | None = None
    metadata: Any = None
    by: str | None = None
    reason: str | None = None
    done: bool | None = None


def parse[T](model: type[T], value: object) -> T:
    """Reads decoded JSON as a model. Ignores unknown fields, and raises `ValueError` for missing or mistyped ones."""
    return cast(T, _convert(model, value))


def _convert(model: Any, value: Any) -> Any:
    if model is Any or type(value) is model:
        return value
    if isinstance(model, UnionType):
        return None if value is None else _convert(get_args(model)[0], value)
    if get_origin(model) is list and isinstance(value, list):
        return [_convert(get_args(model)[0], item) for item in value]
    if isinstance(model, type) and is_dataclass(model) and isinstance(value, dict):
        wanted = [it for it in fields(model) if it.name in value or it.default is it.default_factory is MISSING]
        return model(**{it.name: _convert(it.type, value.get(it.name)) for it in wanted})
    raise ValueError(f"expected {model.__name__}, found {type(value).__name__}")

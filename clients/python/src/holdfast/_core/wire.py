"""Requests, and what their responses mean."""

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Literal
from urllib.parse import quote, urlencode

from ..errors import AccessDenied, AlreadyDone, Deadlock, LockBusy, Refused, WaitTimeout, WrongCluster
from ..models import parse
from .tasks import Signal
from .values import checked_name

Json = dict[str, Any]
Pool = Literal["calls", "renewals", "releases", "waits", "streams", "probes"]

# Only a cluster that knows the hold or session responds with these codes.
_PROOF_OF_CLUSTER = ("lease_expired", "lease_released", "lease_forced", "session_expired")
_BODY_BYTES_MAX = 64 << 20
_STREAM_BUFFER_BYTES_MAX = 1 << 20
_RETRY_WITHOUT_EFFECT = {"no_leader", "no_space", "request_timeout", "rate_limited"}
_REFUSALS: dict[str, type[Refused]] = {
    "held": LockBusy,
    "wait_timeout": WaitTimeout,
    "already_done": AlreadyDone,
    "deadlock": Deadlock,
    "unauthenticated": AccessDenied,
    "forbidden": AccessDenied,
    "wrong_cluster": WrongCluster,
}


@dataclass(frozen=True)
class Request:
    """A POST if it has a body, else a GET. Requests of different pools never share a connection."""

    path: str
    body: bytes = field(default=b"", repr=False)
    pool: Pool = "calls"
    elapsed: float | None = None
    """For a tolerant `once`, how long before this request its call began. The cluster counts the period from then."""

    @property
    def method(self) -> str:
        return "POST" if self.body else "GET"

    def headers(self, queued: float = 0) -> dict[str, str]:
        """The headers that depend on the request, if it is sent this many seconds after it was created."""
        headers = {"content-type": "application/json", "content-length": str(len(self.body))} if self.body else {}
        if self.elapsed is not None:
            headers["holdfast-elapsed-ms"] = str(int(max(self.elapsed + queued, 0) * 1000))
        return headers


def post(path: str, fields: Json, pool: Pool = "calls") -> Request:
    """Leaves out the fields that are None, except `value`: null is a leader's value like any other."""
    present = {name: value for name, value in fields.items() if value is not None or name == "value"}
    return Request(path, json.dumps(present, ensure_ascii=False, allow_nan=False).encode(), pool)


def with_query(path: str, /, **parameters: object) -> str:
    query = urlencode({name: value for name, value in parameters.items() if value is not None})
    return f"{path}?{query}" if query else path


def named_path(collection: str, name: str, action: str = "", /, **parameters: object) -> str:
    """The path of a lock or an election. Proxies remove the segments `.` and `..`, so these go in the query."""
    if checked_name(name) in (".", ".."):
        return with_query(f"/v1/{collection}/-{action}", name=name, **parameters)
    return with_query(f"/v1/{collection}/{quote(name, safe='')}{action}", **parameters)


class Failure(Exception):
    """A request got no usable response. It is `permanent` if asking the same endpoint again will not help."""

    def __init__(
        self, why: str, *, may_have_happened: bool = True, permanent: bool = False, retry_after: float = 0
    ) -> None:
        super().__init__(why)
        self.may_have_happened = may_have_happened
        self.permanent = permanent
        self.retry_after = retry_after


class LookupPending(Failure):
    """The request was not sent, because the endpoint's host name is still being resolved."""


class RateLimited(Failure):
    """The node works, but the caller has sent too many requests."""


class Exchange(Signal):
    """One request to one endpoint. The transport fills in the response, or disconnects if the signal fires early."""

    def __init__(self, node: int, request: Request, call_age: float = 0) -> None:
        super().__init__()
        self.node = node
        self.request = request
        self.call_age = call_age
        """For how long the call has been trying to reach a node."""
        self.queued = 0.0
        """For how long it has waited in the transport, for a connection or a DNS lookup."""
        self.may_reach_other_cluster = False
        """Whether a holder sends it to a remembered address that DNS has not confirmed."""
        self.status = 0
        self.headers: dict[str, str] = {}
        self.body = bytearray()
        self.failure: Failure | None = None
        self.progress = Signal()
        self.overdue = Signal()
        """Fires if the response is late, and the request stays open beside another try."""

    def receive_head(self, status: int, headers: dict[str, str]) -> None:
        self.status, self.headers = status, headers
        self.progress.fire()

    def receive_data(self, data: bytes | bytearray) -> None:
        self.body += data
        self.progress.fire()
        limit = _STREAM_BUFFER_BYTES_MAX if self.request.pool == "streams" else _BODY_BYTES_MAX
        if len(self.body) > limit:
            self.fail(Failure(f"the response is larger than {limit} bytes"))

    def fail(self, failure: Failure) -> None:
        if not self.done:
            self.failure = failure
            self.fire()

    def result[T](self, read: Callable[[Json], T]) -> T:
        """Returns the success, or raises `Refused` or `Failure`. `read` raises `ValueError` for a wrong response."""
        if self.failure:
            raise self.failure
        is_temporary = self.status >= 500 or self.status in (408, 429)
        try:
            document = parse(dict, json.loads(self.body))
            if self.status == 200:
                return read(document)
            code = parse(str, document.get("code"))
            message = f"{document.get('detail', 'Refused.')} ({code})"
            if not is_temporary and self.may_reach_other_cluster and code not in _PROOF_OF_CLUSTER:
                why = f"the last known address may now belong to another cluster: {message}"
                raise Failure(why, may_have_happened=False)
            if not is_temporary:
                raise _REFUSALS.get(code, Refused)(message, document)
            retry_after = parse(int, document.get("retry_after_ms", 0)) / 1000
            failure = RateLimited if code == "rate_limited" else Failure
            raise failure(message, may_have_happened=code not in _RETRY_WITHOUT_EFFECT, retry_after=retry_after)
        except (ValueError, OverflowError, RecursionError) as error:
            why = f"not a valid Holdfast response: HTTP status {self.status} ({error})"
            raise Failure(why, permanent=not is_temporary) from None

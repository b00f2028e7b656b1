"""Resolves host names on threads of their own, so that a lookup outlives the try that began it and blocks no renewal.

An acquire needs a fresh lookup, because a remembered address may now belong to another cluster. Holders cannot wait for
slow DNS, so they fall back to the last known addresses.
"""

import math
import socket
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

from .._core.tasks import describe
from .._core.wire import LookupPending
from . import clock, threads
from .settings import Endpoint

Address = tuple[socket.AddressFamily, Any]

# A lookup that takes longer than this is slow.
_SLOW = 0.2
# How long a try waits for a lookup. It is less than the first try's timeout, so that the error can name the cause.
_TRY_WAIT = 0.8
_HEDGE_AFTER = 0.75
_LATE_RESULT_AGE_MAX = 10.0
_REFRESH_AFTER = 60.0
_RETRY_AFTER = 5.0
# DNS counts as down when it has not responded for this part of the client's timeout.
_TIMEOUT_SHARE = 0.7
_NO_SUCH_NAME = {socket.EAI_NONAME, getattr(socket, "EAI_NODATA", socket.EAI_NONAME)}


@dataclass(frozen=True)
class Try:
    """When a try that needs an address began, and when the first try of its call did."""

    began: float
    call_began: float


@dataclass(frozen=True)
class _Result:
    began: float
    ended: float
    error: OSError | None

    @property
    def is_response(self) -> bool:
        """A name server that says "no such name" has responded."""
        return not self.error or self.error.errno in _NO_SUCH_NAME

    def is_fresh_for(self, it: Try) -> bool:
        """A slow result also serves the later tries of a call that was waiting for it."""
        if not self.is_response and self.began < it.call_began:
            return False  # DNS may have recovered since this lookup sent its queries.
        is_recent = self.ended - self.began >= _SLOW and it.began - self.ended < _LATE_RESULT_AGE_MAX
        return self.ended >= (it.call_began if is_recent else it.began)


class Resolver:
    """Chooses the address of each new connection. Only the engine's thread uses it."""

    def __init__(self, endpoints: Sequence[Endpoint], timeout: float, wake: Callable[[], None]) -> None:
        self.hosts = [Host(endpoint, wake) for endpoint in endpoints]
        self._outage = timeout * _TIMEOUT_SHARE

    def refresh(self) -> None:
        """Keeps the addresses of all endpoints known, so that a holder can fail over without DNS."""
        now = clock.now()
        for host in self.hosts:
            if not (result := host.result) or now - result.ended >= (_RETRY_AFTER if result.error else _REFRESH_AFTER):
                host.look_up()

    def fresh_address(self, node: int, it: Try) -> Address | None:
        """Returns None while the try should wait. Uses the last known addresses only if DNS is down."""
        host = self.hosts[node]
        if (result := host.result) and result.is_fresh_for(it):
            return host.next_address(remembered=not result.is_response)
        host.look_up(may_block=True)
        if not host.is_slow:
            return None
        host.hedge_if_due()
        self._look_up_others(it)
        now = clock.now()
        if host.addresses and now - max(it.call_began, host.silent_since) >= self._outage:
            return host.next_address(remembered=True)
        if now - it.began >= _TRY_WAIT:
            raise LookupPending(f"cannot resolve {host.name}: the DNS lookup has not finished", may_have_happened=False)
        return None

    def known_address(self, node: int, it: Try, *, is_overdue: bool) -> Address | None:
        """Like `fresh_address`, but uses the last known addresses as soon as the lookup is slow or has failed."""
        host = self.hosts[node]
        if not host.addresses:
            return self.fresh_address(node, it)
        if not (host.result and host.result.is_fresh_for(it)):
            host.look_up()
            if host.is_slow:
                host.hedge_if_due()
                self._look_up_others(it)
            elif host.is_pending and not is_overdue:
                return None
        return host.next_address(remembered=True)

    def _look_up_others(self, it: Try) -> None:
        """The next try goes to another endpoint, and should not have to start from the beginning."""
        for host in self.hosts:
            if not host.result or host.result.ended < max(it.call_began, it.began - _LATE_RESULT_AGE_MAX):
                host.look_up()


class Host:
    """The addresses of one endpoint. It runs one lookup at a time, because a lookup cannot be cancelled.

    A slow lookup is hedged with a second query, in case a packet was lost. The lookup ends when its first query ends or
    the second succeeds, and the other result is discarded.
    """

    def __init__(self, endpoint: Endpoint, wake: Callable[[], None]) -> None:
        self.name = endpoint.host
        self.addresses: list[Address] = []
        self.result: _Result | None = None
        self.silent_since = math.inf
        self._port = endpoint.port
        self._wake = wake
        self._pending_since = math.inf
        self._hedge_at = math.inf
        self._queries = 0  # How many are running, including one whose lookup has already ended.
        self._mutex = threads.new_mutex()
        self._failed_at: dict[Address, float] = {}
        with suppress(OSError):
            family = socket.AF_INET6 if ":" in self.name else socket.AF_INET
            socket.inet_pton(family, self.name)
            self.addresses, self.result = [(family, (self.name, self._port))], _Result(math.inf, math.inf, None)

    @property
    def is_pending(self) -> bool:
        return self._pending_since < math.inf

    @property
    def is_confirmed(self) -> bool:
        """Whether the addresses are the result of the latest lookup, rather than remembered."""
        return not self.is_pending and self.result is not None and not self.result.error

    @property
    def is_slow(self) -> bool:
        return clock.now() - self._pending_since >= _SLOW

    def next_address(self, *, remembered: bool) -> Address:
        """Raises `OSError` if the last lookup has failed, unless a `remembered` address will do."""
        if not (remembered and self.addresses) and self.result and self.result.error:
            raise OSError(f"cannot resolve {self.name}: {self.result.error}")
        return min(self.addresses, key=lambda address: self._failed_at.get(address, -math.inf))

    def note_failure(self, address: Address) -> None:
        """Puts this address behind the others of the same name."""
        self._failed_at = {known: at for known, at in self._failed_at.items() if known in self.addresses}
        self._failed_at[address] = clock.now()

    def look_up(self, *, may_block: bool = False) -> None:
        """Starts a lookup. If there is no thread for it, as during the interpreter's exit, it blocks or is skipped."""
        if self.is_pending:
            return
        self._pending_since = clock.now()
        self.silent_since = min(self.silent_since, self._pending_since)
        if not self._start_query(self._pending_since, is_hedge=False):
            if may_block:
                self._run(socket.getaddrinfo, self._pending_since, is_hedge=False)
            self._pending_since = math.inf

    def hedge_if_due(self) -> None:
        if (began := self._pending_since) < math.inf and self._queries == 1 and clock.now() >= self._hedge_at:
            self._start_query(began, is_hedge=True)

    def _start_query(self, began: float, *, is_hedge: bool) -> bool:
        self._hedge_at = clock.now() + _HEDGE_AFTER
        getaddrinfo = threads.for_background("socket", "getaddrinfo")
        try:
            threads.start("holdfast-dns", partial(self._run, getaddrinfo, began, is_hedge=is_hedge))
        except RuntimeError:
            return False
        return True

    def _run(self, getaddrinfo: Callable[..., Any], began: float, *, is_hedge: bool) -> None:
        with self._mutex:
            self._queries += 1
        try:
            found, error = getaddrinfo(self.name, self._port, type=socket.SOCK_STREAM), None
        except OSError as failure:
            found, error = [], failure
        except Exception as failure:  # The lookup must end, or no other would start.
            found, error = [], OSError(describe(failure))
        with self._mutex:
            self._queries -= 1
            if began != self._pending_since or (is_hedge and error):
                return
            if not error:
                self.addresses = [(family, address) for family, _, _, _, address in found]
            self.result = _Result(began, clock.now(), error)
            if self.result.is_response:
                self.silent_since = math.inf
            self._pending_since = math.inf
        self._wake()

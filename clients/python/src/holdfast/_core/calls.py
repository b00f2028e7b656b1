"""Retries a request on each endpoint in turn until one responds. Every API request is safe to retry."""

import math
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from random import Random

from ..errors import Unreachable
from ..models import Fenced
from .limits import DESCRIPTORS_MAX, Limits
from .tasks import Operation, Scheduler, Task, Wait
from .wire import Exchange, Failure, Json, LookupPending, Request

# A node responds within 5 s whatever happens to the cluster. A frozen one does not, so the first try is shorter.
FIRST_TIMEOUT = 1.0
TIMEOUT_MAX = 6.0
PAUSE_MAX = 0.5
PROBE_EVERY = 2.0
_FIRST_PAUSE = 0.02
_OPEN_TRIES_MAX = 4
# The timeouts of a probe's requests, by the number of consecutive probes that timed out. The first probe tries twice,
# because its connection may be stale. Later probes leave more time for a slow TLS handshake.
_PROBE_TIMEOUTS = ((FIRST_TIMEOUT, FIRST_TIMEOUT), (2 * FIRST_TIMEOUT,), (TIMEOUT_MAX,))
# How long a probe that timed out lengthens the next one.
_PROBE_MISS_EXPIRY = 10.0


@dataclass(frozen=True)
class Config:
    """`enclosing_holds` are those of the `holdfast lock` commands that this process runs under."""

    endpoints: tuple[str, ...]
    timeout: float
    long_poll: float
    enclosing_holds: tuple[Fenced, ...]
    unreachable_note: str = ""

    @property
    def outage_max(self) -> float:
        """The outage that an unlimited wait, a watch or an observer survives once it has reached the cluster."""
        return 6 * self.timeout


class Core(Scheduler):
    """The state that all operations of a client share. The transport takes new exchanges from `outbox`."""

    def __init__(self, config: Config, now: float, random: Random, descriptors: int = DESCRIPTORS_MAX) -> None:
        super().__init__(now)
        self.config = config
        self.random = random
        self.limits = Limits(descriptors)
        self.outbox: deque[Exchange] = deque()
        self.node = 0
        self.on_failure: Callable[[str], object] = lambda _: None
        self.probe_missed_at: dict[int, float] = {}
        self._served_at: dict[int, float] = {}
        self._probes: dict[int, Task[bool]] = {}
        self._probe_misses = 0
        self._probe_misses_expiry = -math.inf

    def call[T](
        self, request: Request, read: Callable[[Json], T], retries: Retries | None = None
    ) -> Operation[tuple[float, T]]:
        """Returns the send time of the successful request, and its response. Raises `Refused` or `Unreachable`."""
        retries = retries or Retries(self, self.now + self.config.timeout)
        while True:
            node = self.node
            try:
                return (yield from self.ask(node, request, read, retries.next_timeout(), retries.began))
            except Failure as failure:
                yield from retries.after(node, failure)

    def call_hedged[T](
        self, request: Request, read: Callable[[Json], T], retries: Retries
    ) -> Operation[tuple[float, T]]:
        """Like `call`, but hedged: also tries the next endpoint after at most a third of the remaining time.

        The older tries stay open and the first response counts, because the cluster may be merely slow.
        """
        tries: dict[Task[tuple[float, T]], int] = {}
        patience = retries.next_timeout()
        try:
            while True:
                node, left = self.node, retries.until - self.now
                timeout = min(patience, max(left / 3, 0.01))
                newest = self.spawn(self.ask(node, request, read, left, retries.began, overdue_after=timeout))
                tries[newest] = node
                due = self.now + timeout
                while not newest.done and self.now < due:
                    yield Wait(*tries, until=due)
                    for ended in [it for it in tries if it.done]:
                        asked = tries.pop(ended)
                        if not isinstance(ended.error, Failure):
                            self.node = self.node if ended is newest else asked
                            return ended.result()
                if isinstance(failure := newest.error, Failure):
                    yield from retries.after(node, failure)
                    continue
                yield from retries.after(node, Failure(f"no response within {timeout:.3g} s"))
                patience = retries.next_timeout()
                if len(tries) >= _OPEN_TRIES_MAX:
                    surplus = list(tries)[1]  # The oldest try is the first that a slow cluster answers.
                    del tries[surplus]
                    self.cancel(surplus)
        finally:
            self.cancel(*tries)

    def ask[T](
        self,
        node: int,
        request: Request,
        read: Callable[[Json], T],
        timeout: float,
        call_began: float,
        overdue_after: float = math.inf,
    ) -> Operation[tuple[float, T]]:
        """One try of a call. Raises `Refused` or `Failure`."""
        sent, exchange = self.now, self.send(node, request, call_began)
        try:
            yield Wait(exchange, until=sent + min(overdue_after, timeout))
            if not exchange.done and overdue_after < timeout:
                exchange.overdue.fire()
                yield Wait(exchange, until=sent + timeout)
            exchange.fail(Failure(f"no response within {timeout:.3g} s"))
        finally:
            exchange.fire()  # Cancelling closes the connection without marking the address as failed.
        return sent, exchange.result(read)

    def send(self, node: int, request: Request, call_began: float) -> Exchange:
        exchange = Exchange(node, request, self.now - call_began)
        self.outbox.append(exchange)
        return exchange

    def probe(self, node: int) -> Task[bool]:
        """Checks whether a node is ready. All waiters on that node share one request."""
        probe = self._probes.get(node)
        if not probe or (probe.done and self.now >= self._served_at.get(node, -math.inf) + PROBE_EVERY):
            probe = self._probes[node] = self.spawn(self._serves(node))
        return probe

    def _serves(self, node: int) -> Operation[bool]:
        misses = min(self._probe_misses, len(_PROBE_TIMEOUTS) - 1) if self.now < self._probe_misses_expiry else 0
        for timeout in _PROBE_TIMEOUTS[misses]:
            sent, exchange = self.now, self.send(node, Request("/readyz", pool="probes"), self.now)
            yield Wait(exchange, until=sent + timeout)
            has_timed_out = not exchange.done
            exchange.fail(Failure("no response to a readiness check"))
            # A proxy that does not forward this path says nothing about the node.
            if 200 <= exchange.status < 500:
                self._served_at[node] = sent
                self._probe_misses = 0
                return True
            self.probe_missed_at[node] = self.now
        if has_timed_out:
            self._probe_misses, self._probe_misses_expiry = misses + 1, self.now + _PROBE_MISS_EXPIRY
        return False


class Retries:
    """The timeouts, pauses and failures of one call."""

    def __init__(
        self, core: Core, until: float, first_timeout: float = FIRST_TIMEOUT, pause_max: float = PAUSE_MAX
    ) -> None:
        self.began = core.now
        self.until = until
        self._core = core
        self._timeout = self._last_timeout = first_timeout
        self._pause = min(_FIRST_PAUSE, pause_max)
        self._pause_max = pause_max
        self._failures: dict[int, Failure] = {}
        self._may_have_happened = False

    @classmethod
    def of_renewal(cls, core: Core, until: float, ttl: float) -> Retries:
        """Uses timeouts short enough for several tries before the lease expires."""
        return cls(core, until, min(max(ttl / 10, 0.03), FIRST_TIMEOUT), min(max(ttl / 10, 0.01), PAUSE_MAX))

    def next_timeout(self) -> float:
        timeout = self._last_timeout = self._timeout
        self._timeout = max(timeout, min(timeout * 2, TIMEOUT_MAX))
        return min(timeout, self.until - self._core.now)

    def pause(self, at_least: float = 0) -> Wait:
        """Pauses grow and have jitter, so that clients which failed together do not retry together."""
        pause = at_least + self._pause * self._core.random.uniform(0.5, 1)
        self._pause = min(self._pause * 2, self._pause_max)
        return Wait(until=min(self._core.now + pause, self.until))

    def after(self, node: int, failure: Failure) -> Operation[None]:
        """Moves to the next endpoint and pauses. Raises `Unreachable` if no further try makes sense."""
        core, endpoints = self._core, self._core.config.endpoints
        # An earlier failure says more than a try that the deadline cut short.
        if core.now < self.until or node not in self._failures:
            self._failures[node] = failure
        core.on_failure(f"a request to {endpoints[node]} failed: {failure}")
        self._may_have_happened |= failure.may_have_happened
        if isinstance(failure, LookupPending):  # Slow DNS is no reason to wait longer for a silent node.
            self._timeout = self._last_timeout
        if core.node == node and not failure.retry_after:
            core.node = (node + 1) % len(endpoints)
        if sum(it.permanent for it in self._failures.values()) < len(endpoints):
            yield self.pause(failure.retry_after)
            if core.now < self.until:
                return
        effect = "the request may have been applied" if self._may_have_happened else "the request was not applied"
        message = (
            f"no endpoint returned a usable response, and {effect}. {self.summary()}{core.config.unreachable_note}"
        )
        raise Unreachable(message, may_have_happened=self._may_have_happened) from None

    def summary(self) -> str:
        """The last failure of each endpoint. Any thread may call this."""
        return "; ".join(f"{self._core.config.endpoints[node]}: {it}" for node, it in self._failures.copy().items())

"""Answers the engine's exchanges from the table, on the engine's thread."""

import datetime
import json
import math
import threading
from contextlib import suppress

from .._core.wire import Exchange, Failure
from .._io.clock import now
from ._routes import Call
from ._table import Rejection, Table

# While a call waits, the table's leases and the end of the wait are checked this often.
_TICK = 0.02
# Smaller steps of the wall clock are noise.
_JUMP_MIN = 0.1


class MemoryTransport:
    """The in-memory equivalent of `Transport`."""

    def __init__(self, table: Table) -> None:
        self._table = table
        self._calls: dict[Exchange, Call] = {}
        self._asleep = threading.Lock()  # Unlocked while a wake is pending.
        self._wall_offset = math.inf

    def wake(self) -> None:
        with suppress(RuntimeError):
            self._asleep.release()

    def enqueue(self, exchange: Exchange) -> None:
        self._follow_wall_clock()
        self._table.tick()
        self._calls[exchange] = Call(self._table, exchange.request)

    def dispatch(self) -> None:
        table = self._table
        self._follow_wall_clock()
        table.tick()
        for exchange, call in self._calls.items():
            if not table.is_reachable:
                exchange.fail(
                    Failure("the test has made the cluster unreachable", may_have_happened=False, permanent=True)
                )
            elif not exchange.done:
                (self._stream if call.route == "GET events" else self._respond)(exchange, call)
        self._calls = {exchange: call for exchange, call in self._calls.items() if not exchange.done}

    def poll(self, timeout: float | None) -> None:
        if self._calls:
            timeout = min(_TICK, math.inf if timeout is None else timeout)
        self._asleep.acquire(timeout=-1 if timeout is None else timeout)

    def close(self) -> None:
        self._calls.clear()

    def _follow_wall_clock(self) -> None:
        """Lets periods pass when freezegun or time-machine moves the date. freezegun hides `time.time` from threads."""
        with suppress(IndexError):  # freezegun raises it while another thread ends the freeze.
            offset = datetime.datetime.now(datetime.UTC).timestamp() - now()
            if (jump := offset - self._wall_offset) > _JUMP_MIN:
                self._table.skip(jump)
            self._wall_offset = offset

    def _respond(self, exchange: Exchange, call: Call) -> None:
        try:
            status, response = 200, call.respond()
        except Rejection as rejection:
            status, response = 409, rejection.problem
        if response is not None:
            exchange.receive_head(status, {})
            exchange.receive_data(json.dumps(response).encode())
            exchange.fire()
            self._table.tick()

    def _stream(self, exchange: Exchange, call: Call) -> None:
        events, fields = self._table.events, call.fields
        since, fields["since"] = int(fields.get("since", len(events))), len(events)
        if not exchange.status:
            exchange.receive_head(200, {"content-type": "text/event-stream", "holdfast-seq": str(since)})
        for event in events[since:]:
            if event["name"] == call.name or (not call.name and event["name"].startswith(fields.get("prefix", ""))):
                exchange.receive_data(
                    f"event: {event['event']}\nid: {event['seq']}\ndata: {json.dumps(event)}\n\n".encode()
                )

"""A stream of events that continues at another node when it breaks."""

import json
import math
import re
from collections import deque
from typing import NoReturn

from ..models import Event, parse
from .calls import Core, Retries
from .tasks import Operation, Signal, Wait
from .wire import Exchange, Failure, Json, Request, with_query

# A node sends something at least every 15 s.
_SILENCE_MAX = 20.0


class EventStream:
    """The consumer takes from `events` itself, so a cancelled `fill` loses nothing."""

    def __init__(self, core: Core, selection: dict[str, str], since: int | None) -> None:
        self.events: deque[Event] = deque()
        self._core = core
        self._selection = selection  # `prefix` or `name`
        self._seq = since
        self._exchange: Exchange | None = None
        self._heard_at = -math.inf
        self._has_connected = False
        self._closed = Signal()

    def connect(self) -> Operation[None]:
        """Returns when the stream is connected or closed."""
        if self._exchange or self._closed.done:
            return
        connecting = self._core.spawn(self._open_at_any_node())
        try:
            yield Wait(connecting, self._closed)
        finally:
            self._core.cancel(connecting)
        if not self._closed.done:
            connecting.result()

    def fill(self) -> Operation[None]:
        """Returns when `events` is not empty, or the stream is closed."""
        retries = Retries(self._core, math.inf)
        while not self.events and not self._closed.done:
            yield from self.connect()
            if exchange := self._exchange:
                try:
                    yield from self._read(exchange)
                except Failure as failure:
                    exchange.fail(failure)
                    self._disconnect()
                    yield from retries.after(exchange.node, failure)

    def close(self) -> None:
        self._closed.fire()
        self._disconnect()

    def _disconnect(self) -> None:
        if self._exchange:
            self._exchange.fire()
        self._exchange = None

    def _open_at_any_node(self) -> Operation[None]:
        core = self._core
        retries = Retries(core, core.now + (core.config.outage_max if self._has_connected else core.config.timeout))
        while not self._exchange and not self._closed.done:
            node = core.node
            try:
                yield from self._open(node, retries.next_timeout(), retries.began)
            except Failure as failure:
                yield from retries.after(node, failure)

    def _open(self, node: int, timeout: float, call_began: float) -> Operation[None]:
        path = with_query("/v1/events", **self._selection, since=self._seq)
        exchange, until = self._core.send(node, Request(path, pool="streams"), call_began), self._core.now + timeout
        try:
            yield Wait(exchange, exchange.progress, until=until)
            if self._closed.done:
                return
            if exchange.status == 200 and exchange.headers.get("content-type", "").startswith("text/event-stream"):
                if self._seq is None and (seq := exchange.headers.get("holdfast-seq", "")).isdecimal():
                    self._seq = int(seq)
                self._exchange, self._has_connected = exchange, True
                return
            yield Wait(exchange, until=until)
        finally:
            if self._exchange is not exchange:
                exchange.fail(Failure(f"no response within {timeout:.3g} s"))
        exchange.result(_no_stream)

    def _read(self, exchange: Exchange) -> Operation[None]:
        yield Wait(exchange, exchange.progress, until=self._heard_at + _SILENCE_MAX)
        if not exchange.progress.done:
            raise Failure("the event stream ended or timed out")
        exchange.progress, self._heard_at = Signal(), self._core.now
        *messages, rest = re.split(rb"\r?\n\r?\n", bytes(exchange.body))
        exchange.body[:] = rest
        try:
            for message in messages:
                self._take(message)
        except (ValueError, RecursionError) as error:
            raise Failure(f"an event is malformed ({error})", permanent=True) from None

    def _take(self, message: bytes) -> None:
        lines = [line.decode().partition(":") for line in message.splitlines()]
        fields = {name: value.strip() for name, _, value in lines}
        seq = int(fields["id"]) if "id" in fields else self._seq
        if "event" in fields:
            data = parse(dict, json.loads("\n".join(value for name, _, value in lines if name == "data")))
            self.events.append(parse(Event, {**data, "kind": fields["event"]}))
        self._seq = seq


def _no_stream(_: Json) -> NoReturn:
    raise ValueError("the response is not an event stream")

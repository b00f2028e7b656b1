"""The core as a subject of the conformance kit, on virtual time and without sockets or threads."""

import json
from random import Random

from driver import failure_of, options_of
from holdfast import HoldfastError
from holdfast._core.calls import Config, Core
from holdfast._core.events import EventStream
from holdfast._core.hold import Hold
from holdfast._core.target import Target
from holdfast._core.wire import Failure
from holdfast._io.settings import enclosing_holds
from player import Request, body_of

TICK = 0.01


class VirtualClient:
    def __init__(self, env=None, seed=0):
        self.core = Core(Config(("n0", "n1", "n2"), 10, 25, enclosing_holds(env or {})), 0, Random(seed))
        self.requests, self.outputs, self.pending = [], [], {}
        self.hold = self.session = self.call = None

    def poll(self):
        for exchange, request in list(self.pending.items()):
            if exchange.done:
                request.open = False
                del self.pending[exchange]
            elif request.answer == {"close": True}:
                exchange.fail(Failure("closed"))
            elif request.answer:
                exchange.receive_head(request.answer["status"], request.answer.get("headers", {}))
                exchange.receive_data(body_of(request.answer))
                exchange.fire()
        self.core.advance(self.core.now + TICK)
        while self.core.outbox:
            exchange = self.core.outbox.popleft()
            sent = exchange.request
            self.pending[exchange] = Request(exchange.node, sent.method, sent.path, sent.body)
            self.pending[exchange].headers = sent.headers()
            self.requests.append(self.pending[exchange])
        return TICK

    def send(self, command):
        core, hold = self.core, self.hold
        match command["command"]:
            case "advance":
                core.advance(core.now + command["ms"] / 1000)
                self.emit("advanced")
            case "status":
                ending = hold.lease.ending(core.now)
                state = {None: "held", "finished": "released"}.get(ending, "lost")
                self.emit("status", state=state, reason=ending, time_left_ms=(hold.lease.deadline() - core.now) * 1000)
            case "cancel":
                core.cancel(self.call)
                core.spawn(hold.abandon())
                self.emit("failed", error="cancelled")
            case kind:
                self.call = core.spawn(self.reporting(getattr(self, kind)(command)))

    def emit(self, event, **fields):
        self.outputs.append({"event": event, **fields})

    def reporting(self, operation):
        try:
            yield from operation
        except HoldfastError as error:
            self.emit("failed", **failure_of(error))

    def acquire(self, command, kind="lock"):
        kind, names = ("many", command["names"]) if "names" in command else (kind, [command["name"]])
        target = Target.of(kind, names, {**options_of(command), "session": self.session})
        self.hold = Hold(self.core, target, self.session)
        self.hold.on_loss = lambda: self.emit("lost")
        yield from self.hold.acquire()
        self.emit("acquired", fence=self.hold.grant.fences[names[0]], slots=self.hold.grant.slots[names[0]])

    def campaign(self, command):
        return self.acquire(command, "election")

    def open_session(self, command):
        self.session = Hold(self.core, Target.of("session", [], options_of(command)))
        yield from self.session.acquire()
        self.emit("opened")

    def release(self, command):
        yield from self.hold.release(done=command.get("done", False))
        self.emit("released")

    def hand_over(self, command):
        yield from self.hold.hand_over(command["to"])
        self.emit("released")

    def watch(self, command):
        stream = EventStream(self.core, {"prefix": command["prefix"]}, None)
        while True:
            yield from stream.fill()
            event = stream.events.popleft()
            self.emit("watched", kind=event.kind, seq=event.seq)


def serve(client, seconds, answer):
    until = client.core.now + seconds
    while client.core.now < until:
        client.poll()
        for request in client.pending.values():
            request.answer = request.answer or answer(request)


def agree(request):
    token = json.loads(request.body or "{}").get("token")
    grant = {"id": "1", "name": "db", "token": token, "fence": 7, "ttl_ms": 3000, "released": True}
    return {"status": 200, "json": grant}


def refuse(code):
    return {"status": 409, "json": {"status": 409, "code": code}}

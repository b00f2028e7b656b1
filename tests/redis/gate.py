"""A relay between the nodes and the old Redis. It pauses a migration at a chosen step, so a fault cannot miss it."""

import socket
import threading
from contextlib import ExitStack, contextmanager, suppress

from servers import PATIENCE_S, Address

# Text fragments that identify the migration's watch, read and write scripts.
WATCH = b"A collection counts by its length"
READ = b"until the reply has about"
WRITE = b"another hand-back has begun"
# A node also reads these keys when it first reaches a Redis.
PROBE = b"holdfast:move:probe:"


class Stop:
    def __init__(self, is_due, is_delivered):
        self.is_due = is_due
        self.is_delivered = is_delivered
        self.reached = threading.Event()
        self.released = threading.Event()

    def wait(self):
        assert self.reached.wait(PATIENCE_S), "the switch has not come to this step"

    def hold(self):
        self.reached.set()
        self.released.wait()


class Gate(ExitStack):
    def __init__(self, target, port=0):
        super().__init__()
        self.target = target
        self.stops = []
        self.listener = self.enter_context(socket.create_server((target.host, port)))
        self.callback(self.listener.shutdown, socket.SHUT_RDWR)
        self.address = Address(*self.listener.getsockname())
        threading.Thread(target=self.accept, daemon=True).start()

    @contextmanager
    def stop_at(self, words, *, when=lambda: True, is_delivered=False):
        """Blocks the first request that contains `words`, or only its reply if `is_delivered` is set."""
        stop = Stop(lambda request: words in request and PROBE not in request and when(), is_delivered)
        self.stops = [*self.stops, stop]
        try:
            yield stop
        finally:
            self.stops = [other for other in self.stops if other is not stop]
            stop.released.set()

    def stop_in_pause(self, command, store):
        """A take-over stops when it has sealed the old Redis, and a hand-back when it has written to it."""
        if command == "take-over":
            return self.stop_at(READ, when=lambda: store() == "taking_over")
        return self.stop_at(WRITE, is_delivered=True)

    def accept(self):
        with suppress(OSError):
            while True:
                threading.Thread(target=self.relay, args=self.listener.accept()[:1], daemon=True).start()

    def relay(self, node):
        delivered = []

        def on_request(request):
            for stop in self.stops:
                if stop.reached.is_set() or not stop.is_due(request):
                    continue
                if stop.is_delivered:
                    delivered.append(stop)
                else:
                    stop.hold()

        def on_reply(_):
            while delivered:
                delivered.pop().hold()

        with suppress(OSError), node, socket.create_connection(self.target) as server:
            requests = threading.Thread(target=pump, args=[node, server, on_request], daemon=True)
            requests.start()
            pump(server, node, on_reply)
            requests.join()


def pump(source, sink, inspect):
    with suppress(OSError):
        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(1 << 16):
            inspect(data)
            sink.sendall(data)
    with suppress(OSError):
        sink.shutdown(socket.SHUT_WR)

"""Clients that take turns at a lock, whatever happens to the servers, and the record of their holds."""

import itertools
import random
import threading
import time
from dataclasses import dataclass

from locks import ClientEnded
from servers import PATIENCE_S


@dataclass
class Hold:
    client: Contender
    asked_at: float
    granted_at: float
    # When the release began, or else the earliest time at which the TTL can end.
    until: float


class Contest:
    """The clients of one library at one lock. A client tries about every `pause_s`, and holds for `hold_s`."""

    def __init__(self, library, pause_s, hold_s):
        self.library, self.pause_s, self.hold_s = library, pause_s, hold_s
        self.clients = []
        self.holds = []
        self.is_resting = False
        self.is_over = threading.Event()

    def join(self, settings):
        self.clients.append(Contender(self, settings))
        self.clients[-1].start()

    def overlaps(self):
        holds = sorted((hold for hold in self.holds if hold.granted_at < hold.until), key=lambda it: it.granted_at)
        return [(first, second) for first, second in itertools.pairwise(holds) if second.granted_at < first.until]


class Contender(threading.Thread):
    def __init__(self, contest, settings):
        super().__init__(daemon=True, name=contest.library.name)
        self.contest, self.settings = contest, settings
        self.lock = None
        self.last_error = None

    def first_grant(self, since):
        """Returns the time of this client's first grant that was requested after `since`, or None."""
        own = (hold for hold in self.contest.holds if hold.client is self)
        return next((hold.granted_at for hold in own if hold.asked_at > since), None)

    def run(self):
        # A program that cannot connect at its start is started again. One that has had the lock must recover by itself.
        while not self.first_grant(0) and not self.contest.is_over.wait(self.contest.pause_s):
            try:
                with self.contest.library.open(self.settings) as self.lock:
                    self.contend()
            except Exception as error:
                self.last_error = error

    def contend(self):
        # With equal pauses, one client could always come too late.
        while not self.contest.is_over.wait(self.contest.pause_s * random.uniform(0.2, 1.8)):
            try:
                if not self.contest.is_resting and self.may_take():
                    self.hold_once()
            except ClientEnded:
                raise
            except Exception as error:
                self.last_error = error

    def may_take(self):
        """The latest holder lets the others go first. Otherwise a client with a reentrant lock could keep it."""
        holds = self.contest.holds
        return len(self.contest.clients) == 1 or not holds or holds[-1].client is not self

    def hold_once(self):
        asked_at = time.monotonic()
        if not self.lock.take():
            return
        hold = Hold(self, asked_at, time.monotonic(), asked_at + self.settings.ttl_s)
        self.contest.holds.append(hold)
        self.contest.is_over.wait(self.contest.hold_s)
        hold.until = min(hold.until, time.monotonic())
        self.lock.release()


def stalled(clients, since, patience_s=PATIENCE_S):
    """Waits until each client has had its lock. Returns the library and last error of each that has not."""
    deadline = time.monotonic() + patience_s
    contests = {client.contest for client in clients}
    while clients and time.monotonic() < deadline:
        time.sleep(0.1)
        clients = [client for client in clients if not client.first_grant(since)]
        # Finished clients stop, to free CPU time for the others.
        for contest in contests - {client.contest for client in clients}:
            contest.is_resting = True
    for contest in contests:
        contest.is_resting = False
    return [f"{client.name}: {type(client.last_error).__name__} {client.last_error!s:.300}" for client in clients]


def end(contests):
    """Stops all clients. An in-process client that is blocked on a frozen server exits when that server does."""
    for contest in contests:
        contest.is_over.set()
    clients = [client for contest in contests for client in contest.clients if client.lock]
    for client in clients:
        client.lock.abort()
    deadline = time.monotonic() + 3
    for client in clients:
        client.join(max(0, deadline - time.monotonic()))

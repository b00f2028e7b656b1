"""Workers that compete for one lock and increment a fence counter, and a checker for their holds."""

import itertools
import threading
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack
from dataclasses import dataclass
from typing import NamedTuple, Protocol, cast

import redis
from redis.backoff import NoBackoff
from redis.exceptions import LockNotOwnedError
from redis.retry import Retry

from servers import Address, eventually

TTL_S = 8
WORK_S = 0.03


class FencedLock(Protocol):
    def take(self) -> bool:
        """Tries to acquire the lock, and returns false after a timeout."""

    def fence(self) -> int: ...

    def release(self) -> bool:
        """Returns false if the store's response shows that the lock was lost."""


class RedisPyLock(ExitStack):
    not_owned: type[Exception] = LockNotOwnedError

    def __init__(self, address: Address) -> None:
        super().__init__()
        # Disable retries: a retried release fails in the same way as the release of a lost lock.
        self.client = self.enter_context(redis.Redis(*address, socket_timeout=30, retry=Retry(NoBackoff(), 0)))
        self.lock = self.client.lock("lock:invoices", timeout=TTL_S, sleep=WORK_S)

    def take(self) -> bool:
        return bool(self.lock.acquire(blocking_timeout=1))

    def fence(self) -> int:
        return cast(int, self.client.incr("lock:invoices:fence"))

    def release(self) -> bool:
        try:
            self.lock.release()
        except self.not_owned:
            return False
        return True


@dataclass
class Hold:
    begun: float
    ended: float
    fence: int
    was_lost: bool = False


class Findings(NamedTuple):
    overlaps: int = 0
    falling_fences: int = 0
    lost_holds: int = 0


class Workers(ExitStack):
    """Each worker reconnects when its entry of `addresses` changes, as after a deploy."""

    def __init__(self, connect: Callable[[Address], AbstractContextManager[FencedLock]], addresses: list[Address]):
        super().__init__()
        self.connect = connect
        self.addresses = addresses
        self.holds: list[Hold] = []
        self.errors: list[Exception] = []
        # The address through which each worker last held the lock.
        self.served_at: dict[int, Address] = {}
        self.is_over = threading.Event()
        for worker in range(len(addresses)):
            thread = threading.Thread(target=self.work, args=[worker], daemon=True)
            thread.start()
            self.callback(thread.join, 2)
        self.callback(self.is_over.set)

    def deploy(self, worker: int, address: Address) -> None:
        self.addresses[worker] = address
        eventually("the deployed worker's first hold", lambda: self.served_at.get(worker) == address)

    def wait_for_holds(self, count: int) -> None:
        wanted = len(self.holds) + count
        eventually("more holds", lambda: len(self.holds) >= wanted)

    def check(self) -> Findings:
        pairs = list(itertools.pairwise(sorted(self.holds, key=lambda hold: hold.begun)))
        return Findings(
            overlaps=sum(second.begun < first.ended for first, second in pairs),
            falling_fences=sum(second.fence <= first.fence for first, second in pairs),
            lost_holds=sum(hold.was_lost for hold in self.holds),
        )

    def work(self, worker: int) -> None:
        while not self.is_over.wait(WORK_S):
            address = self.addresses[worker]
            try:
                with self.connect(address) as lock:
                    while address == self.addresses[worker] and not self.is_over.wait(WORK_S):
                        if self.hold_once(lock):
                            self.served_at[worker] = address
            except Exception as error:
                self.errors.append(error)
                self.is_over.wait(0.5)

    def hold_once(self, lock: FencedLock) -> bool:
        valid_until = time.monotonic() + TTL_S
        if not lock.take():
            return False
        begun = time.monotonic()
        fence = lock.fence()
        time.sleep(WORK_S)
        hold = Hold(begun, time.monotonic(), fence)
        # A hold that may have outlasted its TTL proves nothing.
        if hold.ended < valid_until:
            self.holds.append(hold)
        hold.was_lost = not lock.release() and time.monotonic() < valid_until
        return True

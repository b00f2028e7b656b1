"""The old Redis, the programs and the operator of the chaos scenario `move`.

usage: migration_chaos.py PROGRAM HISTORY SEED OWN_HOST NODE_HOST...

Each line of the input calls a method of `Operator`, and is answered with a line when that has succeeded.
"""

import itertools
import json
import os
import random
import signal
import subprocess
import sys
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

import redis

from gate import READ, Gate
from servers import Address, SingleRedis, eventually, find_redis

IF_OURS = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call(ARGV[2], KEYS[1], unpack(ARGV, 3)) end"
LOCKS = [f"order:{number}:lock" for number in range(4)]
LASTING_LOCK = LOCKS[0]
FENCE = "order:fence"


class Lockers:
    """Clients that lock through the nodes and record a history for `holdfast check`."""

    def __init__(self, history, nodes):
        self.history = history
        self.nodes = nodes
        self.ids = itertools.count(1)
        self.mutex = threading.Lock()
        self.fences = {0}
        self.record(holdfast_history=6, clock="monotonic")

    def record(self, **line):
        with self.mutex:
            print(json.dumps(line), file=self.history, flush=True)

    def call(self, node, action, lock, attempt, **fields):
        command = {
            "take": ("SET", lock, attempt, "NX", "PX", fields.get("ttl_ms")),
            "extend": ("EVAL", IF_OURS, 1, lock, attempt, "pexpire", fields.get("ttl_ms")),
            "delete": ("EVAL", IF_OURS, 1, lock, attempt, "del"),
        }[action]
        number = next(self.ids)
        request = {action: {"lock": lock, "attempt": attempt, **fields}}
        caller = {"process": threading.current_thread().name, "node": f"redis://{node}"}
        self.record(invoke={"id": number, "at_ns": time.monotonic_ns(), "request": request, **caller})
        try:
            refusal = {"refused": {"code": "held" if action == "take" else "not_holder"}}
            outcome = {"ok": "done"} if node.ask(*command) else refusal
        except redis.RedisError as error:
            outcome = outcome_of(error)
        self.record(complete={"id": number, "at_ns": time.monotonic_ns(), "outcome": outcome})
        return "ok" in outcome

    def hold_once(self, chance):
        lock, attempt = chance.choice(LOCKS), f"attempt-{next(self.ids)}"
        if self.call(chance.choice(self.nodes), "take", lock, attempt, owner=attempt, ttl_ms=3000):
            self.draw_fence(chance.choice(self.nodes))
            time.sleep(chance.random() / 2)
            self.call(chance.choice(self.nodes), "extend", lock, attempt, ttl_ms=3000)
            self.call(chance.choice(self.nodes), "delete", lock, attempt)

    def draw_fence(self, node):
        with self.mutex:
            highest = max(self.fences)
        try:
            fence = node.ask("INCR", FENCE)
        except redis.RedisError as error:
            outcome_of(error)
            return
        with self.mutex:
            assert fence > highest, f"the fence {fence} came after {highest}"
            assert fence not in self.fences, f"the fence {fence} came twice"
            self.fences.add(fence)


def outcome_of(error):
    """Raises any error that a failover does not explain."""
    if isinstance(error, redis.BusyLoadingError):
        return {"refused": {"code": "no_leader"}}
    if isinstance(error, redis.ConnectionError | redis.TimeoutError) or "the outcome is unknown" in str(error):
        return {"unknown": {"why": str(error)}}
    raise error


class Shop:
    """An application that stores orders directly in Redis: in database 0, and under the locks' names in database 1."""

    KEYS = (*((0, f"order:{number}") for number in range(30)), *((1, name) for name in [*LOCKS, FENCE]))

    def __init__(self, address):
        self.clients = [redis.Redis(*address, db=db, decode_responses=True) for db in (0, 1)]
        self.left = {}
        self.mutex = threading.Lock()
        # A take-over refuses while matching keys change.
        self.is_resting = False

    def change_one(self, chance):
        db, name = chance.choice(self.KEYS)
        value = chance.choice([None, str(chance.randrange(100)), f"paid {chance.random()}"])
        with self.mutex:
            if self.is_resting and db == 0:
                return
            client = self.clients[db]
            found = (
                client.set(name, value, get=True, ex=chance.choice([None, 86_400])) if value else client.getdel(name)
            )
            assert found == self.left.get((db, name)), f"{name} of database {db} has become {found}"
            self.left[db, name] = value

    def check(self):
        with self.mutex:
            assert {(db, name): self.clients[db].get(name) for db, name in self.left} == self.left


class Operator(ExitStack):
    def __init__(self, program, history, seed, host, *hosts):
        super().__init__()
        self.program = program
        self.seed = seed
        self.nodes = [Address(host, 6379) for host in hosts]
        old = self.enter_context(SingleRedis())
        old.address = Address(host, 6380)
        old.start(find_redis(), "--protected-mode", "no")
        self.gate = self.enter_context(Gate(old.address, 6379))
        self.lockers = Lockers(self.enter_context(Path(history).open("w")), self.nodes)
        self.shop = Shop(old.address)
        self.threads = self.enter_context(ThreadPoolExecutor(16))
        self.stops = self.enter_context(ExitStack())
        self.is_over = threading.Event()
        self.callback(self.is_over.set)
        self.take_overs = 0
        self.first_try = None

    def start(self):
        eventually("forwarding", lambda: all(node.ask("EXISTS", FENCE) == 0 for node in self.nodes))
        eventually(
            "the lasting hold", lambda: self.keep_lasting("take", owner="lasting") or self.keep_lasting("extend")
        )
        steps = [self.shop.change_one] + [self.lockers.hold_once] * 4
        self.programs = [self.threads.submit(self.repeat, step, number) for number, step in enumerate(steps)]

    def keep_lasting(self, action, **fields):
        return self.lockers.call(self.nodes[0], action, LASTING_LOCK, "lasting", ttl_ms=600_000, **fields)

    def repeat(self, step, number):
        chance = random.Random(f"{self.seed}-{number}")
        while not self.is_over.wait(0.05):
            step(chance)

    def reach(self, phase, number, pid):
        """Lets this node begin a switch, and freezes it in this phase."""
        node = self.nodes[int(number) - 1]
        command = "hand-back" if phase == "handing-back" else "take-over"
        pause = self.stops.enter_context(self.gate.stop_in_pause(command, lambda: store_at(node)))
        if phase == "draining":
            # The take-over waits for a command that begins between its checks and its pause.
            under_way = self.stops.enter_context(self.gate.stop_at(b"order:slow:lock"))
            with self.gate.stop_at(READ, when=lambda: store_at(node) == "upstream") as checks:
                self.first_try = self.threads.submit(self.run, command, [node])
                checks.wait()
                self.threads.submit(node.ask, "GET", "order:slow:lock")
                under_way.wait()
            eventually("the pause", lambda: store_at(node) == "taking_over")
        else:
            self.first_try = self.threads.submit(self.run, command, [node])
            pause.wait()
        os.kill(int(pid), signal.SIGSTOP)
        assert pause.reached.is_set() == (phase != "draining"), f"the fault has missed {phase}"
        assert not self.first_try.done(), self.first_try.result().stderr

    def open_gate(self):
        self.stops.close()

    def complete(self, command):
        """Retries the command until it succeeds, and checks that all clients still make progress."""
        if self.first_try:
            self.first_try.result()
        eventually(command, lambda: self.run(command, self.nodes).returncode == 0)
        self.take_overs += command == "take-over"
        self.shop.is_resting = False
        wanted = len(self.lockers.fences) + 5
        eventually("more holds", lambda: len(self.lockers.fences) >= wanted or any(it.done() for it in self.programs))
        for program in self.programs:
            with suppress(TimeoutError):
                program.result(0)
        eventually("the lasting hold", lambda: self.keep_lasting("extend"))
        self.shop.check()

    def finish(self):
        self.is_over.set()
        for program in self.programs:
            program.result()
        self.shop.check()

    def run(self, command, nodes, *confirmation):
        flags = ["--missing=drop", *confirmation]
        if command == "take-over":
            # Every other take-over also copies the orders.
            self.shop.is_resting = self.take_overs % 2 == 0
            pattern = "order:*" if self.shop.is_resting else "order:*:lock"
            flags = [f"--match={pattern}", f"--match={FENCE}", "--db=0", "--observe=0s"]
        endpoints = ",".join(f"http://{node.host}:7101" for node in nodes)
        arguments = [self.program, "redis", command, *flags, f"--endpoints={endpoints}"]
        done = subprocess.run(arguments, capture_output=True, text=True)
        print(command, done.stdout, done.stderr, file=sys.stderr)
        # A node that was frozen or cut off can still increment the counter at Redis after the copy.
        if not confirmation and f'numbers since the take-over: "{FENCE}".' in done.stderr:
            return self.run(command, nodes, "--overwrite")
        return done


def store_at(node):
    with urllib.request.urlopen(f"http://{node.host}:7101/v1/cluster", timeout=10) as response:
        return json.load(response)["redis_store"]


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with Operator(*sys.argv[1:]) as operator:
        for line in sys.stdin:
            method, *arguments = line.split()
            getattr(operator, method)(*arguments)
            print("done", flush=True)
            if method == "finish":
                break


if __name__ == "__main__":
    main()

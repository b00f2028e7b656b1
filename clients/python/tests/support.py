"""Processes, a clock, waiting and the manual's examples, for the tests."""

import asyncio
import functools
import os
import queue
import random
import re
import signal
import socket
import subprocess
import threading
import time
from contextlib import suppress
from pathlib import Path

from holdfast._io.clock import now

ROOT = Path(__file__).resolve().parents[3]
PROGRAMS = Path(__file__).with_name("programs")
BINARY = os.environ.get("HOLDFAST_BINARY") or str(ROOT / "target/debug/holdfast")
# Only a failing test waits this long.
PATIENCE = 60
# This TTL outlasts every test, so a free lock must have been released.
HOUR = 3600
# A lease that tests wait out in real time.
SHORT = 4
# A schedule whose period does not end during a test.
LEAP_DAY = "0 4 29 2 * Europe/Berlin"


def eventually(condition, patience=PATIENCE):
    deadline = time.monotonic() + patience
    while not (result := condition()):
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(0.02)
    return result


def examples(page="docs/clients/python.md"):
    return re.findall(r"```python\n(.*?)```", (ROOT / page).read_text(), re.DOTALL)


def example_with(text):
    [example] = [it for it in examples() if text in it]
    return example


def in_loop(test):
    return functools.wraps(test)(lambda **fixtures: asyncio.run(test(**fixtures)))


def is_free(locks, name):
    lock = locks.get(name)
    return not lock.holders and not lock.queue_length


def has_outlived_its_ttl(locks, name):
    [holder] = locks.get(name).holders
    return holder.held_ms > holder.ttl_ms


def ending(locks, name):
    """Waits until a hold of this lock has ended, and returns how the latest one ended."""
    return eventually(lambda: locks.history(name).endings)[0].ended


def free_address():
    """Returns a free port on a random loopback address, so that other tests do not take it."""
    host = "127." + ".".join(str(random.SystemRandom().randint(1, 254)) for _ in range(3))
    with socket.create_server((host, 0)) as probe:
        return f"{host}:{probe.getsockname()[1]}"


class Clock:
    """The real clock plus an offset, to simulate a suspended machine."""

    def __init__(self):
        self.offset = 0

    def __call__(self):
        return now() + self.offset

    def jump(self, seconds):
        self.offset += seconds


class Process(subprocess.Popen):
    """A process group that is killed when its `with` block exits."""

    def __init__(self, *command, **options):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        super().__init__(list(map(str, command)), text=True, start_new_session=True, **pipes, **options)
        self._lines = queue.Queue()
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self):
        for line in self.stdout:
            self._lines.put(line.strip())
        self._lines.put(None)

    def line(self):
        line = self._lines.get(timeout=PATIENCE)
        assert line is not None, f"{self.args} has ended"
        return line

    def proceed(self):
        print(file=self.stdin, flush=True)

    def __exit__(self, *error):
        with suppress(ProcessLookupError):
            os.killpg(self.pid, signal.SIGKILL)
        with suppress(BrokenPipeError):
            self.stdin.close()
        self._reader.join(PATIENCE)
        # Closing the output would wait for the reader, and pytest stops a test's timer at its first failure.
        assert not self._reader.is_alive(), f"a child of {self.args} still has its output open"
        super().__exit__(*error)

"""Exits `with` blocks in abandoned generators.

Starlette, for one, drops the generator of a response without closing it, and a reference cycle keeps it alive. Only the
garbage collector closes it then, and an idle process never runs that.
"""

import gc
import os
import time
import weakref
from contextlib import suppress

from .._io import threads
from .claim import Claim, mutex

_PAUSE_MIN = 1.0
# Collections take at most this share of the time.
_TIME_SHARE = 0.01

_claims_by_pid: dict[int, weakref.WeakSet[Claim]] = {}


def watch(claim: Claim) -> None:
    """Runs the garbage collector periodically while this generator's `with` block is open."""
    if not claim.place.may_be_abandoned:
        return
    with mutex:
        is_running = os.getpid() in _claims_by_pid
        _claims_by_pid.setdefault(os.getpid(), weakref.WeakSet()).add(claim)
    if not is_running:
        try:
            # The collector runs the generator's `finally` blocks, which must not delay the engine's thread.
            threads.start("holdfast-gc", _collect)
        except RuntimeError, MemoryError:  # There is no room for a thread, so the next such block tries again.
            _claims_by_pid.pop(os.getpid(), None)


def _collect() -> None:
    pause = _PAUSE_MIN
    while True:
        time.sleep(pause)
        with suppress(MemoryError):
            with mutex:
                if not any(claim.is_held for claim in _claims_by_pid.get(os.getpid(), ())):
                    _claims_by_pid.pop(os.getpid(), None)
                    return
            started = time.thread_time()
            gc.collect()
            pause = max((time.thread_time() - started) / _TIME_SHARE, _PAUSE_MIN)

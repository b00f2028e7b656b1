"""Waits for a condition, with a deadline."""

import time

PATIENCE_S = 60


def eventually(what, condition, patience_s=PATIENCE_S):
    deadline = time.monotonic() + patience_s
    while not (found := condition()):
        assert time.monotonic() < deadline, f"not within {patience_s} s: {what}"
        time.sleep(0.3)
    return found

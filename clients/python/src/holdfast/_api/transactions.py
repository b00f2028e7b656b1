"""Warns when a lock is released inside a Django transaction. Needs no setup, and does not import Django."""

import sys
import warnings

from .._io.log import log
from .place import caller_frames

REMEDY = (
    "Take the lock outside of transaction.atomic(). With ATOMIC_REQUESTS, decorate the view with "
    "@transaction.non_atomic_requests, and write `with locks.lock(...), transaction.atomic():`"
)


def warn_if_uncommitted(label: str) -> None:
    if not (alias := _database_in_transaction()):
        return
    message = (
        f"{label} was released before the transaction on the database {alias!r} was committed, "
        f"so the next holder may read stale rows. {REMEDY}"
    )
    log.warning("%s", message)  # Python shows a warning only once.
    if frame := next((it for it in caller_frames() if it.f_globals.get("__name__") != "contextlib"), None):
        warnings.warn_explicit(
            message, RuntimeWarning, frame.f_code.co_filename, frame.f_lineno, frame.f_globals.get("__name__")
        )


def _database_in_transaction() -> str | None:
    connections = getattr(sys.modules.get("django.db"), "connections", None)
    if not connections or not sys.modules["django.conf"].settings.configured:
        return None
    for connection in connections.all(initialized_only=True):
        # Ignore the transactions that `TestCase` wraps around each test.
        if any(not getattr(block, "_from_testcase", False) for block in connection.atomic_blocks):
            return str(connection.alias)
    return None

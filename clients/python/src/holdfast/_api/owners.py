"""Chooses the owner of a call that does not specify one.

The cluster detects deadlocks between owners, so nested locks need the same owner, and unrelated callers need different
ones. The main thread uses the process's label without a number, which programs may compare. Other processes can have
that label too, so the main thread switches to numbered owners once a deadlock has shown that they do.
"""

import hashlib
import os
import secrets
import socket
from dataclasses import replace
from functools import partial

from .._core.target import Target
from .._io import threads
from .._io.runtime import Runtime, live_holds
from .nesting import in_context
from .place import Place

_PREFIX_BYTES_MAX = 256 - len(f"/thread-{2**32}")

# The labels that another process is known to use too.
_shared_labels: set[str] = set()


def with_default_owner(runtime: Runtime, target: Target, place: Place) -> Target:
    if runtime.settings.owner:
        return target.with_owner(runtime.settings.owner)
    label = runtime.settings.process_label or f"{socket.gethostname()}:{os.getpid()}"
    is_main = threads.is_main() and not place.task
    # `holdfast lock` passes its owner on, so that the cluster finds deadlocks that involve its lock.
    must_keep_label = target.kind == "session" or target.token or runtime.settings.config.enclosing_holds
    if target.kind == "election" or (is_main and must_keep_label):
        return target.with_owner(label)
    if is_main and label not in _shared_labels:
        return replace(target.with_owner(label), owner_after_deadlock=partial(_switch_if_shared, label))
    prefix = _prefix(label)
    if target.token:  # Whoever repeats the attempt must name the same owner.
        return target.with_owner(f"{prefix}attempt-{hashlib.sha256(target.token.encode()).hexdigest()[:8]}")
    for outer in in_context():
        if outer.is_held and outer.place.worker is place.worker:
            owner = outer.kept.hold.owner
            if owner.startswith(prefix) or (is_main and outer.target.token and owner == label):
                return target.with_owner(owner)
    return target.with_owner(_numbered(label, "task" if place.task else "thread"))


def _switch_if_shared(label: str) -> str | None:
    """A deadlock involves a hold of the caller's owner. If this process has none, another one uses the label."""
    if any(hold.owner == label for hold in live_holds()):
        return None
    _shared_labels.add(label)
    return _numbered(label, "thread")


def _numbered(label: str, party: str) -> str:
    return f"{_prefix(label)}{party}-{secrets.randbits(32)}"


def _prefix(label: str) -> str:
    return label.encode(errors="replace")[:_PREFIX_BYTES_MAX].decode(errors="ignore") + "/"

"""Decides what happens to a hold whose guard is garbage-collected. It is never released, as its work may continue.

After `if locks.try_lock(name): work()`, the guard is gone before the work begins, so the hold has to be renewed without
it. Nothing can release that hold any more, and a later attempt fails rather than finding the lock busy forever.
"""

import os
import warnings
from weakref import WeakValueDictionary

from .._core.hold import Hold
from .._core.target import Target
from .._core.tasks import Operation, Task, Wait
from .._io.engine import Engine
from .._io.log import log
from .._io.runtime import Runtime
from ..models import Fenced

# The holds that will never end by themselves, by process id and lock name.
_endless: WeakValueDictionary[tuple[int, str], Hold] = WeakValueDictionary()


def on_collected(runtime: Runtime, engine: Engine, hold: Hold) -> None:
    """The finalizer of a hold's last guard. It can run on any thread."""
    if engine.is_inherited or hold.session or hold.is_releasing or hold.lease.ending(engine.now()):
        return
    if hold.outlives_guard:
        engine.post(Task(_keep_alive(runtime, hold)))
        _remember(engine, hold)
        end = "it reaches max_hold" if "max_hold_ms" in hold.target.fields else "the client closes"
        effect = f"it stays held until {end}"
    else:
        engine.post(lambda: hold.lease.end("dropped"))
        effect = "its lease will expire"
    if hold.is_granted:
        message = (
            f"the guard of {hold.target.label} was garbage-collected without a release, so {effect}. "
            "Use `with`, or keep a reference to the lock object or its guard"
        )
        log.warning("%s", message)  # Python hides a ResourceWarning by default.
        warnings.warn(message, ResourceWarning, stacklevel=1)


def holds_of(target: Target) -> tuple[Fenced, ...]:
    """This process's endless holds of the target's locks. A caller that has a hold's token may still continue it."""
    holds = {name: _endless.get((os.getpid(), name)) for name in target.shares}
    return tuple(
        Fenced(name=name, fence=hold.grant.fences[name])
        for name, hold in holds.items()
        if hold and not hold.lease.ended.done and hold.token != target.token
    )


def _remember(engine: Engine, hold: Hold) -> None:
    is_session = hold.target.kind == "session"
    for it in [it for it in engine.holders.holds() if it.session is hold] if is_session else [hold]:
        if it.is_granted and not it.is_releasing and "max_hold_ms" not in it.target.fields:
            _endless.update({(os.getpid(), name): it for name in it.target.shares})


def _keep_alive(_runtime: Runtime, hold: Hold) -> Operation[None]:
    """Refers to the runtime until the hold ends, because the engine stops when its runtime is collected."""
    yield Wait(hold.lease.ended)

"""Starts threads and waits for them, whatever gevent or eventlet has patched."""

import importlib
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

_COOPERATIVE_MODULES = ("threading", "select", "selectors", "socket")


def start(name: str, function: Callable[[], object]) -> None:
    """Runs a function in the background. It does not keep the process alive."""
    monkey = sys.modules.get("gevent.monkey")
    if monkey and monkey.is_module_patched("threading") and not _greenlet_would_run(monkey):
        monkey.get_original("_thread", "start_new_thread")(_run, (function,))
    else:
        threading.Thread(target=_run, args=(function,), name=name, daemon=True).start()


def _run(function: Callable[[], object]) -> None:
    """A signal handler raises its exception in whichever greenlet is running, but means to stop the main one."""
    try:
        function()
    except (KeyboardInterrupt, SystemExit) as stop:
        greenlet = sys.modules.get("greenlet")
        if greenlet and (main := greenlet.getcurrent().parent) is not None:
            while main.parent is not None:
                main = main.parent
            _resume_later(greenlet.getcurrent())
            with suppress(greenlet.GreenletExit):  # The process may exit before the hub runs again.
                main.throw(stop)


def _resume_later(current: Any) -> None:
    """Lets a greenlet finish. If it were collected while suspended, printing its traceback would crash Python."""
    if (gevent := sys.modules.get("gevent.hub")) and gevent._get_hub() is current.parent:
        current.parent.loop.run_callback(current.switch)
    elif eventlet := sys.modules.get("eventlet.hubs"):
        eventlet.get_hub().schedule_call_global(0, current.switch)


def for_background(module: str, name: str) -> Any:
    """Returns gevent's version of a blocking function if `start` creates greenlets, and the native one otherwise."""
    monkey = sys.modules.get("gevent.monkey")
    if monkey and not _greenlet_would_run(monkey):
        return monkey.get_original(module, name)
    return getattr(importlib.import_module(module), name)


def _greenlet_would_run(monkey: Any) -> bool:
    """Only the main thread's hub keeps running, and a greenlet with an unpatched selector would block it."""
    return all(map(monkey.is_module_patched, _COOPERATIVE_MODULES)) and sys.modules["gevent"].get_hub().main_hub


def new_mutex() -> threading.Lock:
    """Returns a native mutex. gevent's replacement fails when another thread releases it."""
    monkey = sys.modules.get("gevent.monkey")
    mutex: threading.Lock = monkey.get_original("_thread", "allocate_lock")() if monkey else threading.Lock()
    return mutex


def new_signal() -> tuple[Callable[[], object], Callable[[float], bool]]:
    """Returns a notify function that any thread may call once, and a wait function that takes a timeout.

    The wait lets the other greenlets of this thread run: one of them may hold the lock that we want.
    """
    module = sys.modules.get("gevent.hub")
    if module and (hub := module._get_hub()):
        event = importlib.import_module("gevent.event").Event()
        return partial(_call_in_hub, hub, event.set), event.wait
    # An Event has a mutex inside, which a KeyboardInterrupt could leave locked.
    done = new_mutex()
    done.acquire()
    return done.release, lambda timeout: done.acquire(timeout=timeout)


def _call_in_hub(hub: Any, callback: Callable[[], object]) -> None:
    if loop := hub.loop:
        loop.run_callback_threadsafe(callback)


def is_main() -> bool:
    """Whether this is the main thread, and no greenlet within it."""
    greenlet = sys.modules.get("greenlet")
    return threading.get_ident() == threading.main_thread().ident and not (greenlet and greenlet.getcurrent().parent)


def refuse_partial_eventlet() -> None:
    """The client would hang if only its thread, or only its sockets, were green."""
    patcher = sys.modules.get("eventlet.patcher")
    if patcher and len({patcher.is_monkey_patched(it) for it in ("thread", "select", "socket")}) > 1:
        raise RuntimeError(
            "eventlet's monkey patch is partial; Holdfast needs all of thread, select and socket patched, or none"
        )

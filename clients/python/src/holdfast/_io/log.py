"""The package's logger. The engine logs in the background, so that a slow handler cannot delay renewals."""

import logging
from collections import deque
from collections.abc import Callable
from contextlib import suppress

from . import threads

log = logging.getLogger("holdfast")

_PENDING_MAX = 10_000
_HANDLER_WAIT = 0.05


class BackgroundLog:
    """Calls the handlers on a thread that lives while there are records."""

    def __init__(self) -> None:
        self._pending: deque[tuple[int, str, Callable[[], object]]] = deque(maxlen=_PENDING_MAX)
        self._writing = threads.new_mutex()

    def debug(self, message: str) -> None:
        self._add(logging.DEBUG, message)

    def warning(self, message: str) -> None:
        self._add_and_wait(logging.WARNING, message)

    def error(self, message: str) -> None:
        self._add_and_wait(logging.ERROR, message)

    def _add_and_wait(self, level: int, message: str) -> None:
        """Waits briefly for the handlers, so that the message is logged before the application reacts."""
        on_written, wait = threads.new_signal()
        if self._add(level, message, on_written):
            wait(_HANDLER_WAIT)

    def _add(self, level: int, message: str, on_written: Callable[[], object] = lambda: None) -> bool:
        """Returns whether it has started the thread."""
        if not log.isEnabledFor(level):
            return False
        self._pending.append((level, message, on_written))
        if not self._writing.acquire(blocking=False):
            return False
        try:
            threads.start("holdfast-log", self._write)
        except RuntimeError, MemoryError:  # The interpreter is exiting, or has no room for a thread.
            self._write()
        return True

    def _write(self) -> None:
        while True:
            try:
                while self._pending:
                    level, message, on_written = self._pending.popleft()
                    with suppress(Exception, SystemExit):
                        log.log(level, "%s", message)
                    on_written()
            finally:
                self._writing.release()
            if not self._pending or not self._writing.acquire(blocking=False):
                return

"""The runtime of a fake, and what a pickle makes of it."""

import secrets
from collections.abc import Callable
from weakref import WeakValueDictionary

from .._io.clock import now
from .._io.engine import Engine
from .._io.log import log
from .._io.runtime import Runtime
from .._io.settings import Settings
from ._table import Table
from ._transport import MemoryTransport

_by_key: WeakValueDictionary[str, MemoryRuntime] = WeakValueDictionary()
# The fakes of other processes. They stay, so that all jobs of a pool's worker see the same locks.
_foreign: list[MemoryRuntime] = []


class MemoryRuntime(Runtime):
    is_fake = True

    def __init__(self, owner: str | None, clock: Callable[[], float], key: str | None = None) -> None:
        self.table = table = Table(now)
        settings = Settings(
            {}, "in-memory", certs=None, api_key=None, api_key_file=None, owner=owner, timeout=10, long_poll=25
        )
        super().__init__(settings, clock, lambda _: MemoryTransport(table))
        self._key = key or secrets.token_hex(16)
        _by_key[self._key] = self

    def __reduce__(self) -> tuple[object, ...]:
        return _unpickle, (self._key, self.settings.owner)


class _ForeignRuntime(MemoryRuntime):
    """A copy of another process's fake. It warns at its first use, because many children never take a lock."""

    def _start_engine(self) -> Engine:
        log.warning(
            "a FakeClient has its own locks in each process; use `holdfast dev` to test exclusion among processes"
        )
        return super()._start_engine()


def _unpickle(key: str, owner: str | None) -> MemoryRuntime:
    if known := _by_key.get(key):
        return known
    runtime = _ForeignRuntime(owner, now, key)
    _foreign.append(runtime)
    return runtime

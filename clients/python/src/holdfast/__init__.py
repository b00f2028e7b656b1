"""The Python client for Holdfast, a distributed lock service.

Example:
    locks = holdfast.Client("http://n1:7101,http://n2:7101,http://n3:7101")
    with locks.lock("invoices", ttl=60, wait=10) as held:
        held.check()
        store(invoice, fence=held.fence)
"""

from ._api.async_client import AsyncClient
from ._api.async_guards import AsyncHeld, AsyncLeadership, AsyncLock, AsyncSession
from ._api.client import Client
from ._api.jobs import current
from ._api.options import LockOptions
from ._api.sync_guards import Held, Leadership, Lock, Session
from ._api.watch import AsyncWatch, Watch
from ._core.target import Share
from ._core.values import Duration
from .errors import (
    AccessDenied,
    AlreadyDone,
    ClientClosed,
    Deadlock,
    HoldfastError,
    LockBusy,
    LockLost,
    LossReason,
    Refused,
    Unreachable,
    WaitTimeout,
    WrongCluster,
)
from .models import Event, HeldBy, Holder, Leader, LockInfo

__version__ = "0.18.0"

__all__ = [
    "AccessDenied",
    "AlreadyDone",
    "AsyncClient",
    "AsyncHeld",
    "AsyncLeadership",
    "AsyncLock",
    "AsyncSession",
    "AsyncWatch",
    "Client",
    "ClientClosed",
    "Deadlock",
    "Duration",
    "Event",
    "Held",
    "HeldBy",
    "Holder",
    "HoldfastError",
    "Leader",
    "Leadership",
    "Lock",
    "LockBusy",
    "LockInfo",
    "LockLost",
    "LockOptions",
    "LossReason",
    "Refused",
    "Session",
    "Share",
    "Unreachable",
    "WaitTimeout",
    "Watch",
    "WrongCluster",
    "current",
]

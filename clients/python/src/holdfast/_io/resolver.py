"""Resolves a host name on a thread of its own, so that slow DNS delays no renewal."""

from __future__ import annotations

import math
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from . import clock, threads
from .settings import Endpoint

Address = tuple[socket.AddressFamily, Any]

_REFRESH_AFTER = 1.0


class Resolver:
    """The addresses of one endpoint. Known addresses stay in use until a lookup has found others."""

    def __init__(self, endpoint: Endpoint, wake: Callable[[], None]) -> None:
        self._endpoint = endpoint
        self._wake = wake
        self._addresses: list[Address] = []
        self._failed_at: dict[Address, float] = {}
        self._error = ""
        self._refresh_at = -math.inf
        with suppress(OSError):
            family = socket.AF_INET6 if ":" in endpoint.host else socket.AF_INET
            socket.inet_pton(family, endpoint.host)
            self._addresses, self._refresh_at = [(family, (endpoint.host, endpoint.port))], math.inf

    def address(self) -> Address | None:
        """The address to try next. None until the first lookup has ended; raises `OSError` if that failed."""
        if clock.now() >= self._refresh_at:
            self._refresh_at = math.inf
            look_up = partial(self._look_up, threads.for_background("socket", "getaddrinfo"))
            try:
                threads.start("holdfast-dns", look_up)
            except RuntimeError:  # The interpreter is exiting, or has no room for a thread.
                look_up()
        if not self._addresses and self._error:
            raise OSError(self._error)
        return min(self._addresses, key=lambda address: self._failed_at.get(address, -math.inf), default=None)

    def note_failure(self, address: Address) -> None:
        """Puts this address behind the others of the same name."""
        self._failed_at = {known: at for known, at in self._failed_at.items() if known in self._addresses}
        self._failed_at[address] = clock.now()

    def _look_up(self, getaddrinfo: Callable[..., Any]) -> None:
        try:
            found = getaddrinfo(self._endpoint.host, self._endpoint.port, type=socket.SOCK_STREAM)
            self._addresses = [(family, address) for family, _, _, _, address in found]
        except OSError as error:
            self._error = f"cannot resolve {self._endpoint.host}: {error}"
        self._refresh_at = clock.now() + _REFRESH_AFTER
        self._wake()

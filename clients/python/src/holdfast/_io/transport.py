"""Carries the core's exchanges over pools of connections, one pool for each endpoint and kind of request."""

import _socket
import math
import selectors
import socket
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property, partial

import h11

from .._core.limits import short_calls_max
from .._core.wire import Exchange, Failure, Pool
from . import clock
from .connection import Connection
from .descriptors import descriptor_limit
from .resolver import Resolver, Try
from .settings import Settings
from .tls import Tls, reloading_tls

# A wait keeps its connection until it ends, so a queue here would block later waits. The core limits them.
_UNLIMITED: tuple[Pool, ...] = ("waits", "streams", "probes")
# These may connect to the last known addresses. No acquire shares their connections.
_URGENT: tuple[Pool, ...] = ("renewals", "releases", "probes")
# How often a request that waits for a lookup checks whether it has waited long enough.
_LOOKUP_POLL_SECONDS = 0.05
# Firewalls silently drop idle connections.
_IDLE_SECONDS_MAX = 50


@dataclass
class _Pool:
    busy_max: float
    busy: int = 0
    idle_since: dict[Connection, float] = field(default_factory=dict)
    queue: dict[Exchange, Try] = field(default_factory=dict)
    overdue: set[Connection] = field(default_factory=set)

    def has_room(self) -> bool:
        """A reserve lets retries through when all connections are dead."""
        return self.busy < self.busy_max + min(len(self.overdue), self.busy_max / 4)


class Transport:
    """Only the engine's thread uses it, except for `wake`."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._pool_size = short_calls_max(descriptor_limit())
        # Made here and not with the settings: gevent may have patched `ssl` in between.
        self._tls = reloading_tls(settings.certs) if any(it.is_tls for it in settings.endpoints) else None
        self._resolver = Resolver(settings.endpoints, settings.config.timeout, self.wake)
        self._awaits_lookup = False
        self._pools: dict[tuple[int, Pool], _Pool] = {}
        self._connections: dict[Connection, _Pool] = {}
        # gevent's sockets belong to one thread, and any thread may wake this one.
        pair: tuple[socket.socket, socket.socket] = getattr(_socket, "socketpair", socket.socketpair)()
        self._wake_reader, self._wake_writer = pair
        self._wake_writer.setblocking(False)
        self._is_closed = False

    @cached_property
    def _selector(self) -> selectors.BaseSelector:
        """Made by the engine's thread, because gevent ties it to the thread that makes it."""
        # Unlike epoll and kqueue, poll has no state in the kernel that a forked child would share.
        selector: selectors.BaseSelector = getattr(selectors, "PollSelector", selectors.DefaultSelector)()
        # gevent must be notified when a socket that its loop watches is closed.
        self._wake_reader = socket.socket(fileno=self._wake_reader.detach())
        self._wake_reader.setblocking(False)
        selector.register(self._wake_reader.fileno(), selectors.EVENT_READ)
        return selector

    def wake(self) -> None:
        """Ends the current or the next `poll`."""
        with suppress(OSError):
            self._wake_writer.send(b"\0")

    def enqueue(self, exchange: Exchange) -> None:
        if not exchange.done:
            kind = exchange.request.pool
            pool = self._pools.setdefault(
                (exchange.node, kind), _Pool(math.inf if kind in _UNLIMITED else self._pool_size)
            )
            now = clock.now()
            self._resolver.refresh()
            pool.queue[exchange] = Try(now, now - exchange.call_age)
            exchange.listeners[self] = partial(pool.queue.pop, exchange, None)

    def dispatch(self) -> None:
        """Sends the queued exchanges for which there is a connection."""
        self._awaits_lookup = False
        for (node, _), pool in self._pools.items():
            while pool.queue and pool.has_room():
                exchange = next(iter(pool.queue))
                tls = self._tls() if self._tls and self._settings.endpoints[node].is_tls else None
                try:
                    connection = self._reuse(node, pool, tls) or self._connect(exchange, pool, tls)
                    if not connection:
                        self._awaits_lookup = True
                        break
                    self._begin(connection, exchange, pool)
                except Failure as failure:
                    exchange.fail(failure)
                except (OSError, h11.ProtocolError) as error:
                    exchange.fail(Failure(str(error), may_have_happened=False))

    def poll(self, timeout: float | None) -> None:
        if self._awaits_lookup:
            timeout = _LOOKUP_POLL_SECONDS if timeout is None else min(timeout, _LOOKUP_POLL_SECONDS)
        for key, _ in self._selector.select(timeout):
            if self._is_closed:
                return
            if key.data is None:
                with suppress(BlockingIOError):
                    self._wake_reader.recv(4096)
            elif key.data in self._connections:
                self._proceed(key.data)

    def close(self) -> None:
        """Closes this process's descriptors and sends nothing, so a forked child may call it too."""
        self._is_closed = True
        for it in (self._wake_writer, self._wake_reader, *(connection.socket for connection in self._connections)):
            with suppress(OSError):
                it.close()

    def _reuse(self, node: int, pool: _Pool, tls: Tls | None) -> Connection | None:
        """Skips connections whose certificate may have expired, or whose remembered address has proved wrong."""
        addresses = self._resolver.hosts[node].addresses
        while pool.idle_since:
            connection, since = pool.idle_since.popitem()
            has_good_address = connection.is_address_confirmed or connection.address in addresses
            if clock.now() - since < _IDLE_SECONDS_MAX and connection.tls is tls and has_good_address:
                return connection
            self._discard(connection)
        return None

    def _connect(self, exchange: Exchange, pool: _Pool, tls: Tls | None) -> Connection | None:
        node, host = exchange.node, self._resolver.hosts[exchange.node]
        if exchange.request.pool in _URGENT:
            address = self._resolver.known_address(node, pool.queue[exchange], is_overdue=exchange.overdue.done)
        else:
            address = self._resolver.fresh_address(node, pool.queue[exchange])
        if not address:
            return None
        try:
            connection = Connection(self._settings.endpoints[node], address, tls)
        except OSError:
            host.note_failure(address)
            raise
        connection.is_address_confirmed = host.is_confirmed and address in host.addresses
        self._connections[connection] = pool
        self._selector.register(connection.fd, selectors.EVENT_WRITE, connection)
        return connection

    def _begin(self, connection: Connection, exchange: Exchange, pool: _Pool) -> None:
        exchange.queued = clock.now() - pool.queue.pop(exchange).began
        pool.busy += 1
        exchange.may_reach_other_cluster = exchange.request.pool in _URGENT and not connection.is_address_confirmed
        exchange.listeners[self] = partial(self._end, connection, exchange, pool)
        exchange.overdue.listeners[self] = partial(self._note_overdue, connection, exchange, pool)
        connection.begin(exchange, self._settings.api_key())
        if connection.is_connected:
            self._proceed(connection)

    def _proceed(self, connection: Connection) -> None:
        if not connection.exchange:
            self._discard(connection)  # An idle connection becomes readable when the node closes it.
            return
        event = connection.proceed(connection.exchange)
        if connection in self._connections:
            self._selector.modify(connection.fd, event, connection)

    def _end(self, connection: Connection, exchange: Exchange, pool: _Pool) -> None:
        pool.busy -= 1
        pool.overdue.discard(connection)
        exchange.overdue.listeners.clear()
        connection.exchange = None
        if (failure := exchange.failure) and failure.permanent and self._tls and self._tls.problem:
            failure.args = (f"{failure} (the earlier files are still in use: {self._tls.problem})",)
        has_failed = exchange.failure or exchange.status >= (400 if exchange.may_reach_other_cluster else 500)
        if has_failed:
            self._note_failure(connection, exchange, pool)
        if connection.is_reusable() and not has_failed and len(pool.idle_since) < self._pool_size:
            pool.idle_since[connection] = clock.now()
        else:
            self._discard(connection)

    def _note_overdue(self, connection: Connection, exchange: Exchange, pool: _Pool) -> None:
        pool.overdue.add(connection)
        self._note_failure(connection, exchange, pool)

    def _note_failure(self, connection: Connection, exchange: Exchange, pool: _Pool) -> None:
        """Makes the next try reconnect to the next address. A load balancer often drops many connections together."""
        self._resolver.hosts[exchange.node].note_failure(connection.address)
        for idle in list(pool.idle_since):
            self._discard(idle)

    def _discard(self, connection: Connection) -> None:
        self._connections.pop(connection).idle_since.pop(connection, None)
        if not self._is_closed:
            self._selector.unregister(connection.fd)
            connection.socket.close()

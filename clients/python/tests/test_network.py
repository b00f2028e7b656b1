"""Nodes that die or freeze, names, and connections."""

import logging
import signal
import socket
import threading
from urllib.parse import urlsplit

import pytest

import holdfast
from holdfast._io import transport
from holdfast._io.connection import Connection
from support import BINARY, HOUR, PATIENCE, eventually, free_address


@pytest.fixture
def closed_port():
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{reserved.getsockname()[1]}"


@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP])
def test_a_hold_and_a_watch_survive_the_failure_of_the_leader(start, clock, fault):
    clients, peers = ({node: free_address() for node in (1, 2, 3)} for _ in range(2))
    members = ",".join(f"{node}={address}" for node, address in peers.items())
    serve = [BINARY, "serve", "--initial-cluster", members, "--log-level=error"]
    nodes = {
        it: start(*serve, f"--node-id={it}", f"--data-dir={it}", "--listen", clients[it], "--peer-listen", peers[it])
        for it in peers
    }
    with holdfast.Client(clients.values(), timeout=PATIENCE) as locks:
        eventually(lambda: locks.cluster()["health"]["status"] == "ok")
        leader = eventually(lambda: locks.cluster()["leader_id"])
    with holdfast.Client([clients.pop(leader), *clients.values()], timeout=PATIENCE, clock=clock) as locks:
        events = locks.watch()
        with locks.lock("db", ttl=HOUR) as held:
            assert next(events).kind == "acquired"
            nodes[leader].send_signal(fault)
            clock.jump(HOUR / 2)
            eventually(lambda: held.time_left > HOUR / 2)
        assert next(events).kind == "released"


def test_an_unreachable_cluster_is_not_mistaken_for_a_busy_lock(closed_port):
    with holdfast.Client(closed_port, timeout=0.5) as locks:
        for call in (lambda: locks.try_lock("db"), locks.once("db", every="1h")(pytest.fail)):
            with pytest.raises(holdfast.Unreachable, match=closed_port):
                call()


def test_the_error_names_a_proxy_that_the_client_ignores(closed_port, monkeypatch):
    monkeypatch.setenv("http_proxy", closed_port)
    with pytest.raises(holdfast.Unreachable, match=r"(?i)_proxy is set, but this client connects directly"):
        holdfast.Client(closed_port, timeout=0.1).get("db")


def test_retries_are_logged_at_debug_level_and_a_stuck_handler_delays_no_call(closed_port, endpoints, caplog):
    go_on = threading.Event()
    caplog.set_level(logging.DEBUG, "holdfast")
    caplog.handler.addFilter(stuck := lambda _: go_on.wait())
    try:
        assert holdfast.Client([closed_port, endpoints], timeout=PATIENCE).get("db").state == "free"
    finally:
        go_on.set()
        caplog.handler.removeFilter(stuck)
    record = eventually(lambda: [it for it in caplog.records if closed_port in it.getMessage()])[0]
    assert record.levelname == "DEBUG"


def test_each_address_of_a_name_is_tried_and_slow_dns_blocks_nothing(endpoints, closed_port, name, monkeypatch):
    ports = [int(url.rpartition(":")[2]) for url in (closed_port, endpoints)]
    over = threading.Event()

    def resolve(host, *_, **__):
        if host == "slow":
            over.wait()
        if host != "localhost":
            raise socket.gaierror("unknown")
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", port)) for port in ports]

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    with holdfast.Client("localhost,slow,unknown", timeout=PATIENCE) as locks:
        assert locks.get(name).state == "free"
    over.set()


def test_a_hanging_lookup_does_not_delay_the_exit(python, endpoints, locks, name):
    hang = "import socket, threading; socket.getaddrinfo = lambda *_, **__: threading.Event().wait()"
    code = f"held = holdfast.Client('{endpoints},hanging', timeout={PATIENCE}).lock(name, ttl={HOUR}).acquire()"
    assert python(code, first=hang).wait(PATIENCE) == 0
    assert locks.get(name).state == "free"


@pytest.mark.parametrize("wait", [0, None])
def test_a_name_whose_first_address_is_frozen_is_reached(endpoints, name, monkeypatch, threads, wait):
    node = urlsplit(endpoints.split(",")[0])
    with socket.create_server(("127.0.0.1", 0)) as frozen:
        found = [(socket.AF_INET, 0, 0, "", it) for it in (frozen.getsockname(), (node.hostname, node.port))]
        monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: found)
        with holdfast.Client("localhost", timeout=PATIENCE, long_poll=570) as locks:
            threads.submit(locks.lock(name, wait=wait).acquire).result(PATIENCE).release()


def test_a_renewal_is_retried_when_dead_connections_fill_its_pool(locks, name, clock, monkeypatch):
    monkeypatch.setattr(transport, "short_calls_max", lambda _: 1)
    begin = Connection.begin

    def send_only_a_part(connection, exchange, key):
        monkeypatch.setattr(Connection, "begin", begin)
        begin(connection, exchange, key)
        connection._unsent = connection._unsent[:1]
        stuck.append(exchange)

    stuck = []
    with locks.lock(name, ttl=HOUR) as held:
        monkeypatch.setattr(Connection, "begin", send_only_a_part)
        clock.jump(HOUR / 2)
        eventually(lambda: held.time_left > HOUR / 2)
    assert not stuck[0].failure, "the retry has waited for the node to close the dead connection"


def test_the_password_of_an_endpoint_is_neither_sent_nor_shown():
    with socket.create_server(("127.0.0.1", 0)) as proxy:
        address = f"127.0.0.1:{proxy.getsockname()[1]}"
        with holdfast.Client(f"http://me:p@s%2F:@{address}", timeout=2) as locks:
            with pytest.raises(holdfast.Unreachable) as error:
                locks.get("db")
            assert "me:" not in f"{error.value} {locks}"
        with proxy.accept()[0] as connection:
            request = connection.recv(4096).decode()
    assert f"host: {address}\r\n" in request
    assert "authorization" not in request


def test_connections_are_reused_and_renewals_have_their_own(locks, name, clock, monkeypatch):
    begin, actions = Connection.begin, {}

    def record(connection, exchange, key):
        actions.setdefault(connection, set()).add(exchange.request.path.rpartition("/")[2])
        begin(connection, exchange, key)

    monkeypatch.setattr(Connection, "begin", record)
    with locks.lock(name, ttl=90) as held:
        clock.jump(30)
        eventually(lambda: held.time_left > 60)
    for _ in range(20):
        locks.lock(name).acquire().release()
    assert {frozenset(it) for it in actions.values() if "renew" in it} == {frozenset(["renew"])}
    assert len(actions) < 20

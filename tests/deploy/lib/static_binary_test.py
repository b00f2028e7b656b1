"""The tests of tests/deploy/static-binary, which runs them in their own namespaces. All ports are free there."""

import contextlib
import itertools
import os
import socket
import subprocess
import threading
import time
import unittest
import urllib.request
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from debian_root import NAME_SERVER, TIMEOUT_S, Daemon, Root, running
from name_server import NameServer

MYHOSTNAME = "files myhostname dns"
RESOLVE = "files resolve [!UNAVAIL=return] dns"
MDNS = "files mdns4_minimal [NOTFOUND=return] dns"
# The machine's name, which only the modules know.
OWN_NAME = "box"
# Exports each span almost immediately, and gives up quickly.
EAGER_TRACES = ("OTEL_BSP_SCHEDULE_DELAY=20", "OTEL_EXPORTER_OTLP_TIMEOUT=300", "OTEL_TRACES_SAMPLER=always_on")
POLICY = """
[anybody]
admin = true

[[jobs.tokens]]
issuer = "https://issuer.localhost:4443"
audience = "holdfast"
claims = { sub = "job" }
"""

ROOTS: dict[str, Root] = {}
DNS: NameServer
NUMBERS = itertools.count()


def setUpModule() -> None:
    global DNS
    assert os.getpid() == 1, "run tests/deploy/static-binary, which creates the namespaces"
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    socket.sethostname(OWN_NAME)
    DNS = NameServer(NAME_SERVER)
    static, dynamic = Path(os.environ["STATIC_BINARY"]), Path(os.environ["DYNAMIC_BINARY"])
    for path in sorted(Path(os.environ["ROOTS"]).iterdir()):
        ROOTS[path.name] = Root(path, static, dynamic)


def eventually(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline, f"not within {TIMEOUT_S} s: {what}"
        time.sleep(0.05)


def responds(url: str) -> bool:
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=5):
            return True
    except OSError:
        return False


def serve(*options: str, node_id: int = 1, binary: str = "/holdfast") -> list[str]:
    return [binary, "serve", f"--node-id={node_id}", f"--data-dir=/tmp/{next(NUMBERS)}", *options]


@contextlib.contextmanager
def node(
    root: Root, command: list[str], address: str = "127.0.0.1", variables: tuple[str, ...] = ()
) -> Iterator[Daemon]:
    """Starts a node, and waits until it is ready at the IP address."""
    with root.start(*command, variables=variables) as daemon:
        eventually(
            "the node is ready", lambda: daemon.process.poll() is not None or responds(f"http://{address}:7101/readyz")
        )
        assert daemon.process.poll() is None, "the node has exited"
        yield daemon


def lock(host: str, binary: str = "/holdfast") -> list[str]:
    return [binary, "lock", "job", f"--endpoints=http://{host}:7101", "--", "/bin/dash", "-c", "echo locked"]


@contextlib.contextmanager
def collector() -> Iterator[threading.Event]:
    """Accepts traces on port 4318, and sets the event when some arrive."""
    received = threading.Event()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["content-length"]))
            received.set()
            self.send_response_only(200)
            self.end_headers()

    with ThreadingHTTPServer(("127.0.0.1", 4318), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            yield received
        finally:
            server.shutdown()


def request_until(what: str, condition: Callable[[], object]) -> None:
    """Sends requests that the node traces."""
    eventually(what, lambda: responds("http://127.0.0.1:7101/v1/locks/job") and condition())


class StaticBinaryTest(unittest.TestCase):
    def setUp(self) -> None:
        DNS.records = {"node.test": "127.0.0.1"}
        DNS.delay_s = 0
        DNS.queries.clear()
        self.root = ROOTS["trixie"]

    def assert_locks(self, root: Root, command: list[str]) -> None:
        result = root.run(*command)
        self.assertEqual((result.returncode, result.stdout, result.stderr), (0, "locked\n", ""))

    def lookup_error(self, root: Root, host: str) -> str:
        result = root.run(*serve(f"--listen={host}:7101"))
        self.assertEqual(result.returncode, 1, result.stderr)
        return result.stderr

    def test_dns_works_behind_each_module_with_and_without_getent(self) -> None:
        for (release, root), sources in itertools.product(ROOTS.items(), [MYHOSTNAME, RESOLVE, MDNS]):
            root.set_sources(sources)
            with self.subTest(release=release, sources=sources), node(root, serve("--listen=node.test:7101")) as daemon:
                self.assert_locks(root, lock("node.test"))
                with root.without_getent():
                    self.assert_locks(root, lock("node.test"))
                self.assertEqual(daemon.shared_libraries(), [])

    def test_a_schedule_finds_its_time_zone_without_the_systems_database(self) -> None:
        self.assertFalse((self.root.path / "usr/share/zoneinfo").exists())
        command = lock("127.0.0.1")
        command.insert(3, "--once=0 0 29 2 * Europe/Berlin")
        with node(self.root, serve("--listen=127.0.0.1:7101")):
            self.assert_locks(self.root, command)
            self.assertIn("already completed", self.root.run(*command).stderr)

    def test_the_machines_own_name_resolves_through_myhostname(self) -> None:
        for (release, root), sources in itertools.product(ROOTS.items(), [MYHOSTNAME, "files dns myhostname"]):
            root.set_sources(sources)
            with (
                self.subTest(release=release, sources=sources),
                node(root, serve(f"--listen={OWN_NAME}:7101"), "127.0.0.2"),
            ):
                self.assert_locks(root, lock(OWN_NAME))
                self.assertEqual(
                    root.run("/holdfast", "healthcheck", f"--url=http://{OWN_NAME}:7101/readyz").returncode, 0
                )

    def test_names_resolve_through_systemd_resolved(self) -> None:
        for release, root in ROOTS.items():
            root.set_sources(RESOLVE)
            with self.subTest(release=release), root.start("/lib/systemd/systemd-resolved"):
                self.assert_module_resolves(root, "n1.localhost")

    def test_names_resolve_through_avahi(self) -> None:
        for release, root in ROOTS.items():
            root.set_sources(MDNS)
            with (
                self.subTest(release=release),
                root.start("/usr/sbin/avahi-daemon", "--no-drop-root", "--no-chroot", "--no-rlimits"),
            ):
                self.assert_module_resolves(root, f"{OWN_NAME}.local")

    def assert_module_resolves(self, root: Root, host: str) -> None:
        eventually("the daemon is ready", lambda: root.run("/usr/bin/getent", "ahosts", host).returncode == 0)
        with node(root, serve(f"--listen={host}:7101")):
            self.assert_locks(root, lock(host))

    def test_a_cluster_forms_with_names_that_only_a_module_knows(self) -> None:
        self.root.set_sources(MYHOSTNAME)
        members = "--initial-cluster=1=n1.localhost:7201,2=n2.localhost:7202"
        second = serve(members, "--listen=n2.localhost:7102", "--peer-listen=n2.localhost:7202", node_id=2)
        with self.root.start(*second), node(self.root, serve(members, "--peer-listen=n1.localhost:7201")):
            self.assert_locks(self.root, lock("n1.localhost"))

    def test_the_sources_keep_their_order(self) -> None:
        DNS.records[OWN_NAME] = "127.0.0.9"
        for sources, address in [(MYHOSTNAME, "127.0.0.2"), ("files dns myhostname", "127.0.0.9")]:
            self.root.set_sources(sources)
            with self.subTest(sources=sources), node(self.root, serve(f"--listen={OWN_NAME}:7101"), address):
                self.assertEqual(OWN_NAME in DNS.queries, address == "127.0.0.9")

    def test_an_unknown_name_is_queried_once_and_only_if_dns_is_a_source(self) -> None:
        for sources, queries in [(MYHOSTNAME, 1), ("files dns myhostname", 1), ("files myhostname", 0), ("files", 0)]:
            with self.subTest(sources=sources):
                self.root.set_sources(sources)
                DNS.queries.clear()
                self.assertNotIn("could not be used", self.lookup_error(self.root, "unknown.test"))
                self.assertEqual(DNS.queries.count("unknown.test"), queries)

    def test_the_error_lists_the_modules_that_could_not_be_used(self) -> None:
        expected = "The NSS modules in /etc/nsswitch.conf (myhostname) could not be used"
        for release, root in ROOTS.items():
            root.set_sources(MYHOSTNAME)
            with self.subTest(release=release), root.without_getent():
                self.assertIn(expected, self.lookup_error(root, OWN_NAME))
        with self.root.without_getent():
            result = self.root.run(
                "/holdfast", "lock", "job", f"--endpoints={OWN_NAME}:7101", "--timeout=3s", "--", "/bin/dash"
            )
        self.assertIn(expected, result.stderr)

    def test_unusual_names_and_empty_sources_fail_cleanly(self) -> None:
        for root in ROOTS.values():
            for sources, host in [(MYHOSTNAME, "my_books.test"), ("", "unknown.test")]:
                with self.subTest(root=root.path.name, sources=sources):
                    root.set_sources(sources)
                    self.assertIn("failed to lookup address information", self.lookup_error(root, host))

    def test_an_invalid_action_on_any_line_fails_cleanly(self) -> None:
        # A binary with Debian 12's glibc gets as far as the lookup. With Debian 13's, it stops at startup.
        expected = "failed to lookup address information|glibc cannot load /etc/nsswitch.conf"
        malformed = ["myhostname dns [INVALID=return]", "files dns\nnetworks: files [NOTFOUND=invalid]"]
        for (release, root), sources in itertools.product(ROOTS.items(), malformed):
            with self.subTest(release=release, sources=sources):
                root.set_sources(sources)
                self.assertRegex(self.lookup_error(root, "unknown.test"), expected)

    def test_a_dynamic_binary_loads_the_modules_itself(self) -> None:
        self.root.set_sources(MYHOSTNAME)
        command = serve(f"--listen={OWN_NAME}:7101", binary="/dynamic")
        with self.root.without_getent(), node(self.root, command, "127.0.0.2") as daemon:
            self.assert_locks(self.root, lock(OWN_NAME, binary="/dynamic"))
            self.assertIn("libnss_myhostname", " ".join(daemon.shared_libraries()))

    def test_a_running_node_uses_a_module_that_is_added_later(self) -> None:
        self.root.set_sources("files dns")
        command = serve("--otlp-endpoint=http://collector.localhost:4318")
        with collector() as received, node(self.root, command, variables=EAGER_TRACES) as daemon:
            request_until("an export has failed", lambda: "cannot export traces" in daemon.log())
            self.root.set_sources(MYHOSTNAME)
            request_until("the collector has traces", received.is_set)
            self.assertEqual(daemon.shared_libraries(), [])

    def test_a_node_finds_an_issuer_through_a_module(self) -> None:
        self.root.set_sources(MYHOSTNAME)
        (self.root.path / "tmp/access.toml").write_text(POLICY)
        with socket.create_server(("127.0.0.1", 4443)) as issuer, node(self.root, serve()):
            result = self.root.run("/holdfast", "access", "apply", "/tmp/access.toml")
            self.assertEqual(result.returncode, 0, result.stderr)
            issuer.settimeout(TIMEOUT_S)
            with issuer.accept()[0] as connection:
                self.assertIn(b"issuer.localhost", connection.recv(65536), "the server name in the TLS handshake")

    def test_lock_resolves_names_as_process_1_and_with_sigchld_ignored(self) -> None:
        self.root.set_sources(MYHOSTNAME)
        command = self.root.command(*lock("n1.localhost"))
        with node(self.root, serve()):
            for prefix in [["unshare", "--pid", "--fork"], ["env", "--ignore-signal=CHLD"]]:
                with self.subTest(prefix=prefix):
                    self.assertEqual(subprocess.check_output(prefix + command, timeout=TIMEOUT_S), b"locked\n")

    def test_lookups_that_outlast_a_timeout_are_still_used(self) -> None:
        self.root.set_sources(MYHOSTNAME)
        # Longer than the timeouts of an export and of the load generator's connections.
        DNS.delay_s = 2.1
        command = serve("--otlp-endpoint=http://node.test:4318")
        bench = [
            "/holdfast",
            "bench",
            "single",
            "--endpoints=node.test:7101",
            "--seconds=1",
            "--warm-up-seconds=0",
            "--repetitions=1",
        ]
        with collector() as received, node(self.root, command, variables=EAGER_TRACES):
            result = self.root.run(*bench)
            self.assertEqual(result.returncode, 0, result.stderr)
            request_until("the collector has traces", received.is_set)

    def test_hanging_lookups_neither_pile_up_nor_delay_the_exit(self) -> None:
        self.root.set_sources(MYHOSTNAME)
        DNS.delay_s = None
        with node(self.root, serve("--otlp-endpoint=http://node.test:4318"), variables=EAGER_TRACES) as daemon:
            request_until("an export has failed", lambda: "cannot export traces" in daemon.log())
            several_more_exports = time.monotonic() + 1
            request_until("time has passed", lambda: time.monotonic() > several_more_exports)
            self.assertEqual(len(running("getent")), 1)
            self.assertEqual(daemon.stop(), 0)
        eventually("getent has exited", lambda: not running("getent"))

    def test_lock_does_not_wait_for_a_hanging_lookup_of_another_endpoint(self) -> None:
        self.root.set_sources(MYHOSTNAME)
        DNS.delay_s = None
        options = ["--endpoints=127.0.0.1:7101,node.test:7101", "--ttl=1h", "--kill-after=10m"]
        with node(self.root, serve()):
            for status in [0, 3]:
                result = self.root.run("/holdfast", "lock", "job", *options, "--", "/bin/dash", "-c", f"exit {status}")
                self.assertEqual((result.returncode, result.stderr), (status, ""))
        eventually("getent has exited", lambda: not running("getent"))

    def test_a_hanging_lookup_of_the_listen_address_ends_with_the_node(self) -> None:
        self.root.set_sources(MYHOSTNAME)
        DNS.delay_s = None
        for is_killed in [False, True]:
            with self.subTest(is_killed=is_killed):
                DNS.queries.clear()
                with self.root.start(*serve("--listen=node.test:7101")) as daemon:
                    eventually("the lookup has started", lambda: DNS.queries and running("getent"))
                    if not is_killed:
                        self.assertEqual(daemon.stop(), 0)
                eventually("getent has exited", lambda: not running("getent"))


if __name__ == "__main__":
    unittest.main()

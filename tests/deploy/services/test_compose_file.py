"""What docs/operate/compose.md promises. The ports are the manual's, because the tests have a network of their own."""

import json
import os
import re
import shutil
import socket
import ssl
import tempfile
import unittest
from contextlib import ExitStack, contextmanager
from pathlib import Path

from commands import run
from project import Project
from waiting import PATIENCE_S, eventually

REPOSITORY = Path(__file__).resolve().parents[3]
HOLDFAST = Path(os.environ["HOLDFAST_BINARY"])
ENDPOINTS = ["https://127.0.0.1:7101", "https://127.0.0.1:7102", "https://127.0.0.1:7103"]
# The checkout belongs to an ordinary user, so `certs` needs its capabilities to write there.
CHECKOUT_OWNER = 1000


class ComposeFile(unittest.TestCase):
    def setUp(self):
        os.umask(0o022)
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.checkout = self.folder / "checkout"
        self.certs = self.checkout / "certs/client"
        shutil.copytree(REPOSITORY / "deploy/compose", self.checkout / "deploy/compose")
        for name in ["docker-compose.yml", ".env", "Dockerfile"]:
            shutil.copy(REPOSITORY / name, self.checkout)
        run("chown", "--recursive", f"{CHECKOUT_OWNER}:{CHECKOUT_OWNER}", self.checkout)

    @contextmanager
    def compose_up(self, **variables):
        """Starts the project. A failure shows the services' output."""
        with ExitStack() as cleanup:
            try:
                project = Project(self.checkout, variables, HOLDFAST, self.folder, cleanup)
                project.up()
                yield project
            except Exception as error:
                for log in sorted(self.folder.glob("*.log")):
                    error.add_note(f"--- {log.name}\n{log.read_text()[-3000:]}")
                raise

    def as_client(self, *command, endpoints=ENDPOINTS):
        variables = {"HOLDFAST_CERTS": str(self.certs), "HOLDFAST_ENDPOINTS": ",".join(endpoints)}
        return run(*command, variables=variables, cwd=self.checkout)

    def holdfast(self, *arguments, **options):
        return json.loads(self.as_client(HOLDFAST, *arguments, "--json", **options))

    def status_without_certificate(self, url):
        return run("curl", "-sS", "--cacert", self.certs / "ca.crt", "-o", "/dev/null", "-w", "%{http_code}", url)

    def redis(self, address, command):
        """Returns the lines of the reply."""
        tls = ssl.create_default_context(cafile=self.certs / "ca.crt")
        tls.load_cert_chain(self.certs / "tls.crt", self.certs / "tls.key")
        with tls.wrap_socket(socket.create_connection(address, PATIENCE_S), server_hostname="localhost") as stream:
            stream.sendall(f"{command}\r\nQUIT\r\n".encode())
            with stream.makefile() as replies:
                return replies.read().splitlines()[:-1]

    def test_the_invoice_job_runs_through_each_node_and_writes_each_invoice_once(self):
        job = [HOLDFAST.with_name("invoices"), "run-once", "--db=invoices.db", "--month=2026-11", "--customers=3"]
        with self.compose_up():
            outputs = "".join(self.as_client(*job, f"--endpoints={endpoint}") for endpoint in ENDPOINTS)
            self.assertEqual(re.findall(r"(\d+) invoices written", outputs), ["3", "0", "0"])
            first, second, third = map(int, re.findall(r"holds \S+ with fence (\d+)", outputs))
            self.assertTrue(first < second < third, outputs)

    def test_the_calls_of_the_manual_work(self):
        blocks = re.findall(r"(?s)```sh\n(.*?)```", (REPOSITORY / "docs/operate/compose.md").read_text())
        (calls,) = [block for block in blocks if "/acquire" in block]
        with self.compose_up():
            grant, lock, renewal, release = map(json.loads, run("bash", "-ec", calls, cwd=self.checkout).splitlines())
            self.assertEqual(lock["state"], "held")
            self.assertEqual(renewal["fence"], grant["fence"])
            self.assertTrue(release["released"])

    def test_containers_reach_each_node_at_its_advertised_address(self):
        with self.compose_up() as project:
            self.assertEqual([node.name for node in project.nodes], ["n1", "n2", "n3"])
            advertised = ["https://n1:7101", "https://n2:7101", "https://n3:7101"]

            def addresses():
                return [member["client_url"] for member in self.holdfast("cluster", "status")["members"]]

            eventually(f"the members advertise {advertised}", lambda: addresses() == advertised)
            for address in advertised:
                run(*project.services["n1"].sandboxed(["holdfast", "healthcheck", f"--url={address}/readyz"]))

    def test_only_local_callers_with_a_certificate_are_served(self):
        with self.compose_up() as project:
            self.assertEqual(self.status_without_certificate("http://127.0.0.1:7101/v1/locks"), "400")
            self.assertEqual(self.status_without_certificate("https://127.0.0.1:7101/v1/locks"), "401")
            published = [
                f"https://{it.get('host_ip')}:{it['published']}"
                for node in project.nodes
                for it in node.settings["ports"]
            ]
            self.assertEqual(published, ENDPOINTS)
            self.assertEqual((self.certs / "tls.key").stat().st_uid, CHECKOUT_OWNER)

    def test_plain_http_can_be_allowed(self):
        with self.compose_up(HOLDFAST_TLS="both"):
            self.assertEqual(self.status_without_certificate("http://127.0.0.1:7101/v1/locks"), "200")

    def test_a_lock_and_the_ca_outlive_the_containers(self):
        with self.compose_up() as project:
            grant = self.holdfast("acquire", "kept", "--ttl=1h")
            authority = (self.certs / "ca.crt").read_text()
            project.down()
            project.up()
            self.assertEqual((self.certs / "ca.crt").read_text(), authority)
            for endpoint in ENDPOINTS:
                (holder,) = self.holdfast("get", "kept", endpoints=[endpoint])["holders"]
                self.assertEqual(holder["fence"], grant["fence"])

    def test_the_redis_ports_grant_a_lock_once_and_the_sentinels_name_a_node(self):
        with self.compose_up(COMPOSE_FILE="docker-compose.yml:deploy/compose/redis.yml") as project:
            takes = [self.redis(("127.0.0.1", port), f"SET job {port} NX") for port in [17301, 17302, 17303]]
            self.assertEqual(takes, [["+OK"], ["$-1"], ["$-1"]])
            for address in project.network.addresses.values():
                reply = self.redis((address, 26379), "SENTINEL get-master-addr-by-name holdfast")
                self.assertRegex(" ".join(reply), r"^\*2 \$2 n[123] \$4 6379$")

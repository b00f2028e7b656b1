"""Runs the real binary with the rendered settings, and with certificates like those requested from cert-manager."""

import json
import socket
import ssl

from cluster import EVERYTHING, eventually
from kubelet import KubeletTest

USAGES = {"server auth": "serverAuth", "client auth": "clientAuth"}


class Program(KubeletTest):
    def issue(self, name, *options):
        """Writes a directory in the layout of a Secret."""
        (self.directory / name).mkdir()
        command = ["openssl", "req", "-x509", "-nodes", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-384"]
        self.run_here(*command, "-keyout", f"{name}/tls.key", "-out", f"{name}/tls.crt", *options)
        (self.directory / name / "ca.crt").write_bytes((self.directory / "ca/tls.crt").read_bytes())

    def issue_as_asked(self, spec):
        kinds = {"uris": "URI", "dnsNames": "DNS", "ipAddresses": "IP"}
        names = [f"{kind}:{name}" for key, kind in kinds.items() for name in spec.get(key, [])]
        usages = [USAGES[usage] for usage in spec["usages"] if usage in USAGES]
        self.issue(
            spec["secretName"], "-subj", f"/CN={spec['commonName']}", "-CA", "ca/tls.crt", "-CAkey", "ca/tls.key",
            "-addext", f"subjectAltName={','.join(names)}", "-addext", f"extendedKeyUsage={','.join(usages)}",
            "-addext", "basicConstraints=critical,CA:FALSE",
        )  # fmt: skip
        self.kubectl("create", "secret", "generic", spec["secretName"], "--from-file", self.directory / spec["secretName"])

    def ping(self, port):
        client = self.directory / "holdfast-client"
        tls = ssl.create_default_context(cafile=client / "ca.crt")
        tls.load_cert_chain(client / "tls.crt", client / "tls.key")
        with tls.wrap_socket(socket.create_connection(("127.0.0.1", port), 60), server_hostname="holdfast") as stream:
            stream.sendall(b"*1\r\n$4\r\nPING\r\n")
            return stream.recv(100)

    def test_a_node_serves_with_the_charts_certificates_policy_ports_and_backups(self):
        self.helm("", *EVERYTHING)
        self.issue("ca", "-subj", "/CN=ca", "-addext", "keyUsage=critical,keyCertSign")
        for certificate in self.get("certificates")["items"]:
            if not certificate["spec"].get("isCA"):
                self.issue_as_asked(certificate["spec"])
        self.start_nodes(1)

        self.kubectl("create", "--filename=-", stdin=self.output(self.call("helm", "get", "hooks", "holdfast")))
        for hook in ["holdfast-access", "holdfast-ready", "holdfast-test"]:
            self.output(self.run_pod(hook))

        connection = [f"--endpoints=https://{self.address()}", "--certs=holdfast-client", "--timeout=60s"]
        grant = self.run_here("holdfast", "acquire", "invoices/7", "--json", *connection)
        self.assertGreater(json.loads(grant)["fence"], 0)
        self.assertIn("billing", self.run_here("holdfast", "whoami", *connection))
        status = json.loads(self.run_here("holdfast", "cluster", "status", "--json", *connection))
        self.assertEqual(status["leader_priorities"], {"1": -1})
        eventually("there is a backup", lambda: list(self.directory.glob("*/backups/*.hfbackup")))
        self.assertEqual([self.ping(self.ports["holdfast-0", port]) for port in [6379, 26379]], [b"+PONG\r\n"] * 2)

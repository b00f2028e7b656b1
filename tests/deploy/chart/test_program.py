"""The real program gets the rendered settings, with certificates made as the chart asks cert-manager for them."""

import json
import os
import re
import socket
import ssl
import subprocess
import tempfile
from pathlib import Path

from cluster import EVERYTHING, NamespaceTest, eventually
from control_plane import free_ports

HOLDFAST = os.environ["HOLDFAST_BINARY"]
USAGES = {"server auth": "serverAuth", "client auth": "clientAuth"}


class Program(NamespaceTest):
    def setUp(self):
        super().setUp()
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.ports = dict(zip(["7101", "7201", "6379", "26379"], free_ports(4), strict=True))

    def issue(self, name, *options):
        """Writes a folder in the layout of a Secret."""
        (self.folder / name).mkdir()
        command = ["openssl", "req", "-x509", "-nodes", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-384"]
        self.run_here(*command, "-keyout", f"{name}/tls.key", "-out", f"{name}/tls.crt", *options)
        (self.folder / name / "ca.crt").write_bytes((self.folder / "ca/tls.crt").read_bytes())

    def issue_as_asked(self, spec):
        kinds = {"uris": "URI", "dnsNames": "DNS", "ipAddresses": "IP"}
        names = [f"{kind}:{name}" for key, kind in kinds.items() for name in spec.get(key, [])]
        usages = [USAGES[usage] for usage in spec["usages"] if usage in USAGES]
        self.issue(
            spec["secretName"], "-subj", f"/CN={spec['commonName']}", "-CA", "ca/tls.crt", "-CAkey", "ca/tls.key",
            "-addext", f"subjectAltName={','.join(names)}", "-addext", f"extendedKeyUsage={','.join(usages)}",
            "-addext", "basicConstraints=critical,CA:FALSE",
        )  # fmt: skip

    def run_here(self, *command, env=None):
        return self.output(subprocess.run(command, cwd=self.folder, env=env, capture_output=True, text=True))

    def local_process(self, pod):
        """The command and environment of a pod, with folders for its volumes and loopback for its addresses."""
        (container,) = pod["containers"]
        volumes = {volume["name"]: volume for volume in pod["volumes"]}
        mounts = {it["mountPath"]: self.mount(volumes[it["name"]]) for it in container["volumeMounts"]}

        def localize(text):
            text = text.replace("$(POD_NAME)", "holdfast-0")
            text = re.sub("|".join(sorted(mounts, key=len, reverse=True)), lambda it: str(mounts[it[0]]), text)
            return self.on_loopback(text)

        variables = {it["name"]: localize(it["value"]) for it in container["env"] if "value" in it}
        return [HOLDFAST, *map(localize, container["args"])], variables

    def on_loopback(self, text):
        return re.sub(r"(\[::\]|holdfast[-\w.$()]*):(\d+)", lambda it: f"127.0.0.1:{self.ports[it[2]]}", text)

    def mount(self, volume):
        if "secret" in volume:
            return self.folder / volume["secret"]["secretName"]
        folder = self.folder / volume["name"]
        folder.mkdir()
        if "configMap" in volume:
            for name, text in self.get("configmap", volume["configMap"]["name"])["data"].items():
                (folder / name).write_text(self.on_loopback(text))
        return folder

    def ping(self, port):
        client = self.folder / "holdfast-client"
        tls = ssl.create_default_context(cafile=client / "ca.crt")
        tls.load_cert_chain(client / "tls.crt", client / "tls.key")
        with tls.wrap_socket(socket.create_connection(("127.0.0.1", port), 60), server_hostname="holdfast") as stream:
            stream.sendall(b"*1\r\n$4\r\nPING\r\n")
            return stream.recv(100)

    def test_a_node_serves_with_the_charts_certificates_policy_ports_and_backups(self):
        self.helm("", *EVERYTHING)
        self.issue("ca", "-subj", "/CN=ca")
        for certificate in self.get("certificates")["items"]:
            if not certificate["spec"].get("isCA"):
                self.issue_as_asked(certificate["spec"])
        command, variables = self.local_process(self.wait_for_pods(1)["holdfast-0"]["spec"])
        node = self.enterContext(subprocess.Popen(command, env={**variables, "HOLDFAST_LOG_LEVEL": "error"}))
        self.addCleanup(node.kill)

        hooks = self.output(self.call("helm", "get", "hooks", "holdfast"))
        job = json.loads(self.kubectl("create", "--filename=-", "--output=json", stdin=hooks))
        command, variables = self.local_process(job["spec"]["template"]["spec"])
        self.run_here(*command, env=variables)

        grant = self.run_here(HOLDFAST, "acquire", "invoices/7", "--json", "--certs", "holdfast-client", env=variables)
        self.assertGreater(json.loads(grant)["fence"], 0)
        self.assertIn("billing", self.run_here(HOLDFAST, "whoami", "--certs", "holdfast-client", env=variables))
        eventually("there is a backup", lambda: list(self.folder.glob("backups/*.hfbackup")))
        self.assertEqual([self.ping(self.ports[port]) for port in ["6379", "26379"]], [b"+PONG\r\n"] * 2)

"""Runs the command of the package's timer, with a directory of the test in place of /etc."""

import os
import re
import tempfile
import unittest
from pathlib import Path

from commands import run

DEPLOY = Path(__file__).resolve().parents[3] / "deploy"
HOLDFAST = Path(os.environ["HOLDFAST_BINARY"])


class PackageRenewal(unittest.TestCase):
    def setUp(self):
        self.etc = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.etc / "group").write_text("holdfast:x:999:\n")
        self.shell("holdfast-setup-certs")

    def shell(self, script):
        sandbox = ["bwrap", "--dev-bind", "/", "/", "--bind", self.etc, "/etc", "--tmpfs", "/run", "--chdir", "/etc"]
        path = f"{HOLDFAST.parent}:{DEPLOY}/debian:/usr/bin:/bin"
        return run(*sandbox, "--setenv", "PATH", path, "sh", "-ec", script)

    def renewed_directories(self):
        before = {path: path.read_text() for path in self.etc.rglob("tls.crt")}
        unit = (DEPLOY / "systemd/holdfast-renew-certs.service").read_text()
        self.shell(re.search("ExecStart=/usr/sbin/(.*)", unit)[1])
        return {path.parent.name for path, text in before.items() if path.read_text() != text}

    def test_what_is_due_is_renewed_once_and_the_node_can_read_it(self):
        self.shell("holdfast certs renew holdfast/ca --all --valid-for 2d; holdfast-setup-certs holdfast/ca/node")
        self.assertEqual(self.renewed_directories(), {"certs", "node"}, "the clients have their whole lifetime left")
        self.assertEqual(self.renewed_directories(), set())
        self.assertEqual(self.shell("stat -c '%G %a' holdfast/certs/tls.key"), "holdfast 640\n")

    def test_a_directory_that_the_operator_created_with_this_ca_keeps_its_names(self):
        self.shell("holdfast certs node n1 --host locks.example --ca holdfast/ca --valid-for 2d")
        self.shell("holdfast-setup-certs n1; rm -r systemd")
        self.assertEqual(self.renewed_directories(), {"certs"})
        self.assertIn("locks.example", run("openssl", "x509", "-text", "-in", self.etc / "holdfast/certs/tls.crt"))
        self.assertFalse((self.etc / "systemd").exists(), "a renewal does not turn TLS on")

    def test_a_directory_of_another_ca_is_left_alone(self):
        self.shell("holdfast certs ca; holdfast certs node n1 --valid-for 2d; holdfast-setup-certs n1")
        self.assertEqual(self.renewed_directories(), set())

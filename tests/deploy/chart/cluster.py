"""One control plane for all tests, with a namespace for each. The tests simulate the kubelet."""

import atexit
import contextlib
import functools
import json
import subprocess
import tempfile
import unittest
import uuid
from pathlib import Path

import waiting
from control_plane import PATIENCE_S, control_plane

ROOT = Path(__file__).resolve().parents[3]
CHART = ROOT / "deploy/helm/holdfast"
EVERYTHING = ["--values", Path(__file__).with_name("everything.yaml").resolve()]
# 0.15.0, whose chart has no `jobs` values and no type in its claim template.
OLD_RELEASE = "3ce2bd7"
# These resources of other projects are declared without their schemas.
CUSTOM = {"cert-manager.io": ["Issuer", "Certificate"], "monitoring.coreos.com": ["ServiceMonitor", "PrometheusRule"]}


@functools.cache
def environment():
    stack = contextlib.ExitStack()
    atexit.register(stack.close)
    directory = stack.enter_context(tempfile.TemporaryDirectory())
    plane = stack.enter_context(control_plane(Path(directory)))
    plane.start_controllers("statefulset", "disruption", "serviceaccount", "job", "pvc-protection")
    variables = {**plane.environment, **{f"HELM_{kind}_HOME": directory for kind in ["CACHE", "CONFIG", "DATA"]}}
    definitions = "".join(json.dumps(definition(group, kind)) for group, kinds in CUSTOM.items() for kind in kinds)
    for args in [["create"], ["wait", "--for=condition=established", f"--timeout={PATIENCE_S}s"]]:
        subprocess.run(["kubectl", *args, "-f", "-"], input=definitions, text=True, env=variables, check=True, stdout=subprocess.DEVNULL)
    return variables


def definition(group, kind):
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{kind.lower()}s.{group}"},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": f"{kind.lower()}s"},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    }


def eventually(what, condition):
    return waiting.eventually(what, condition, PATIENCE_S)


def is_ready(pod):
    return any(it["type"] == "Ready" and it["status"] == "True" for it in pod["status"].get("conditions", []))


class NamespaceTest(unittest.TestCase):
    def setUp(self):
        self.namespace = f"test-{uuid.uuid4().hex[:8]}"
        self.kubectl("create", "namespace", self.namespace)
        # The API server then rejects any pod that violates the restricted Pod Security Standard.
        self.kubectl("label", "namespace", self.namespace, "pod-security.kubernetes.io/enforce=restricted")
        eventually("the service account exists", lambda: self.get("serviceaccounts")["items"])

    def call(self, program, *args, stdin=""):
        command = [program, "--namespace", self.namespace, *args]
        return subprocess.run(command, input=stdin, env=environment(), capture_output=True, text=True)

    def output(self, done):
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def kubectl(self, *args, stdin=""):
        return self.output(self.call("kubectl", *args, stdin=stdin))

    def get(self, *what):
        return json.loads(self.kubectl("get", *what, "--output=json"))

    def try_helm(self, values, *args, release="holdfast"):
        """Installs or upgrades. No pod runs, so Helm must not wait for a hook."""
        return self.call("helm", "upgrade", "--install", "--no-hooks", release, CHART, *args, f"--set={values}")

    def helm(self, values="", *args, release="holdfast"):
        return self.output(self.try_helm(values, *args, release=release))

    def old_release(self):
        """Returns a directory with the deployment files of OLD_RELEASE."""
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        archive = subprocess.run(["git", "archive", OLD_RELEASE, "deploy", "monitoring"], cwd=ROOT, stdout=subprocess.PIPE)
        self.assertEqual(archive.returncode, 0, "this test needs the history: run git fetch --unshallow")
        subprocess.run(["tar", "--extract"], input=archive.stdout, cwd=directory, check=True)
        return directory

    def assert_refused(self, values, *texts):
        done = self.try_helm(values)
        self.assertNotEqual(done.returncode, 0, values)
        for text in texts:
            self.assertIn(text, done.stderr)

    def pods(self):
        return {pod["metadata"]["name"]: pod for pod in self.get("pods")["items"]}

    def wait_for_pods(self, count):
        return eventually(f"there are {count} pods", lambda: len(pods := self.pods()) == count and pods)

    def set_ready(self, name, status):
        condition = {"type": "Ready", "status": str(status), "lastTransitionTime": "2020-01-01T00:00:00Z"}
        patch = {"status": {"phase": "Running", "conditions": [condition]}}
        self.kubectl("patch", "pod", name, "--subresource=status", "--patch", json.dumps(patch))

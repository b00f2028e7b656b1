"""deploy/kubernetes/replace-volume, with three real nodes."""

import re
import shutil
from subprocess import PIPE, STDOUT

from cluster import CHART, ROOT, eventually
from control_plane import PATIENCE_S
from kubelet import KubeletTest

# Only a kubelet can forward a port.
KUBECTL = """#!/bin/sh
[ "$1" = port-forward ] || exec "{kubectl}" "$@"
echo "Forwarding from {address} -> 7101"
"""


class ReplaceVolume(KubeletTest):
    def setUp(self):
        super().setUp()
        self.make_certs()
        self.command = [ROOT / "deploy/kubernetes/replace-volume", "--namespace", self.namespace, "holdfast-1"]
        kubectl = self.directory / "bin/kubectl"
        kubectl.write_text(KUBECTL.format(kubectl=shutil.which("kubectl"), address=self.address()))
        kubectl.chmod(0o755)

    def lose(self, pod):
        self.nodes[pod].kill()
        self.set_ready(pod, False)

    def claim(self):
        return self.get("pvc", "data-holdfast-1")["metadata"]

    def assert_replaced_by(self, node_id):
        self.lose("holdfast-1")
        fence = self.as_operator("acquire", "db", "--ttl=1h")["fence"]
        old_claim = self.claim()["uid"]
        script = self.spawn(*self.command, stdout=PIPE, stderr=STDOUT, text=True)

        def has_new_claim():
            if script.poll() is not None:
                self.fail(script.stdout.read())
            claims = [claim["metadata"]["uid"] for claim in self.get("pvc")["items"]]
            return len(claims) == 3 and old_claim not in claims

        eventually("the pod has a new volume", has_new_claim)
        self.start_node(self.pending_pod("holdfast-1"))
        self.assertIn(f"node {node_id} is a voter", script.communicate(timeout=PATIENCE_S)[0])
        self.assertEqual(script.returncode, 0)
        self.assertEqual(self.as_operator("get", "db", pod="holdfast-1")["holders"][0]["fence"], fence)
        self.assertEqual([member["id"] for member in self.as_operator("cluster", "status")["members"]], [1, 3, node_id])

    def test_a_release_gets_an_id_that_was_never_used_and_keeps_it(self):
        self.helm()
        self.start_nodes(3)
        addresses = [f"--listen={self.address('former')}", f"--peer-listen={self.address('former', 7201)}"]
        options = ["--node-id=4", "--data-dir=former", "--certs=ca/node", f"--join=https://{self.address()}"]
        former = self.spawn("holdfast", "serve", "--log-level=error", *options, *addresses)
        self.as_operator("cluster", "add", "4")
        former.kill()
        self.as_operator("cluster", "remove", "4")

        self.assert_replaced_by(5)
        self.helm("", "--reset-then-reuse-values")
        self.assertIn("node_id = 5", self.get("configmap", "holdfast")["data"]["holdfast-1.toml"])

    def install_as_version(self, version):
        """Installs a copy of the chart. In `version`, {} stands for the chart's own version."""
        chart = shutil.copytree(CHART, self.directory / "chart")
        metadata = chart / "Chart.yaml"
        metadata.write_text(re.sub(r"(?m)(?<=^version: ).*", lambda own: version.format(own[0]), metadata.read_text()))
        self.output(self.call("helm", "install", "--no-hooks", "holdfast", chart))

    def test_a_release_of_flux_gets_a_new_node(self):
        # Flux appends its source's revision to the version, and applies the release under its own name.
        self.install_as_version("{}+0123456789ab")
        self.start_nodes(3)
        manifest = self.output(self.call("helm", "get", "manifest", "holdfast"))
        self.kubectl("apply", "--server-side", "--force-conflicts", "--field-manager=helm-controller", "--filename=-", stdin=manifest)
        self.assert_replaced_by(4)

    def test_a_release_of_another_chart_version_is_left_unchanged(self):
        self.install_as_version("0.1.0+0123456789ab")
        self.wait_for_pods(3)
        self.set_ready("holdfast-0", True)
        self.assertIn("holdfast 0.1.0+0123456789ab. Pass that chart with --chart", self.try_here(*self.command).stderr)

    def test_without_a_ready_pod_the_leader_check_comes_before_a_recovery(self):
        self.helm()
        self.wait_for_pods(3)
        self.assertRegex(self.try_here(*self.command).stderr, "`leader` check.*wait.*recover or restore")

    def test_a_release_without_server_side_apply_gets_a_new_node(self):
        self.helm("", "--server-side=false")
        self.start_nodes(3)
        self.assert_replaced_by(4)

    def test_the_plain_manifests_get_a_new_node(self):
        self.kubectl("apply", "--filename", ROOT / "deploy/kubernetes")
        self.start_nodes(3)
        self.assert_replaced_by(4)

    def test_no_volume_is_deleted_while_its_node_responds_or_the_quorum_is_lost(self):
        self.helm()
        self.start_nodes(3)
        before = self.claim()
        self.assertIn("its volume is not lost", self.try_here(*self.command).stderr)
        self.lose("holdfast-1")
        self.lose("holdfast-2")
        self.assertEqual(self.try_here(*self.command).returncode, 1)
        self.assertEqual(self.claim(), before)

    def test_the_secret_is_used_when_the_local_certificate_has_expired(self):
        directory = f"certs/kubernetes-{self.namespace}/operator"
        self.run_here("holdfast", "certs", "operator", "operator", "--ca=ca", f"--out={directory}", "--valid-for=1s")
        self.helm()
        self.start_nodes(3)
        whoami = ["holdfast", "whoami", f"--endpoints=https://{self.address()}", f"--certs={directory}"]
        eventually("the certificate has expired", lambda: self.try_here(*whoami).returncode != 0)
        self.kubectl("delete", "secret", "holdfast-operator")
        self.set_ready("holdfast-1", False)
        self.assertRegex(self.try_here(*self.command).stderr, f"with {directory}: .*expired")

        self.make_certs()
        self.assert_replaced_by(4)

    def test_a_subchart_is_sent_to_steps_that_the_manual_has(self):
        parent = self.directory / "parent"
        shutil.copytree(CHART, parent / "charts/holdfast")
        (parent / "Chart.yaml").write_text("{apiVersion: v2, name: holdfast, version: 1.0.0}")
        self.output(self.call("helm", "install", "--no-hooks", "holdfast", parent))
        self.wait_for_pods(3)
        self.set_ready("holdfast-0", True)
        self.assertIn("docs/operate/kubernetes.md#replace-a-volume-by-hand", self.try_here(*self.command).stderr)

        steps = (ROOT / "docs/operate/kubernetes.md").read_text().split("# Replace a volume by hand\n")[1]
        value = re.search(r"`(\S*nodeIds\S*)`", steps)[1]
        self.output(self.call("helm", "upgrade", "--no-hooks", "holdfast", parent, f"--set={value}"))
        self.assertIn("node_id = 4", self.get("configmap", "holdfast")["data"]["holdfast-1.toml"])

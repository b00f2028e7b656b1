"""Helm's exit status reflects whether the cluster is ready."""

from subprocess import DEVNULL

from cluster import CHART
from control_plane import PATIENCE_S
from kubelet import KubeletTest


class Hooks(KubeletTest):
    def start_helm(self, *args):
        return self.spawn("helm", f"--namespace={self.namespace}", *args, stdout=DEVNULL, stderr=DEVNULL)

    def test_an_installation_fails_while_no_pod_runs(self):
        done = self.call("helm", "install", "holdfast", CHART, "--timeout=3s")
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("post-install", done.stderr)

    def test_an_installation_ends_when_the_cluster_serves_and_its_test_needs_every_node(self):
        self.make_certs()
        # A busy machine must not cause an election between the steps.
        patient = "--set=extraEnv[0].name=HOLDFAST_ELECTION_TIMEOUT,extraEnv[0].value=2s"
        helm = self.start_helm("install", "holdfast", CHART, "--wait", patient)
        self.start_nodes(3)
        self.assertIsNone(helm.poll())
        self.output(self.run_pod("holdfast-ready"))
        self.assertEqual(helm.wait(PATIENCE_S), 0)

        helm = self.start_helm("test", "holdfast")
        self.output(self.run_pod("holdfast-test"))
        self.assertEqual(helm.wait(PATIENCE_S), 0)

        self.nodes["holdfast-2"].kill()
        helm = self.start_helm("test", "holdfast")
        self.assertIn("node 3 does not respond", self.run_pod("holdfast-test").stderr)
        self.assertEqual(helm.wait(PATIENCE_S), 1)

    def test_an_upgrade_waits_unless_the_pods_still_have_another_protocol(self):
        self.helm("tls.mode=none")
        self.wait_for_pods(3)
        for mode, waits in [("none", True), ("both", False)]:
            self.helm(f"tls.mode={mode}")
            self.assertEqual("holdfast-ready" in self.output(self.call("helm", "get", "hooks", "holdfast")), waits)

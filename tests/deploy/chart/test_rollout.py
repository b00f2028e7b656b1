"""The real StatefulSet controller and disruption budget during a change of the image."""

import json
import subprocess

from cluster import ROOT, NamespaceTest, environment, eventually, is_ready

PODS = ["holdfast-0", "holdfast-1", "holdfast-2"]


class Rollout(NamespaceTest):
    def setUp(self):
        super().setUp()
        self.helm("image.tag=old")
        for name in self.wait_for_pods(3):
            self.set_ready(name, True)

    def tags(self):
        return [pod["spec"]["containers"][0]["image"].split(":")[1] for pod in self.pods().values()]

    def change_image(self, tag):
        self.helm(f"image.tag={tag}")

        def is_seen():
            found = self.get("statefulset", "holdfast")
            return found["status"]["observedGeneration"] == found["metadata"]["generation"]

        eventually("the controller has acted on the change", is_seen)

    def start_script(self, *options, variables=None):
        command = [ROOT / "scripts/rolling-restart", "--kubernetes", "holdfast", "--namespace", self.namespace]
        command += ["--skip-comparison", *options]
        env = environment() | (variables or {})
        script = subprocess.Popen(command, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.addCleanup(script.communicate)
        self.addCleanup(script.kill)
        return script

    def assert_script_fails(self, text, variables=None):
        script = self.start_script("--patience", "2", variables=variables)
        self.assertIn(text, script.stdout.read())
        self.assertEqual(script.wait(), 1)

    def test_a_rolling_update_would_take_the_quorum(self):
        self.set_ready("holdfast-0", False)
        self.change_image("new")
        self.assertEqual(self.tags(), ["old"] * 3)

        patch = {"spec": {"updateStrategy": {"type": "RollingUpdate"}}}
        self.kubectl("patch", "statefulset", "holdfast", "--patch", json.dumps(patch))
        eventually("the controller replaces holdfast-2", lambda: self.tags() == ["old", "old", "new"])
        self.assertEqual([is_ready(pod) for pod in self.pods().values()], [False, True, False])

    def test_the_script_replaces_a_failed_pod_first_and_never_leaves_fewer_than_two(self):
        self.set_ready("holdfast-1", False)
        self.change_image("new")
        script, order = self.start_script(), []

        def play_kubelet():
            pods = self.pods()
            self.assertGreaterEqual(sum(map(is_ready, pods.values())), 2)
            for name in [name for name, pod in pods.items() if pod["status"]["phase"] == "Pending"]:
                order.append(name)
                self.set_ready(name, True)
            return script.poll() is not None

        eventually("the script ends", play_kubelet)
        self.assertEqual(script.returncode, 0, script.stdout.read())
        self.assertEqual((order, self.tags()), (["holdfast-1", "holdfast-2", "holdfast-0"], ["new"] * 3))

    def test_the_script_stops_at_a_pod_that_does_not_come_back(self):
        self.set_ready("holdfast-0", False)
        self.change_image("broken")
        self.assert_script_fails("holdfast-0")
        self.assertEqual(self.tags()[-2:], ["old"] * 2)
        self.assertTrue(all(is_ready(self.pods()[name]) for name in PODS[1:]))

    def test_the_script_replaces_nothing_while_two_pods_are_down(self):
        for name in PODS[:2]:
            self.set_ready(name, False)
        self.change_image("new")
        self.assert_script_fails("holdfast-0 is not ready")
        self.assertEqual(self.tags(), ["old"] * 3)

    def test_the_disruption_budget_binds_the_script(self):
        self.change_image("new")
        self.kubectl("patch", "pdb", "holdfast", "--patch", json.dumps({"spec": {"maxUnavailable": 0}}))
        self.assert_script_fails("disruption budget")
        self.assertEqual(self.tags(), ["old"] * 3)

    def test_the_script_replaces_no_pod_whose_restart_is_not_safe(self):
        self.change_image("new")
        for response in ["""echo '{"restart_blockers":["it is broken"]}'""", "echo it is broken; return 64"]:
            # No kubelet runs the command, so an exported shell function answers for the pod.
            kubectl = f'() {{ if [[ $3 == exec ]]; then {response}; else command kubectl "$@"; fi; }}'
            self.assert_script_fails("it is broken", {"BASH_FUNC_kubectl%%": kubectl})
        self.assertEqual(self.tags(), ["old"] * 3)

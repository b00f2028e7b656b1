"""The chart's pods that call the cluster and then exit."""

import json
import re

from cluster import CHART, EVERYTHING, ROOT, NamespaceTest

DEFAULT_RESOURCES = {"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"memory": "128Mi"}}
ALL_JOBS = "--set=accessPolicy=enforce = false,backup.cronJob.enabled=true,backup.cronJob.command=cat"


class Jobs(NamespaceTest):
    def job_pods(self):
        """Returns the release's pods and pod templates, except that of the nodes, as the API server accepts them."""
        hooks = self.output(self.call("helm", "get", "hooks", "holdfast"))
        self.kubectl("apply", "--filename=-", stdin=hooks)
        pods = {name: self.get("job", f"holdfast-{name}")["spec"]["template"] for name in ["ready", "access"]}
        backup = self.get("cronjob", "holdfast-backup")["spec"]["jobTemplate"]["spec"]["template"]
        return pods | {"backup": backup, "test": self.get("pod", "holdfast-test")}

    def test_every_job_gets_the_resources_labels_and_annotations(self):
        self.helm("", *EVERYTHING, "--set-json=jobs.podLabels=" + json.dumps({"mesh": "skip", "app.kubernetes.io/name": "holdfast"}))
        pods = self.job_pods()
        for name, pod in pods.items():
            with self.subTest(name):
                self.assertEqual(client_resources(pod)["limits"], {"cpu": "1", "memory": "128Mi"})
                self.assertEqual(pod["metadata"]["labels"]["mesh"], "skip")
                self.assertEqual(pod["metadata"]["annotations"]["mesh.example/inject"], "false")
                # With the nodes' name, the Services would send requests to this pod.
                self.assertEqual(pod["metadata"]["labels"]["app.kubernetes.io/name"], f"holdfast-{name}")
        self.assertEqual([name for name, pod in pods.items() if "team" in pod["metadata"]["labels"]], ["backup"])
        self.assertNotIn("mesh", json.dumps(self.get("statefulset", "holdfast")["spec"]))

    def test_a_release_without_job_values_is_upgraded_with_reuse_values(self):
        self.output(self.call("helm", "install", "--no-hooks", "holdfast", self.old_release() / "deploy/helm/holdfast", ALL_JOBS))
        self.helm("", "--reuse-values")
        for name, pod in self.job_pods().items():
            self.assertEqual(client_resources(pod), DEFAULT_RESOURCES, name)

    def test_the_default_resources_are_those_of_older_releases(self):
        self.helm("", ALL_JOBS)
        for name, pod in self.job_pods().items():
            self.assertEqual(client_resources(pod), DEFAULT_RESOURCES, name)

    def test_kubectl_rejects_a_changed_policy_until_the_jobs_are_deleted(self):
        def apply(policy):
            manifests = self.output(self.call("helm", "template", "holdfast", CHART, "--skip-tests", f"--set=accessPolicy={policy}"))
            return self.call("kubectl", "apply", "--filename=-", stdin=manifests)

        self.output(apply("enforce = false"))
        self.output(apply("enforce = false"))
        self.assertIn("field is immutable", apply("enforce = true").stderr)

        (deletion,) = re.findall(r"(?m)^kubectl (delete job .*)", (ROOT / "docs/operate/kubernetes.md").read_text())
        self.kubectl(*deletion.split())
        self.assertEqual(self.get("jobs")["items"], [])
        self.output(apply("enforce = true"))


def client_resources(pod):
    """Returns the resources of the container that calls the cluster, which runs first."""
    return (pod["spec"].get("initContainers") or pod["spec"]["containers"])[0]["resources"]

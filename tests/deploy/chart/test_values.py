"""Checks the objects that the chart's values produce on a real API server."""

import json
import shutil
import tempfile

from cluster import CHART, EVERYTHING, ROOT, NamespaceTest


class Values(NamespaceTest):
    def files(self):
        return self.get("configmap", "holdfast")["data"]

    def test_two_releases_share_a_namespace_and_their_notes_end_at_the_console(self):
        notes = self.helm()
        self.assertIn(f"make-certs --name holdfast {self.namespace}", notes)
        self.assertEqual(notes.split()[-1], "https://localhost:7101/ui")
        self.assertEqual(self.helm("tls.mode=none,replicas=1", release="open").split()[-1], "http://localhost:7101/ui")
        self.wait_for_pods(4)
        (label,) = self.get("service", "open-holdfast")["spec"]["selector"].items()
        selected = self.get("pods", "--selector", "=".join(label))["items"]
        self.assertEqual([pod["metadata"]["name"] for pod in selected], ["open-holdfast-0"])

    def test_only_a_release_without_tls_may_create_an_insecure_cluster(self):
        for mode, expected in [("none", "true"), ("both", None)]:
            self.helm(f"tls.mode={mode},replicas=1")
            (container,) = self.get("statefulset", "holdfast")["spec"]["template"]["spec"]["containers"]
            self.assertEqual({it["name"]: it.get("value") for it in container["env"]}.get("HOLDFAST_INSECURE"), expected)
            self.assertIn('initial_cluster = "1=holdfast-0.holdfast-nodes:7201"', self.files()["holdfast-0.toml"])

    def test_the_notes_say_why_a_new_cluster_would_not_start(self):
        notes = self.helm("nodeIds.1=4", *EVERYTHING, "--dry-run=server", "--set=tls.certManager.enabled=false")
        self.assertIn("make-certs --operator", notes)
        self.assertIn("none creates one", notes)

    def test_every_part_is_accepted_and_files_arrive_unchanged(self):
        self.helm("", *EVERYTHING)
        (container,) = self.wait_for_pods(1)["holdfast-0"]["spec"]["containers"]
        self.assertEqual(container["image"], "registry.example/holdfast:1.0")
        self.assertEqual(container["resources"]["limits"], {"memory": "4Gi"})
        claim = self.get("pvc", "data-holdfast-0")["spec"]
        self.assertEqual((claim["storageClassName"], claim["resources"]["requests"]["storage"]), ("fast", "20Gi"))

        ports = {port["name"]: port["port"] for port in self.get("service", "holdfast")["spec"]["ports"]}
        self.assertEqual(ports, {"client": 7101, "redis": 6379, "sentinel": 26379})
        rules = self.get("networkpolicy", "holdfast")["spec"]["ingress"]
        self.assertEqual({port["port"] for rule in rules if "from" not in rule for port in rule["ports"]}, set(ports))

        labels = self.get("servicemonitor", "holdfast")["spec"]["selector"]["matchLabels"]
        scraped = self.get("services", "--selector", ",".join(map("=".join, labels.items())))["items"]
        self.assertEqual([service["metadata"]["name"] for service in scraped], ["holdfast-nodes"])
        alerts = [rule for group in self.get("prometheusrule", "holdfast")["spec"]["groups"] for rule in group["rules"]]
        self.assertEqual(sum("alert" in rule for rule in alerts), (ROOT / "monitoring/alerts.yml").read_text().count("- alert:"))
        dashboard = self.get("configmap", "holdfast-dashboard")["data"]["holdfast.json"]
        self.assertEqual(dashboard, (ROOT / "monitoring/dashboard.json").read_text())

    def test_a_copy_of_the_chart_has_the_alerts_and_the_dashboard(self):
        copy = shutil.copytree(CHART, f"{self.enterContext(tempfile.TemporaryDirectory())}/chart", symlinks=True)
        original, copied = (self.output(self.call("helm", "template", chart, *EVERYTHING)) for chart in [CHART, copy])
        self.assertEqual(copied, original)

    def test_the_claim_template_has_the_type_that_the_api_server_adds_to_that_of_an_old_release(self):
        self.kubectl("apply", "--filename", self.old_release() / "deploy/kubernetes")
        (stored,) = self.get("statefulset", "holdfast")["spec"]["volumeClaimTemplates"]
        manifest = ROOT / "deploy/kubernetes/statefulset.yaml"
        (ours,) = json.loads(self.kubectl("create", "--dry-run=client", "--output=json", "--filename", manifest))["spec"]["volumeClaimTemplates"]
        self.assertEqual((ours.get("apiVersion"), ours.get("kind")), (stored["apiVersion"], stored["kind"]))
        # The API server rejects any real change to the template.
        self.kubectl("apply", "--filename", manifest)

    def test_the_cap_on_the_cluster_version_is_a_variable_that_older_releases_ignore(self):
        for cap, expected in [(6, ["6"]), (0, [])]:
            self.helm(f"maxClusterVersion={cap}")
            (container,) = self.get("statefulset", "holdfast")["spec"]["template"]["spec"]["containers"]
            values = [entry["value"] for entry in container["env"] if entry["name"] == "HOLDFAST_MAX_CLUSTER_VERSION"]
            self.assertEqual(values, expected)
            self.assertNotIn("max_cluster_version", str(self.files()))

    def test_certificates_come_from_a_given_issuer_or_secret(self):
        self.helm("tls.certManager.enabled=true,tls.certManager.issuerRef.name=ours,tls.nodeSecret=mine")
        self.assertEqual(self.get("issuers")["items"], [])
        node = self.get("certificate", "holdfast-node")["spec"]
        self.assertEqual((node["issuerRef"], node["secretName"]), ({"name": "ours"}, "mine"))
        volumes = self.get("statefulset", "holdfast")["spec"]["template"]["spec"]["volumes"]
        self.assertEqual([it["secret"]["secretName"] for it in volumes if "secret" in it], ["mine"])

    def test_the_nodes_get_what_they_need_to_fetch_the_keys_of_the_service_accounts(self):
        self.helm("replicas=1,kubernetesIssuer=https://issuer.example")
        (container,) = self.wait_for_pods(1)["holdfast-0"]["spec"]["containers"]
        (setting,) = [it["value"] for it in container["env"] if it["name"] == "HOLDFAST_ISSUERS"]
        (mount,) = [it["mountPath"] for it in container["volumeMounts"] if it["name"] == "issuer"]
        issuer, _keys, ca, token = setting.split(" ")
        self.assertEqual((issuer, ca, token), ("https://issuer.example", f"ca={mount}/ca.crt", f"token={mount}/token"))

    def node_variables(self):
        (container,) = self.get("statefulset", "holdfast")["spec"]["template"]["spec"]["containers"]
        return {it["name"]: it.get("value") for it in container["env"]}

    def test_several_issuers_become_one_option(self):
        self.helm("kubernetesIssuer={https://a,https://b},issuers[0].issuer=public,issuers[1].issuer=c,issuers[1].keys=/k")
        entries = self.node_variables()["HOLDFAST_ISSUERS"].split(",")
        self.assertEqual([entry.split()[0] for entry in entries], ["https://a", "https://b", "c"])
        self.assertEqual(entries[2], "c keys=/k")

    def test_the_upstream_redis_gets_its_files_from_secrets(self):
        self.helm("redis.enabled=true")
        self.assertNotIn("HOLDFAST_REDIS_UPSTREAM", self.node_variables())
        upstream = {"url": "rediss://me@old:6379", "passwordSecret": {"name": "old", "key": "pw"}, "caSecret": {"name": "ca"}}
        self.helm("redis.enabled=true", f"--set-json=redis.upstream={json.dumps(upstream)}")
        variables = self.node_variables()
        self.assertEqual(variables["HOLDFAST_REDIS_UPSTREAM"], upstream["url"])
        pod = self.get("statefulset", "holdfast")["spec"]["template"]["spec"]
        mount = pod["containers"][0]["volumeMounts"][-1]["mountPath"]
        secrets = [source["secret"] for source in pod["volumes"][-1]["projected"]["sources"]]
        files = {f"{mount}/{item['path']}": (secret["name"], item["key"]) for secret in secrets for item in secret["items"]}
        self.assertEqual(files[variables["HOLDFAST_REDIS_UPSTREAM_PASSWORD_FILE"]], ("old", "pw"))
        self.assertEqual(files[variables["HOLDFAST_REDIS_UPSTREAM_CA_FILE"]], ("ca", "ca.crt"))

    def test_wrong_values_are_refused_by_name(self):
        self.assert_refused("replica=5", "replica")
        self.assert_refused("replicas=0", "replicas")
        self.assert_refused("redis.port=7101", "port")
        self.assert_refused("backup.every=daily", "every")
        self.assert_refused("backup.every=0s", "every")
        self.assert_refused("accessPolicy=access.toml", "--set-file")
        self.assert_refused("kubernetesIssuer=kubernetes.default.svc", "kubernetesIssuer")
        self.assert_refused("redis.sentinel.enabled=true", "redis.enabled")
        self.assert_refused("tls.mode=none,accessPolicy=x", "tls.mode")
        self.assert_refused("backup.cronJob.enabled=true", "backup.cronJob.command")
        self.assert_refused("kubernetesIssuer=https://a,issuers[0].issuer=https://a,issuers[0].ca=/c", "twice")
        self.assert_refused("redis.upstream.url=redis://old:6379", "redis.enabled")
        self.assert_refused("redis.enabled=true,redis.upstream.url=redis://:secret@old:6379", "passwordSecret")
        self.assert_refused("nodeIds.1=3", "two pods have the node id 3")

    def test_other_replicas_are_refused_with_steps_that_work(self):
        self.helm()
        self.assert_refused("replicas=5", "has 3 pods", "replicas=4 and nodeIds.3=ID")
        self.assert_refused("replicas=4", "replicas=4 and nodeIds.3=ID")
        self.helm("replicas=4,nodeIds.3=7")
        self.assertEqual(self.files()["holdfast-3.toml"], 'node_id = 7\njoin = "https://holdfast:7101"\n')
        self.assertNotIn("initial_cluster", json.dumps(self.files()))

        self.assert_refused("replicas=4", "set nodeIds.3=7")
        self.assert_refused("replicas=3", "holdfast cluster remove ID", "replicas=3 and nodeIds.3=removed")
        self.helm("nodeIds.3=removed")
        self.assertEqual(self.get("statefulset", "holdfast")["spec"]["replicas"], 3)
        self.assert_refused("replicas=4,nodeIds.3=removed", "never used")

    def test_a_cluster_that_was_scaled_to_zero_starts_again_with_all_its_pods(self):
        self.helm()
        self.kubectl("scale", "statefulset", "holdfast", "--replicas=0")
        self.assert_refused("replicas=1", "has 3 pods")
        self.helm("replicas=3", "--force-conflicts")
        self.wait_for_pods(3)

    def test_helm_takes_over_from_the_plain_manifests(self):
        self.kubectl("apply", "--filename", ROOT / "deploy/kubernetes")
        before = [pod["metadata"]["uid"] for pod in self.wait_for_pods(3).values()]
        self.helm("", "--take-ownership", "--server-side=false")
        self.assertEqual([pod["metadata"]["uid"] for pod in self.pods().values()], before)

"""Nothing replaces the CA of a cluster by accident."""

import json
from pathlib import Path

from cluster import ROOT
from kubelet import KubeletTest

MAKE_CERTS = ROOT / "deploy/kubernetes/make-certs"
MANAGER = "tls.certManager.enabled=true"


class Certificates(KubeletTest):
    def assert_make_certs_refuses(self, directory, text):
        done = self.try_here(MAKE_CERTS, self.namespace, directory)
        self.assertEqual((done.returncode, done.stdout), (1, ""))
        self.assertIn(text, done.stderr)

    def secrets_without_context(self, directory):
        variables = {"PATH": self.variables["PATH"], "KUBECONFIG": self.directory / "no-kubeconfig"}
        return self.run_here(MAKE_CERTS, self.namespace, directory, env=variables)

    def assert_cannot_be_applied(self, secrets):
        before = self.get("secrets")["items"]
        for verb in [["apply"], ["apply", "--server-side", "--force-conflicts"], ["replace"]]:
            self.assertIn("field is immutable", self.call("kubectl", *verb, "--filename=-", stdin=secrets).stderr)
        self.assertEqual(self.get("secrets")["items"], before)

    def assert_only_its_directory_renews_without_context(self):
        self.kubectl("apply", "--filename=-", stdin=self.secrets_without_context("ca"))
        # The second run finds the CA that the first has made.
        for _ in range(2):
            self.assert_cannot_be_applied(self.secrets_without_context("other"))
        before = self.secret("holdfast-client")
        self.run_here("holdfast", "certs", "renew", "ca", "--all", "--ca=ca")
        self.kubectl("apply", "--filename=-", stdin=self.secrets_without_context("ca"))
        self.assertNotEqual(self.secret("holdfast-client")["tls.crt"], before["tls.crt"])

    def test_output_that_is_applied_later_replaces_no_ca(self):
        saved = self.run_here(MAKE_CERTS, self.namespace, "early")
        self.assert_only_its_directory_renews_without_context()
        self.assert_cannot_be_applied(saved)

    def test_secrets_that_were_made_with_a_context_refuse_a_ca_that_is_made_offline(self):
        self.make_certs()
        self.assert_only_its_directory_renews_without_context()
        self.assertEqual(self.get("secret", "holdfast-node")["type"], "kubernetes.io/tls")

    def test_a_ca_directory_without_a_secret_type_renews_with_the_clusters_type(self):
        self.kubectl("apply", "--filename=-", stdin=self.secrets_without_context("ca"))
        (self.directory / "ca/secret-type").unlink()
        self.make_certs()

    def test_make_certs_renews_only_with_the_clusters_ca(self):
        self.run_here(MAKE_CERTS, self.namespace, "other")
        self.make_certs()
        self.assert_make_certs_refuses("other", "a different CA than the one in other")
        self.assert_make_certs_refuses("empty", "empty has no ca.key")
        self.assertFalse((self.directory / "empty").exists())

        before = self.secret("holdfast-operator")
        self.make_certs()
        after = self.secret("holdfast-operator")
        self.assertEqual(after["ca.crt"], before["ca.crt"])
        self.assertNotEqual(after["tls.crt"], before["tls.crt"])

        both = before["ca.crt"] + (self.directory / "other/ca.crt").read_text()
        (self.directory / "ca/ca.crt").write_text(both, newline="\r\n")
        self.make_certs()

    def test_make_certs_makes_no_ca_if_it_may_not_read_the_secrets(self):
        original = Path(self.variables["KUBECONFIG"])
        config = json.loads(original.read_text())
        config["users"][0]["user"]["as"] = "nobody"
        self.variables["KUBECONFIG"] = original.with_name("kubeconfig-of-nobody")
        self.variables["KUBECONFIG"].write_text(json.dumps(config))
        self.assert_make_certs_refuses("empty", "cannot tell")
        self.assertIn("kind: Secret", self.run_here(MAKE_CERTS, "--offline", self.namespace))

    def test_each_switch_to_an_issuer_of_cert_manager_must_be_allowed(self):
        self.make_certs()
        self.helm()
        self.assert_refused(MANAGER, "allowSwitchTo=holdfast-ca")
        ours = f"{MANAGER},tls.certManager.issuerRef.name=ours"
        self.helm(f"{ours},tls.certManager.allowSwitchTo=ours")
        self.helm(f"{ours},tls.certManager.issuerRef.kind=Issuer")
        self.assert_refused(f"{ours},tls.certManager.issuerRef.kind=ClusterIssuer", "allowSwitchTo=ours")
        self.assert_refused(f"{MANAGER},tls.certManager.allowSwitchTo=ours", "allowSwitchTo=holdfast-ca")

    def test_a_new_installation_takes_the_secrets_that_its_issuer_has_left(self):
        self.make_certs()
        self.kubectl("annotate", "secrets", "--all", "cert-manager.io/issuer-name=holdfast-ca", "cert-manager.io/issuer-group=")
        self.helm(MANAGER)

    def test_the_manuals_check_for_argo_cd_refuses_a_switch_without_a_release(self):
        section = (ROOT / "docs/operate/kubernetes.md").read_text().split("## With Argo CD")[1]
        check = ["sh", "-c", section.split("```")[1].removeprefix("sh")]
        self.variables["HELM_NAMESPACE"] = self.namespace
        (self.directory / "deploy").symlink_to(ROOT / "deploy")
        self.make_certs()
        self.kubectl("apply", "--filename", ROOT / "deploy/kubernetes")
        (self.directory / "values.yaml").write_text("{}")
        self.run_here(*check)
        (self.directory / "values.yaml").write_text("tls: {certManager: {enabled: true}}")
        self.assertIn("allowSwitchTo=holdfast-ca", self.try_here(*check).stderr)

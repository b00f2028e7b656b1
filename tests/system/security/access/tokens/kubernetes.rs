//! The tokens of a real kube-apiserver.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use holdfast_tests::Setup;
use serde_json::json;
use tempfile::TempDir;
use test_support::require_program;

use crate::security::access::secured::Secured;

const CONTROL_PLANE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/lib/control_plane.py");

struct Kubernetes {
    /// The API server's URL, which is also the token issuer.
    url: String,
    directory: TempDir,
    process: Child,
}

impl Kubernetes {
    fn start() -> Option<Self> {
        for program in ["kube-apiserver", "etcd", "kubectl", "openssl", "python3"] {
            require_program(program)?;
        }
        let (directory, mut url) = (TempDir::new().unwrap(), String::new());
        let mut command = Command::new("python3");
        command.arg(CONTROL_PLANE).arg(directory.path()).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.spawn().unwrap();
        BufReader::new(process.stdout.as_mut().unwrap()).read_line(&mut url).unwrap();
        Some(Self { url: url.trim().into(), directory, process })
    }

    fn kubectl(&self, line: &str) -> String {
        let mut command = Command::new("kubectl");
        command.current_dir(&self.directory).args(["--kubeconfig=kubeconfig", "--cache-dir=cache"]);
        let output = command.args(line.split(' ')).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap().trim().into()
    }

    /// Saves what `kubectl` prints, and returns the file's path.
    fn save(&self, name: &str, line: &str) -> String {
        let path = self.directory.path().join(name);
        fs::write(&path, self.kubectl(line)).unwrap();
        path.display().to_string()
    }

    fn stop(&mut self) {
        drop(self.process.stdin.take());
        self.process.wait().unwrap();
    }
}

impl Drop for Kubernetes {
    fn drop(&mut self) {
        self.stop();
    }
}

#[tokio::test]
async fn service_accounts_of_a_real_api_server_hold_locks_also_while_it_is_away() {
    let Some(mut kubernetes) = Kubernetes::start() else { return };
    for line in [
        "namespace billing",
        "serviceaccount worker -n billing",
        "serviceaccount worker",
        "serviceaccount holdfast",
    ] {
        kubernetes.kubectl(&format!("create {line}"));
    }
    let [worker, other_namespace, other_audience] =
        ["-n billing --audience holdfast", "--audience holdfast", "-n billing"]
            .map(|options| kubernetes.kubectl(&format!("create token worker {options}")));
    let (issuer, ca) = (kubernetes.url.clone(), kubernetes.directory.path().join("ca.crt"));
    let access =
        format!("ca={} token={}", ca.display(), kubernetes.save("own-token", "create token holdfast"));
    let policy = format!(
        "[billing]\nhold = ['*']\n[[billing.tokens]]\nissuer = '{issuer}'\naudience = 'holdfast'\n\
         claims.'kubernetes.io'.namespace = 'billing'"
    );
    let node_with = async |settings: &str| {
        let secured = Secured::start(Setup::nodes(1), &["--issuers", &format!("{issuer} {settings}")]).await;
        secured.apply(&policy).await;
        secured
    };

    let without_token = node_with(&format!("ca={}", ca.display())).await;
    without_token.cluster.node(1).wait_for_log("it needs a valid token=").await;
    let without_ca = node_with(access.rsplit(' ').next().unwrap()).await;
    without_ca.cluster.node(1).wait_for_log("invalid peer certificate").await;

    let file = kubernetes.save("keys.json", "get --raw /openid/v1/jwks");
    let mut nodes = Vec::new();
    for settings in [format!("keys={issuer}/openid/v1/jwks {access}"), access.clone(), format!("keys={file}")]
    {
        let secured = node_with(&settings).await;
        secured.bearer(&worker).acquire("a").await.ok();
        secured
            .audited(json!({"caller": "billing", "subject": "system:serviceaccount:billing:worker"}))
            .await;
        for token in [&other_namespace, &other_audience] {
            secured.bearer(token).acquire("b").await.is(401, json!({}));
        }
        nodes.push(secured);
    }
    kubernetes.stop();
    for secured in &nodes {
        secured.bearer(&worker).acquire("b").await.ok();
    }
}

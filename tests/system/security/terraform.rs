//! The real OpenTofu locks its state on a secured cluster, as docs/guide/terraform.md says.

use std::fs;
use std::path::PathBuf;
use std::process::Stdio;

use holdfast_tests::{PATIENCE, eventually};
use holdfast_tls::{Authority, Subject, Validity};
use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::net::TcpListener;
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

use super::access::secured::{Secured, key, section};
use super::access::tokens::issuer::Issuer;

const APPLY: [&str; 2] = ["apply", "-auto-approve"];

/// A configuration, and its state server, which has a CA and a password of its own.
struct Project {
    tofu: PathBuf,
    secured: Secured,
    directory: TempDir,
    variables: Vec<(&'static str, String)>,
    uploads: Lines<BufReader<ChildStdout>>,
    _server: Child,
}

impl Project {
    async fn new(password: &str) -> Option<Self> {
        let tofu = test_support::require_program("tofu")?;
        let secured = Secured::with_text(&section("deploy", "hold = ['prod']")).await;
        let directory = TempDir::new().unwrap();
        let path = |name: &str| directory.path().join(name);
        let ca = Authority::create(&path("ca"), Validity::days(9)).unwrap();
        ca.issue(&Subject::node("state", &[]).unwrap(), Validity::days(9), &path("state")).unwrap();
        let mut command = Command::new("python3");
        command
            .args(["-c", include_str!("state_server.py")])
            .arg(path("state"))
            .arg(format!("ci:{password}"));
        let mut server = command.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        let mut uploads = BufReader::new(server.stdout.take().unwrap()).lines();
        let port = uploads.next_line().await.unwrap().unwrap();

        let main = "terraform {\n  backend \"http\" {}\n}\nresource \"terraform_data\" \"a\" {}\n";
        fs::write(path("main.tf"), main).unwrap();
        let lock = format!("{}/v1/terraform/prod", secured.olga.url);
        let cas = [secured.certs("ca"), path("ca")].map(|ca| fs::read_to_string(ca.join("ca.crt")).unwrap());
        let variables = vec![
            ("TF_HTTP_ADDRESS", format!("https://127.0.0.1:{port}/prod")),
            ("TF_HTTP_LOCK_ADDRESS", lock.clone()),
            ("TF_HTTP_UNLOCK_ADDRESS", lock),
            ("TF_HTTP_USERNAME", "ci".into()),
            ("TF_HTTP_PASSWORD", password.into()),
            ("TF_HTTP_CLIENT_CA_CERTIFICATE_PEM", cas.join("\n")),
        ];
        Some(Self { tofu, secured, directory, variables, uploads, _server: server })
    }

    fn file(&self, name: &str) -> String {
        fs::read_to_string(self.secured.certs("deploy").join(name)).unwrap()
    }

    /// Returns the error output if it fails.
    async fn run(&self, args: &[&str]) -> Result<(), String> {
        let mut command = Command::new(&self.tofu);
        command.args(args).args(["-no-color", "-input=false"]).current_dir(self.directory.path());
        command.env_clear().env("HOME", self.directory.path()).envs(self.variables.clone());
        let output = command.kill_on_drop(true).output().await.unwrap();
        output.status.success().then_some(()).ok_or_else(|| String::from_utf8_lossy(&output.stderr).into())
    }

    async fn applies_under_the_lock(&mut self) {
        self.run(&["init"]).await.unwrap();
        self.run(&APPLY).await.unwrap();
        assert!(self.uploads.next_line().await.unwrap().unwrap().starts_with("/prod?ID="));
        self.secured
            .olga
            .post("/v1/locks/prod/acquire", json!({"owner": "migration", "ttl_ms": 600_000}))
            .await
            .ok();
        let refusal = self.run(&APPLY).await.unwrap_err();
        assert!(refusal.contains("already locked"), "{refusal}");
    }
}

#[tokio::test]
async fn opentofu_locks_with_a_certificate_beside_the_state_servers_password() {
    let Some(mut project) = Project::new("of the state server").await else { return };
    project.variables.extend([
        ("TF_HTTP_CLIENT_CERTIFICATE_PEM", project.file("tls.crt")),
        ("TF_HTTP_CLIENT_PRIVATE_KEY_PEM", project.file("tls.key")),
    ]);
    project.applies_under_the_lock().await;
}

#[tokio::test]
async fn opentofu_locks_with_an_api_key_and_needs_both_cas() {
    let Some(mut project) = Project::new(key("deploy").expose()).await else { return };
    project.applies_under_the_lock().await;
    project.variables.extend([
        ("TF_HTTP_CLIENT_CA_CERTIFICATE_PEM", project.file("ca.crt")),
        ("TF_HTTP_RETRY_MAX", "0".into()),
    ]);
    let refusal = project.run(&["plan", "-lock=false"]).await.unwrap_err();
    assert!(refusal.contains("unknown authority"), "{refusal}");
}

#[tokio::test]
async fn opentofu_locks_with_an_identity_token() {
    let issuer = Issuer::start().await;
    let Some(mut project) = Project::new(&issuer.token("deploy:main", 3_600)).await else { return };
    project.secured.apply(&issuer.section("deploy", "hold = ['prod']")).await;
    project.applies_under_the_lock().await;
}

#[tokio::test]
async fn the_guides_retries_unlock_the_state_after_a_restart_of_the_node() {
    const DEFAULT_TRIES: usize = 3;
    let Some(project) = Project::new(key("deploy").expose()).await else { return };
    let path = |name| project.directory.path().join(name);
    let guide = include_str!("../../../docs/guide/terraform.md");
    let retries = Vec::from_iter(guide.lines().filter(|line| line.starts_with("    retry_"))).join("\n");
    let main = r#"
        terraform {
          backend "http" {
            RETRIES
          }
        }
        resource "terraform_data" "a" {
          provisioner "local-exec" { command = "echo >applying; while [ -e applying ]; do sleep 0.05; done" }
        }"#;
    fs::write(path("main.tf"), main.replace("RETRIES", &retries)).unwrap();
    project.run(&["init"]).await.unwrap();

    let outage = async {
        let node = project.secured.cluster.node(1);
        eventually(PATIENCE, "the apply runs", async || path("applying").exists().then_some(())).await;
        node.kill();
        let port = TcpListener::bind(node.addresses().client).await.unwrap();
        fs::remove_file(path("applying")).unwrap();
        for _ in 0..DEFAULT_TRIES {
            timeout(PATIENCE, port.accept()).await.unwrap().unwrap();
        }
        drop(port);
        node.start();
    };
    tokio::join!(project.run(&APPLY), outage).0.unwrap();
    project.secured.certificate("deploy").acquire("prod").await.ok();
}

//! Certificates and TLS on real processes. The certificates come from `holdfast certs`.

mod commands;
mod health;
mod invoice_job;
mod machines;
mod ports;
mod reloading;
mod revocation;
mod switching;

use std::path::PathBuf;
use std::process::{Command, Output};

use holdfast_tests::{Client, Cluster, Node, PATIENCE, Setup, eventually, holdfast};
use tempfile::TempDir;

use crate::storage::backups::error_of;

/// A CA with the directories `node`, `billing` and `olga`.
pub(crate) struct Certs(TempDir);

impl Certs {
    pub(crate) fn new() -> Self {
        let certs = Self(TempDir::new().unwrap());
        for line in ["certs ca", "certs node node", "certs client billing", "certs operator olga"] {
            certs.ok(line);
        }
        certs
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// The arguments of a node.
    pub(crate) fn args(&self, mode: &str) -> Vec<String> {
        ["--certs", self.path("node").to_str().unwrap(), "--tls", mode].map(String::from).into()
    }

    /// Builds a `holdfast` command with these arguments that runs in the CA's directory.
    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(holdfast());
        command.args(line.split(' ')).current_dir(self.0.path());
        command
    }

    #[track_caller]
    fn ok(&self, line: &str) -> String {
        stdout_of(self.command(line).output().unwrap())
    }

    #[track_caller]
    fn fails(&self, line: &str, status: i32, words: &str) {
        let output = self.command(line).output().unwrap();
        let message = error_of(&output);
        assert!(output.status.code() == Some(status) && message.contains(words), "{line}: {output:?}");
    }

    /// Makes the node certificate valid for the address of this cluster.
    pub(crate) fn issue_node_certificate(&self, cluster: &Cluster) {
        self.ok(&format!("certs node node --host db.example,{}", cluster.node(1).addresses().client.ip()));
    }

    /// Starts nodes that accept only TLS.
    async fn start(&self, mut setup: Setup) -> Cluster {
        setup.args.extend(self.args("only"));
        let cluster = setup.make();
        self.issue_node_certificate(&cluster);
        cluster.start_all();
        for node in cluster.nodes() {
            self.ready(node).await;
        }
        cluster
    }

    /// A client with new connections. The directory `.` has no certificate.
    pub(crate) fn client(&self, directory: &str, node: &Node) -> Client {
        Client::with_certificates(https(node), &self.path(directory))
    }

    pub(crate) async fn ready(&self, node: &Node) {
        let client = self.client(".", node);
        eventually(PATIENCE, "a node is ready", async || {
            client.get("/readyz").await.ok()?.is_ok().then_some(())
        })
        .await;
    }
}

/// Runs another program in the CA's directory.
fn tool(certs: &Certs, program: &str, line: &str) -> Output {
    Command::new(program).args(line.split_whitespace()).current_dir(certs.path(".")).output().unwrap()
}

/// Runs curl, which uses a different TLS library and can present certificates that our client would not load.
fn curl(certs: &Certs, directory: Option<&str>, line: &str) -> Output {
    let shown = directory
        .map(|directory| format!("--cert {directory}/tls.crt --key {directory}/tls.key"))
        .unwrap_or_default();
    tool(certs, "curl", &format!("-sS --noproxy * --max-time 60 --cacert ca.crt {shown} {line}"))
}

pub(crate) fn https(node: &Node) -> String {
    format!("https://{}", node.addresses().client)
}

#[track_caller]
fn stdout_of(output: Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Waits until the response for `path` contains `words`, and returns its body.
pub(crate) async fn shows(client: &Client, path: &str, words: &str) -> String {
    eventually(PATIENCE, &format!("{path} has {words:?}"), async || {
        client.get(path).await.ok()?.body.as_str().filter(|text| text.contains(words)).map(str::to_owned)
    })
    .await
}

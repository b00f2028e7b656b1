//! A secured cluster whose nodes have their own copies of their directories, as on separate machines.

use std::fs;
use std::path::{Path, PathBuf};

use holdfast_tests::{Client, Cluster, Node, Setup};

use super::{Certs, curl, https, shows};
use crate::storage::backups::error_of;

/// The files of a certificate directory.
pub(super) const ALL_FILES: [&str; 4] = ["ca.crt", "revoked.crl", "tls.key", "tls.crt"];
/// The directories that the machines have copies of.
const DIRECTORIES: [&str; 4] = ["n1", "n2", "n3", "billing"];

/// Three nodes, and the machine of the client `billing`.
pub(super) struct Machines {
    pub(super) certs: Certs,
    pub(super) cluster: Cluster,
}

impl Machines {
    pub(super) async fn start() -> Self {
        let mut machines = Self { certs: Certs::new(), cluster: Setup::nodes(3).make() };
        let members: Vec<_> =
            machines.nodes().iter().map(|node| format!("{}={}", node.id(), node.addresses().peer)).collect();
        for id in machines.cluster.ids() {
            let node = machines.cluster.node(id);
            machines.certs.ok(&format!("certs node n{id} --host {}", node.addresses().client.ip()));
            let args = vec![
                format!("--initial-cluster={}", members.join(",")),
                format!("--certs={}", machines.directory(&format!("n{id}")).display()),
                "--election-timeout=3s".into(),
            ];
            let node = node.again(node.data_dir().to_owned(), args);
            machines.cluster.dismiss(id);
            machines.cluster.adopt(node);
        }
        machines.copy_directories(".");
        machines.cluster.start_all();
        for node in machines.nodes() {
            machines.certs.ready(node).await;
        }
        machines
    }

    pub(super) fn nodes(&self) -> &[Node] {
        self.cluster.nodes()
    }

    /// A machine's copy of a directory.
    pub(super) fn directory(&self, name: &str) -> PathBuf {
        self.cluster.directory().join(name)
    }

    /// A new client that uses the `billing` machine's copy of its certificates.
    pub(super) fn client(&self, node: &Node) -> Client {
        Client::with_certificates(https(node), &self.directory("billing"))
    }

    /// Copies files from a CA's directory to every machine.
    pub(super) fn copy_files(&self, from: &str, files: &[&str]) {
        for name in DIRECTORIES {
            copy(&self.certs.path(from), files, &self.directory(name));
        }
    }

    /// Copies each directory in `parent` to its machine.
    pub(super) fn copy_directories(&self, parent: &str) {
        for name in DIRECTORIES {
            copy(&self.certs.path(parent).join(name), &ALL_FILES, &self.directory(name));
        }
    }

    /// Saves the directories as they are now in `parent`.
    pub(super) fn save_directories(&self, parent: &str) {
        for name in DIRECTORIES {
            copy(&self.certs.path(name), &ALL_FILES, &self.certs.path(parent).join(name));
        }
    }

    /// Waits until the metrics of each node have this line.
    pub(super) async fn all_show(&self, line: &str) {
        for node in self.nodes() {
            shows(&self.client(node), "/metrics", &format!("\n{line}\n")).await;
        }
    }

    /// Asserts that each node refuses the certificate in a directory with this TLS alert.
    #[track_caller]
    pub(super) fn all_refuse(&self, directory: &str, alert: &str) {
        let cas = self.directory("billing").join("ca.crt");
        for node in self.nodes() {
            let line = format!("--cacert {} --http1.1 {}/v1/locks", cas.display(), https(node));
            let output = curl(&self.certs, Some(directory), &line);
            assert!(error_of(&output).contains(alert), "{directory} at node {}: {output:?}", node.id());
        }
    }
}

pub(super) fn copy(from: &Path, files: &[&str], to: &Path) {
    fs::create_dir_all(to).unwrap();
    for file in files {
        fs::copy(from.join(file), to.join(file)).unwrap();
    }
}

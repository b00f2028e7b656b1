//! A node that listens beyond loopback creates a cluster only if it has a member list, and certificates or `--insecure`.
//! It creates a cluster of one only if no running cluster calls it.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::process::Stdio;

use holdfast_tests::{Cluster, LoopbackHost, PATIENCE, Setup, eventually, holdfast};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::Command;

use crate::security::tls::Certs;
use crate::storage::backups::{back_up, error_of, json_output};

const UNLISTED: &str = "no members are configured";
const UNPROTECTED: &str = "HOLDFAST_INSECURE=true";
const CALLED: &str = "as member 1 of a running cluster";
const WATCHES: &str = "before creating a cluster";
const SERVES: &str = "serving";
const LEADS: &str = "leader elected";

/// A directory and a peer address for node 1. In command lines, `PEER` stands for that address.
struct Machine {
    directory: TempDir,
    peer: String,
}

impl Machine {
    fn new() -> Self {
        Self {
            directory: TempDir::new().unwrap(),
            peer: LoopbackHost::choose().reserve(1)[0].peer.to_string(),
        }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(holdfast());
        command.args(line.replace("PEER", &self.peer).split_whitespace()).current_dir(&self.directory);
        command.env("HOLDFAST_NODE_ID", "1").env("HOLDFAST_DATA_DIR", "data");
        command.env("HOLDFAST_LISTEN", "0.0.0.0:0").env("HOLDFAST_PEER_LISTEN", &self.peer);
        command.kill_on_drop(true);
        command
    }

    async fn runs(&self, line: &str) {
        let output = self.command(line).output().await.unwrap();
        assert!(output.status.success(), "{line}: {}", error_of(&output));
    }

    /// Runs a command that must fail with a usage error, and returns the error.
    async fn refuses(&self, line: &str) -> String {
        let output = tokio::time::timeout(PATIENCE, self.command(line).output()).await.expect(line).unwrap();
        assert_eq!(output.status.code(), Some(64), "{line}: {}", error_of(&output));
        error_of(&output)
    }

    /// Runs a node until it logs these words, and then kills it. Returns the log.
    async fn logs(command: &mut Command, words: &str) -> String {
        let mut node = command.stderr(Stdio::piped()).spawn().unwrap();
        let (mut lines, mut log) = (BufReader::new(node.stderr.take().unwrap()).lines(), String::new());
        while !log.contains(words) {
            let line = tokio::time::timeout(PATIENCE, lines.next_line()).await.expect(&log);
            log += &line.unwrap().expect(&log);
        }
        node.kill().await.unwrap();
        log
    }

    async fn starts(&self, flags: &str, words: &str) -> String {
        Self::logs(&mut self.command(&format!("serve {flags}")), words).await
    }

    fn with_backup_of(cluster: &Cluster) -> Self {
        let machine = Self::new();
        json_output(&back_up(cluster.client(1).url(), &machine.directory.path().join("backup")));
        machine
    }

    /// `None` if there is no data directory.
    fn data_dir_mode(&self) -> Option<u32> {
        Some(fs::metadata(self.directory.path().join("data")).ok()?.mode() & 0o777)
    }
}

#[tokio::test]
async fn a_refused_node_gives_every_remedy_with_the_single_node_last_and_writes_nothing() {
    let machine = Machine::new();
    let error = machine.refuses("serve").await;
    let original_list = "original --initial-cluster list if it names several nodes";
    let remedies = ["--join", original_list, "--certs", UNPROTECTED, "new installation"];
    assert!(remedies.map(|words| error.find(words).expect(words)).is_sorted(), "{error}");
    assert!(error.trim_end().ends_with(&format!("--initial-cluster 1={}", machine.peer)), "{error}");
    for (flags, expected) in [
        ("--insecure", [true, false]),
        ("--initial-cluster=1=PEER", [false, true]),
        ("--listen=127.0.0.1:0 --peer-listen=0.0.0.0:0", [true, true]),
        ("--listen=127.0.0.1:0 --redis-listen=0.0.0.0:0", [true, true]),
    ] {
        let error = machine.refuses(&format!("serve {flags}")).await;
        assert_eq!([UNLISTED, UNPROTECTED].map(|words| error.contains(words)), expected, "{error}");
    }
    assert_eq!(machine.data_dir_mode(), None);
}

#[tokio::test]
async fn a_node_creates_a_cluster_on_loopback_or_with_both_remedies_and_then_needs_neither() {
    for (flags, insecure) in [
        ("--listen=127.0.0.1:0 --health-listen=0.0.0.0:0", ""),
        ("--initial-cluster=1=PEER", "1"),
        ("--initial-cluster=1=PEER --certs=n1", "false"),
    ] {
        let machine = Machine::new();
        machine.runs("certs ca").await;
        machine.runs("certs node n1").await;
        Machine::logs(machine.command(&format!("serve {flags}")).env("HOLDFAST_INSECURE", insecure), LEADS)
            .await;
        assert_eq!(machine.data_dir_mode(), Some(0o700));
        machine.starts("", LEADS).await;
    }
}

#[tokio::test]
async fn the_files_of_a_node_that_never_had_a_cluster_do_not_exempt_it() {
    let absent = LoopbackHost::choose().reserve(1)[0];
    let list = format!("--initial-cluster=1=PEER,2={}", absent.peer);
    for flags in [format!("{list} --insecure"), format!("--join=http://{}", absent.client)] {
        let machine = Machine::new();
        machine.starts(&flags, SERVES).await;
        assert!(machine.refuses("serve --insecure").await.contains(UNLISTED));
        assert!(machine.refuses(&format!("serve {list}")).await.contains(UNPROTECTED));
    }
}

/// A machine with an empty disk at the address of node 1, which it replaces.
fn reinstalled_first_node(cluster: &Cluster) -> Machine {
    cluster.node(1).kill();
    Machine { peer: cluster.node(1).addresses().peer.to_string(), ..Machine::new() }
}

#[tokio::test]
async fn a_member_that_lists_only_itself_creates_no_cluster_until_it_is_removed() {
    let alone = "--insecure --initial-cluster=1=localhost:1";
    let cluster = Cluster::start(3).await;
    let machine = reinstalled_first_node(&cluster);
    let error = machine.refuses(&format!("serve {alone}")).await;
    let steps =
        [CALLED, "mounted", "stop this node first", "cluster remove 1", "--join", "stop all its nodes"];
    assert!(steps.map(|words| error.find(words).expect(words)).is_sorted(), "{error}");
    assert_eq!(machine.data_dir_mode(), None);

    let absent = LoopbackHost::choose().reserve(1)[0].client;
    machine.starts(&format!("--node-id=4 --join=http://{absent}"), SERVES).await;
    assert!(
        machine
            .refuses("serve --insecure --node-id=4 --initial-cluster=4=localhost:1")
            .await
            .contains(CALLED)
    );

    // The cluster now sends only inquiries to this address, and an idle connection is no call either.
    machine.runs(&format!("cluster remove 1 --timeout=1m --endpoints={}", cluster.client(2).url())).await;
    let machine = reinstalled_first_node(&cluster);
    let idle =
        eventually(PATIENCE, "the peer port is open", async || TcpStream::connect(&machine.peer).await.ok());
    let (_idle, log) = tokio::join!(idle, machine.starts(alone, LEADS));
    assert!(log.contains(WATCHES), "{log}");
}

#[tokio::test]
async fn a_call_over_tls_counts_even_if_the_cluster_has_no_leader() {
    let certs = Certs::new();
    let cluster = Setup { args: certs.args("only"), ..Setup::nodes(2) }.make();
    certs.issue_node_certificate(&cluster);
    cluster.start_all();
    certs.ready(cluster.node(2)).await;
    let machine = reinstalled_first_node(&cluster);
    cluster.node(2).kill();
    cluster.node(2).start();
    cluster.node(2).wait_for_log(SERVES).await;
    let line = format!("serve --initial-cluster=1=localhost:1 --certs={}", certs.path("node").display());
    assert!(machine.refuses(&line).await.contains(CALLED));
}

#[tokio::test]
async fn a_node_with_a_loopback_peer_address_or_with_a_cluster_starts_without_watching() {
    let machine = Machine::new();
    for list in ["PEER", "localhost:1"] {
        let log = machine.starts(&format!("--insecure --initial-cluster=1={list}"), LEADS).await;
        assert!(!log.contains(WATCHES), "{log}");
    }
}

#[tokio::test]
async fn a_restored_directory_is_refused_without_protection_until_its_cluster_has_had_a_leader() {
    let cluster = Cluster::start(1).await;
    let machine = Machine::with_backup_of(&cluster);
    machine.runs("restore backup").await;
    for flags in ["", "--initial-cluster=1=PEER", &format!("--join={}", cluster.client(1).url())] {
        assert!(machine.refuses(&format!("serve {flags}")).await.contains(UNPROTECTED));
    }
    let address = LoopbackHost::choose().reserve(1)[0].client;
    let line = format!("serve --insecure --listen={address} --redis-listen=0.0.0.0:0");
    let mut node = machine.command(&line).stderr(Stdio::null()).spawn().unwrap();
    machine.runs(&format!("acquire db --wait=1m --timeout=1m --endpoints={address}")).await;
    node.kill().await.unwrap();
    machine.starts("", LEADS).await;
}

#[tokio::test]
async fn a_restored_member_that_waits_for_the_others_is_still_refused_but_a_recovered_one_starts() {
    let cluster = Cluster::start(1).await;
    let machine = Machine::with_backup_of(&cluster);
    let absent = LoopbackHost::choose().reserve(1)[0].peer;
    machine.runs(&format!("restore backup --initial-cluster=1=PEER,2={absent}")).await;
    machine.starts("--insecure", "does not respond").await;
    assert!(machine.refuses("serve").await.contains(UNPROTECTED));
    machine.runs("recover --yes").await;
    machine.starts("", LEADS).await;
}

#[tokio::test]
async fn the_backup_of_several_nodes_is_restored_only_with_a_member_list() {
    let cluster = Cluster::start(3).await;
    let machine = Machine::with_backup_of(&cluster);
    let error = machine.refuses("restore backup").await;
    let remedies = ["--initial-cluster", "--join", "--initial-cluster 1="];
    assert!(remedies.map(|words| error.find(words).expect(words)).is_sorted(), "{error}");
    assert_eq!(machine.data_dir_mode(), None);
    machine.runs("restore backup --initial-cluster=1=PEER").await;
    assert_eq!(machine.data_dir_mode(), Some(0o700));
}

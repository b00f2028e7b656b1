//! Replicas in one process, each with a data directory and an address that outlive it.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::PathBuf;

use holdfast_core::{ClusterVersion, VersionRange};
use holdfast_replica::leader::Promotion;
use holdfast_replica::runtime::Timing;
use holdfast_replica::start::{self, NodeOptions, NodeReplica, OpenError, StartMode};

/// The nodes' data directories and addresses, which persist across restarts.
pub(crate) struct Machines {
    pub(crate) directory: tempfile::TempDir,
    pub(crate) members: Vec<(u64, SocketAddr)>,
    /// Whether a node's address replaces a different one in the membership.
    pub(crate) announces: bool,
    /// The nodes that start with a cap on the cluster version.
    pub(crate) caps: BTreeMap<u64, ClusterVersion>,
    pub(crate) timing: Timing,
}

impl Machines {
    pub(crate) fn of(count: u64) -> Self {
        let members = (1..=count).map(|id| (id, test_support::reserve_port(Ipv4Addr::LOCALHOST))).collect();
        let directory = tempfile::tempdir().unwrap();
        Self { directory, members, announces: false, caps: BTreeMap::new(), timing: Timing::default() }
    }

    pub(crate) fn data_dir(&self, id: u64) -> PathBuf {
        self.directory.path().join(format!("node-{id}"))
    }

    pub(crate) async fn start(
        &self,
        id: u64,
        supported_versions: VersionRange,
    ) -> Result<NodeReplica, OpenError> {
        self.start_as(id, supported_versions, StartMode::Form).await
    }

    /// Starts all members, and waits until they are ready.
    pub(crate) async fn start_all(&self) -> Vec<NodeReplica> {
        self.start_all_with(VersionRange::SUPPORTED).await
    }

    pub(crate) async fn start_all_with(&self, supported_versions: VersionRange) -> Vec<NodeReplica> {
        let mut nodes = Vec::new();
        for (id, _) in &self.members {
            nodes.push(self.start(*id, supported_versions).await.unwrap());
        }
        for node in &nodes {
            is_ready(node).await;
        }
        nodes
    }

    /// Retries while the stopped node still holds its data directory's lock.
    pub(crate) async fn start_as(
        &self,
        id: u64,
        supported_versions: VersionRange,
        mode: StartMode,
    ) -> Result<NodeReplica, OpenError> {
        eventually("a data directory is free", async || {
            match start::open(self.options(id, supported_versions, mode)).await {
                Err(OpenError::Directory(why)) if why.contains("in use") => None,
                opened => Some(opened),
            }
        })
        .await
    }

    fn options(&self, id: u64, supported_versions: VersionRange, mode: StartMode) -> NodeOptions {
        let (_, at) = self.members.iter().find(|(member, _)| *member == id).unwrap();
        let first = self.members.iter().map(|(id, at)| (*id, at.to_string()));
        let (initial_cluster, promotion) = match mode {
            StartMode::Form => (first.collect(), Promotion::WhenCaughtUp),
            StartMode::Join => (Vec::new(), Promotion::Never),
        };
        NodeOptions {
            max_cluster_version: self.caps.get(&id).copied(),
            mode,
            promotion,
            announced: self.announces.then(|| at.to_string()),
            initial_cluster,
            timing: self.timing,
            version: format!("supports {supported_versions}"),
            supported_versions,
            ..NodeOptions::for_tests(id, self.data_dir(id), TcpListener::bind(at).unwrap())
        }
    }

    /// Restarts a node with a different range of supported versions.
    pub(crate) async fn restart(
        &self,
        nodes: &mut Vec<NodeReplica>,
        at: usize,
        supported_versions: VersionRange,
    ) {
        let node = nodes.remove(at);
        let id = node.node_id();
        end(node).await;
        nodes.insert(at, self.start(id, supported_versions).await.unwrap());
        is_ready(&nodes[at]).await;
    }
}

pub(crate) async fn eventually<T>(what: &str, probe: impl AsyncFnMut() -> Option<T>) -> T {
    test_support::eventually(test_support::PATIENCE, what, probe).await
}

pub(crate) async fn is_ready(node: &NodeReplica) {
    eventually("a node is ready", async || node.status().not_ready.is_none().then_some(())).await;
}

pub(crate) async fn end(node: NodeReplica) {
    node.shutdown().await;
}

pub(crate) async fn stop(nodes: Vec<NodeReplica>) {
    for node in nodes {
        end(node).await;
    }
}

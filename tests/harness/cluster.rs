//! Several nodes that form a cluster.

use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;
use test_support::{PATIENCE, eventually, let_pass};

use crate::client::Client;
use crate::node::Node;
use crate::ports::LoopbackHost;
use crate::response::Response;
use crate::retrying_client::RetryingClient;

/// The configuration of a test cluster.
#[derive(Clone, Debug)]
pub struct Setup {
    /// How many nodes.
    pub nodes: usize,
    /// The nodes' log level.
    pub log_level: String,
    /// Extra command line arguments for every node.
    pub args: Vec<String>,
    /// The nodes' data directories, in order. Any remaining nodes use the cluster's temporary directory.
    pub data_dirs: Vec<PathBuf>,
    /// Whether each node opens a Redis port and a Sentinel port.
    pub has_redis: bool,
}

impl Setup {
    /// Configures this many nodes with default settings.
    pub fn nodes(nodes: usize) -> Self {
        // Log only errors from openraft, whose verbose output would bury the nodes' own messages.
        let log_level = "info,openraft=error".into();
        Self { nodes, log_level, args: Vec::new(), data_dirs: Vec::new(), has_redis: false }
    }

    /// Each node opens a Redis port and a Sentinel port.
    #[must_use]
    pub fn with_redis(self) -> Self {
        Self { has_redis: true, ..self }
    }

    /// Creates the cluster without starting any node.
    ///
    /// # Panics
    /// If no disk space or ports are available.
    pub fn make(&self) -> Cluster {
        let directory =
            TempDir::with_prefix("holdfast-test-").expect("there is a folder for temporary files");
        let host = LoopbackHost::choose();
        let mut addresses = host.reserve(2 * self.nodes);
        let spare = addresses.split_off(self.nodes);
        let members = addresses.iter().zip(1..).map(|(at, id)| format!("{id}={}", at.peer));
        let members = members.collect::<Vec<_>>().join(",");
        let mut args =
            vec!["--initial-cluster".into(), members, "--log-level".into(), self.log_level.clone()];
        args.extend(self.args.iter().cloned());
        let node = |(at, id): (_, u64)| {
            let index = usize::try_from(id).expect("there are few nodes") - 1;
            let own = || directory.path().join(format!("node-{id}"));
            let data_dir = self.data_dirs.get(index).cloned().unwrap_or_else(own);
            let node =
                Node::new(id, at, data_dir, directory.path().join(format!("node-{id}.log")), args.clone());
            if self.has_redis { node.with_redis(spare[index].client, spare[index].peer) } else { node }
        };
        let nodes = addresses.into_iter().zip(1..).map(node).collect();
        Cluster { nodes, directory, host, log_level: self.log_level.clone() }
    }

    /// Creates and starts the cluster, and waits until all nodes are ready.
    pub async fn start(&self) -> Cluster {
        let cluster = self.make();
        cluster.start_all();
        cluster.ready().await;
        cluster
    }
}

/// A test cluster. Dropping it kills its processes and removes its directories.
#[derive(Debug)]
pub struct Cluster {
    nodes: Vec<Node>,
    directory: TempDir,
    host: LoopbackHost,
    log_level: String,
}

impl Cluster {
    /// Starts this many nodes with default settings, and waits until they are ready.
    pub async fn start(nodes: usize) -> Self {
        Setup::nodes(nodes).start().await
    }

    /// All nodes, by id.
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// All ids.
    pub fn ids(&self) -> Vec<u64> {
        self.nodes.iter().map(Node::id).collect()
    }

    /// All ids but one.
    pub fn others(&self, id: u64) -> Vec<u64> {
        self.ids().into_iter().filter(|other| *other != id).collect()
    }

    /// One node.
    ///
    /// # Panics
    /// If there is none with this id.
    pub fn node(&self, id: u64) -> &Node {
        self.nodes.iter().find(|node| node.id() == id).expect("the id is one of the cluster's")
    }

    /// A client for one node.
    pub fn client(&self, id: u64) -> Client {
        self.node(id).client()
    }

    /// A client that fails over between all nodes, starting at index `first`.
    pub fn retrying_client(&self, first: usize) -> RetryingClient {
        RetryingClient::new(self.nodes.iter().map(Node::client).collect(), first)
    }

    /// Creates a node that will join through these members. It is not started or added to this `Cluster`.
    pub fn joiner(&self, id: u64, through: &[u64], args: &[&str]) -> Node {
        let urls: Vec<_> = through.iter().map(|id| self.client(*id).url().to_owned()).collect();
        let mut all = vec!["--join".into(), urls.join(",")];
        all.extend(args.iter().map(|arg| (*arg).to_owned()));
        self.newcomer(id, all)
    }

    /// Creates a node with its own address and an empty data directory, configured only by `args`.
    pub fn newcomer(&self, id: u64, mut args: Vec<String>) -> Node {
        let at = self.host.reserve(1).remove(0);
        let name = format!("newcomer-{id}-{}", at.peer.port());
        args.extend(["--log-level".into(), self.log_level.clone()]);
        let log = self.directory.path().join(format!("{name}.log"));
        Node::new(id, at, self.directory.path().join(name), log, args)
    }

    /// Adds a node to this `Cluster`.
    pub fn adopt(&mut self, node: Node) {
        self.nodes.push(node);
    }

    /// Removes a node from this `Cluster`, and kills it if it is running.
    pub fn dismiss(&mut self, id: u64) {
        self.nodes.retain(|node| node.id() != id);
    }

    /// A temporary directory that is removed with the cluster.
    pub fn directory(&self) -> &std::path::Path {
        self.directory.path()
    }

    /// Starts every node that does not run.
    pub fn start_all(&self) {
        self.nodes.iter().filter(|node| !node.is_running()).for_each(Node::start);
    }

    /// Kills all nodes.
    pub fn kill_all(&self) {
        self.nodes.iter().for_each(Node::kill);
    }

    /// Waits until every running node is ready.
    pub async fn ready(&self) {
        for node in self.nodes.iter().filter(|node| node.is_running()) {
            node.ready(PATIENCE).await;
        }
    }

    /// Waits until these nodes are ready and agree that one of them is the leader.
    pub async fn leader_among(&self, ids: &[u64]) -> u64 {
        self.leader_within(ids, PATIENCE).await
    }

    /// Waits until all nodes are ready and agree on a leader, and returns its id.
    pub async fn leader(&self) -> u64 {
        self.leader_among(&self.ids()).await
    }

    /// Like `leader_among`, but with the timeout `within`.
    pub async fn leader_within(&self, ids: &[u64], within: Duration) -> u64 {
        eventually(within, &format!("nodes {ids:?} agree on a leader"), async || {
            let mut leaders = Vec::new();
            for id in ids {
                if !self.node(*id).is_ready().await {
                    return None;
                }
                leaders.push(self.status(*id).await?.leader_id()?);
            }
            leaders.dedup();
            match leaders[..] {
                [leader] if ids.contains(&leader) => Some(leader),
                _ => None,
            }
        })
        .await
    }

    /// The cluster status from one node, if it responds.
    pub async fn status(&self, id: u64) -> Option<ClusterView> {
        self.client(id)
            .get("/v1/cluster")
            .await
            .ok()
            .filter(Response::is_ok)
            .map(|response| ClusterView(response.body))
    }

    /// The cluster's identity, as soon as a node has learnt it.
    pub async fn cluster_id(&self, id: u64) -> String {
        let what = format!("node {id} knows its cluster");
        eventually(PATIENCE, &what, async || self.status(id).await?.cluster_id().map(str::to_owned)).await
    }

    /// Waits until the nodes have announced themselves and the log stops growing, then returns the result of
    /// [`Cluster::equal_digests`]. The log keeps growing while any lease is active.
    pub async fn settled(&self) -> (u64, String) {
        // A new leader records its wall clock within two seconds.
        const QUIET: Duration = Duration::from_millis(2_500);
        let mut last = self.equal_digests(&self.ids()).await;
        loop {
            let_pass(QUIET).await;
            let now = self.equal_digests(&self.ids()).await;
            if now == last {
                return now;
            }
            last = now;
        }
    }

    /// Waits until these nodes have applied the same index, and returns that index and their common state hash.
    ///
    /// # Panics
    /// If two nodes have different states at the same index.
    pub async fn equal_digests(&self, ids: &[u64]) -> (u64, String) {
        eventually(PATIENCE, &format!("nodes {ids:?} are equally far"), async || {
            // Query the nodes concurrently, because a digest can take longer than the leader's tick interval.
            let ask = async |id: &u64| self.client(*id).get("/debug/digest").await;
            let mut digests = Vec::new();
            for response in futures_util::future::join_all(ids.iter().map(ask)).await {
                let response = response.ok().filter(Response::is_ok)?;
                let digest = response.body["digest"].as_str()?.to_owned();
                digests.push((response.body["applied_index"].as_u64()?, digest));
            }
            let (index, digest) = digests[0].clone();
            if digests.iter().any(|other| other.0 != index) {
                return None;
            }
            assert!(digests.iter().all(|other| other.1 == digest), "states differ: {digests:?}");
            Some((index, digest))
        })
        .await
    }
}

/// The cluster as a node sees it.
#[derive(Clone, Debug)]
pub struct ClusterView(pub Value);

impl ClusterView {
    /// The leader, if the node knows one.
    pub fn leader_id(&self) -> Option<u64> {
        self.0["leader_id"].as_u64()
    }

    /// The node's term.
    pub fn term(&self) -> u64 {
        self.0["term"].as_u64().unwrap_or_default()
    }

    /// The cluster's identity.
    pub fn cluster_id(&self) -> Option<&str> {
        self.0["cluster_id"].as_str()
    }

    /// The entry of a member.
    pub fn member(&self, id: u64) -> Option<&Value> {
        self.0["members"].as_array()?.iter().find(|entry| entry["id"] == id)
    }

    /// Ids of all members.
    pub fn member_ids(&self) -> Vec<u64> {
        let members = self.0["members"].as_array().into_iter().flatten();
        members.filter_map(|entry| entry["id"].as_u64()).collect()
    }

    /// The ids of the voters.
    pub fn voter_ids(&self) -> Vec<u64> {
        let members = self.0["members"].as_array().into_iter().flatten();
        members.filter(|entry| entry["voter"] == true).filter_map(|entry| entry["id"].as_u64()).collect()
    }

    /// A member's applied index, if it reports one.
    pub fn applied_index(&self, member: u64) -> Option<u64> {
        let members = self.0["members"].as_array()?;
        members.iter().find(|entry| entry["id"] == member)?["applied_index"].as_u64()
    }
}

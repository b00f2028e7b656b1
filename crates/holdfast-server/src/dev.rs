//! A whole cluster in one process, for development and tests.

mod certs;
mod stored;

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::future::try_join_all;
use holdfast_service::Service;
use holdfast_service::node::Timing;
use tempfile::TempDir;
use tokio::sync::watch;
use tokio::task::{JoinSet, spawn_blocking};

use self::certs::DevCerts;
use self::stored::PortLayout;
use crate::config::{ServeOptions, TableBudget};
use crate::error::ServeError;
use crate::listener::sockets::{Listeners, bind, bind_all, bind_optional, listen_error};
use crate::node::Node;

/// A node's peer port is this much above its client port.
const PEER_PORT_OFFSET: u16 = 100;
/// A node's Redis port and Sentinel port are this much above its client port: far from the ports of a second cluster.
const REDIS_PORT_OFFSET: u16 = 10_200;
const SENTINEL_PORT_OFFSET: u16 = 20_200;
/// The maximum number of nodes, which keeps client ports and peer ports from overlapping.
const NODES_MAX: u16 = 99;
/// How many times to try to find a free pair of ports.
const PORT_TRIES: usize = 100;

/// The options of a development cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DevOptions {
    /// How many nodes, 1 to 99.
    pub nodes: u16,
    /// The host of the ports for clients, with brackets around an IPv6 address. Peer ports are always on loopback.
    pub host: String,
    /// Client port of the first node; the others follow, peer ports are 100 above. 0 picks free ports.
    pub base_port: u16,
    /// The parent of the nodes' data directories. Defaults to a temporary directory that is removed at shutdown.
    pub data_dir: Option<PathBuf>,
    /// The heartbeat interval and election timeouts.
    pub timing: Timing,
    /// `PREFIX,PREFIX,…`: the name prefixes by which metrics group locks.
    pub metrics_prefixes: Option<String>,
    /// The lock table's memory budget, such as `512MiB`, or `off`.
    pub table_max_memory: Option<String>,
    /// Whether the nodes require TLS, with a CA in the data directory.
    pub secure: bool,
}

impl Default for DevOptions {
    fn default() -> Self {
        Self {
            nodes: 3,
            host: "localhost".into(),
            base_port: 7101,
            data_dir: None,
            timing: Timing::default(),
            metrics_prefixes: None,
            table_max_memory: None,
            secure: false,
        }
    }
}

/// A running development cluster. Dropped without [`DevCluster::shutdown`], it stops without handing anything over.
#[derive(Debug)]
pub struct DevCluster {
    urls: Vec<String>,
    redis_urls: Vec<String>,
    is_exposed: bool,
    services: Vec<Arc<Service>>,
    nodes: JoinSet<Result<(), ServeError>>,
    stop: watch::Sender<bool>,
    temporary: Option<TempDir>,
    certs: Option<DevCerts>,
}

/// Starts a cluster. It is usable once [`DevCluster::ready`] has resolved.
///
/// # Errors
/// A port that is taken, a directory that cannot be used or has a cluster at other ports, or a number of nodes outside 1
/// to 99.
pub async fn dev_cluster(options: DevOptions) -> Result<DevCluster, ServeError> {
    if !(1..=NODES_MAX).contains(&options.nodes) {
        let what = format!("a development cluster has 1 to {NODES_MAX} nodes, got {}", options.nodes);
        return Err(ServeError::Refused(what));
    }
    let prepared = spawn_blocking({
        let options = options.clone();
        move || prepare(&options)
    })
    .await;
    let Prepared { directory, temporary, listeners, certs } =
        prepared.map_err(|panic| ServeError::Directory(panic.into()))??;
    let shared = ServeOptions {
        metrics_prefixes: options.metrics_prefixes,
        table_max_memory: options.table_max_memory,
        certs: certs.as_ref().map(|certs| certs.node.clone()),
        ..ServeOptions::default()
    };
    let is_exposed = !listeners[0].client.local_addr().map_err(no_address)?.ip().is_loopback();
    let nodes = start_all(listeners, &directory, options.timing, &shared).await?;
    Ok(DevCluster { is_exposed, ..run_all(nodes, temporary, certs) })
}

struct Prepared {
    directory: PathBuf,
    temporary: Option<TempDir>,
    listeners: Vec<Listeners>,
    certs: Option<DevCerts>,
}

/// Creates the directory and the certificates, and binds the ports. It blocks.
fn prepare(options: &DevOptions) -> Result<Prepared, ServeError> {
    let temporary = match options.data_dir {
        Some(_) => None,
        None => {
            Some(tempfile::Builder::new().prefix("holdfast-dev-").tempdir().map_err(ServeError::Directory)?)
        }
    };
    let directory = options.data_dir.as_deref().or(temporary.as_ref().map(TempDir::path));
    let directory = directory.expect("either a directory was given or a temporary one was created");
    let shape = PortLayout { nodes: options.nodes, base_port: options.base_port };
    shape.check(directory)?;
    let listeners = listeners(&options.host, options.nodes, options.base_port)?;
    shape.save(directory)?;
    let address = listeners[0].client.local_addr().map_err(no_address)?.ip();
    let certs = options.secure.then(|| DevCerts::issue(directory, address)).transpose();
    let certs = certs.map_err(|error| ServeError::Refused(error.to_string()))?;
    Ok(Prepared { directory: directory.to_owned(), temporary, listeners, certs })
}

fn listeners(host: &str, nodes: u16, base_port: u16) -> Result<Vec<Listeners>, ServeError> {
    let required = (0..nodes).map(|at| match base_port {
        0 => free_listeners(host),
        base => pair(host, base.checked_add(at).ok_or_else(no_such_port)?),
    });
    // Bind the optional ports last, so that they cannot take a port that another node requires.
    let mut all = required.collect::<Result<Vec<_>, _>>()?;
    for (listeners, at) in all.iter_mut().zip(0..) {
        let preferred = |offset: u16| base_port.checked_add(offset + at).filter(|_| base_port != 0);
        listeners.redis = preferred_or_free(host, preferred(REDIS_PORT_OFFSET))?;
        listeners.sentinel = preferred_or_free(host, preferred(SENTINEL_PORT_OFFSET))?;
    }
    Ok(all)
}

fn preferred_or_free(host: &str, port: Option<u16>) -> Result<Vec<TcpListener>, ServeError> {
    let bind_at = |port: u16| bind_optional(Some(&format!("{host}:{port}")));
    port.and_then(|port| bind_at(port).ok()).map_or_else(|| bind_at(0), Ok)
}

fn without_optional_ports(
    client: TcpListener,
    extra_client: Vec<TcpListener>,
    peer: TcpListener,
) -> Listeners {
    Listeners { client, extra_client, peer, health: Vec::new(), redis: Vec::new(), sentinel: Vec::new() }
}

/// Both listeners of the node with this client port.
fn pair(host: &str, port: u16) -> Result<Listeners, ServeError> {
    let peer_port = port.checked_add(PEER_PORT_OFFSET).ok_or_else(no_such_port)?;
    let (client, extra_client) = bind_all(&format!("{host}:{port}"))?;
    Ok(without_optional_ports(client, extra_client, loopback(peer_port)?))
}

fn loopback(port: u16) -> Result<TcpListener, ServeError> {
    bind(&format!("127.0.0.1:{port}"))
}

fn no_such_port() -> ServeError {
    ServeError::Refused("the base port is too high: all ports must be at most 65535".into())
}

/// Any free client port whose peer port is free as well.
fn free_listeners(host: &str) -> Result<Listeners, ServeError> {
    let mut last = None;
    for _ in 0..PORT_TRIES {
        let (client, extra_client) = bind_all(&format!("{host}:0"))?;
        let port = client.local_addr().map_err(no_address)?.port();
        match port.checked_add(PEER_PORT_OFFSET).ok_or_else(no_such_port).and_then(loopback) {
            Ok(peer) => return Ok(without_optional_ports(client, extra_client, peer)),
            Err(error) => last = Some(error),
        }
    }
    Err(last.expect("at least one pair of ports was tried"))
}

fn no_address(source: std::io::Error) -> ServeError {
    listen_error("127.0.0.1", source)
}

async fn start_all(
    all: Vec<Listeners>,
    directory: &Path,
    timing: Timing,
    shared: &ServeOptions,
) -> Result<Vec<Node>, ServeError> {
    let mut peers = Vec::new();
    for listeners in &all {
        peers.push(listeners.peer.local_addr().map_err(no_address)?.to_string());
    }
    let members: Vec<_> = (1..).zip(peers).collect();
    let mut starts = Vec::new();
    for (listeners, node_id) in all.into_iter().zip(1..) {
        let options = ServeOptions {
            node_id: Some(node_id),
            data_dir: Some(directory.join(format!("node-{node_id}"))),
            ..shared.clone()
        };
        let mut config = options.resolve().map_err(|error| ServeError::Refused(error.to_string()))?;
        config.initial_cluster.clone_from(&members);
        config.timing = timing;
        config.allows_flush = true;
        if let TableBudget::Derived { nodes } = &mut config.table_budget {
            *nodes = members.len() as u64;
        }
        starts.push(Node::start(config, listeners));
    }
    try_join_all(starts).await
}

fn run_all(all: Vec<Node>, temporary: Option<TempDir>, certs: Option<DevCerts>) -> DevCluster {
    let urls = all.iter().map(|node| node.client_url().to_owned()).collect();
    let scheme = if certs.is_some() { "rediss" } else { "redis" };
    let addresses = || all.iter().map(Node::redis_addresses);
    let redis = addresses().filter_map(|own| Some(format!("{scheme}://{}", own.redis?)));
    let sentinels = addresses().filter_map(|own| Some(format!("{scheme}+sentinel://{}", own.sentinel?)));
    let redis_urls = redis.chain(sentinels).collect();
    let services = all.iter().map(|node| node.service().clone()).collect();
    let (stop, stopped) = watch::channel(false);
    let mut nodes = JoinSet::new();
    for node in all {
        nodes.spawn(node.run(stopped.clone()));
    }
    DevCluster { urls, redis_urls, is_exposed: false, services, nodes, stop, temporary, certs }
}

impl DevCluster {
    /// Base URLs for clients, in the order of the node ids.
    pub fn urls(&self) -> &[String] {
        &self.urls
    }

    /// The URLs of the nodes' Redis ports, then those of their Sentinel ports.
    pub fn redis_urls(&self) -> &[String] {
        &self.redis_urls
    }

    /// Whether it listens beyond loopback.
    pub fn is_exposed(&self) -> bool {
        self.is_exposed
    }

    /// An operator's certificate directory, if the cluster is secure. The CA is in the directory above it.
    pub fn operator_certs(&self) -> Option<&Path> {
        self.certs.as_ref().map(|certs| certs.operator.as_path())
    }

    /// Resolves when every node is ready.
    ///
    /// # Errors
    /// Returns an error if a node fails.
    pub async fn ready(&self) -> Result<(), ServeError> {
        try_join_all(self.services.iter().map(ready)).await.map(|_| ())
    }

    /// Why the cluster is not ready, according to the first node. `None` if it is ready.
    pub fn obstacle(&self) -> Option<String> {
        self.services.first().and_then(|service| service.status().not_ready)
    }

    /// Stops all nodes, answers what is in flight, and removes the temporary directory.
    ///
    /// # Errors
    /// A node has failed before, or the directory cannot be removed.
    pub async fn shutdown(mut self) -> Result<(), ServeError> {
        self.stop.send_replace(true);
        let mut result = Ok(());
        while let Some(ended) = self.nodes.join_next().await {
            let ended = ended.unwrap_or_else(|error| Err(ServeError::Failed(error.to_string())));
            result = result.and(ended);
        }
        self.services.clear();
        if let Some(directory) = self.temporary.take() {
            let removed =
                spawn_blocking(|| directory.close()).await.unwrap_or_else(|panic| Err(panic.into()));
            result = result.and(removed.map_err(ServeError::Directory));
        }
        result
    }

    /// Resolves when a node stops unexpectedly.
    pub async fn failed(&mut self) -> ServeError {
        match self.nodes.join_next().await {
            Some(Ok(Err(error))) => error,
            Some(Err(error)) => ServeError::Failed(error.to_string()),
            Some(Ok(Ok(()))) | None => ServeError::Failed("a node has stopped".into()),
        }
    }
}

async fn ready(service: &Arc<Service>) -> Result<(), ServeError> {
    tokio::select! {
        () = service.ready() => Ok(()),
        reason = service.failed() => Err(ServeError::Failed(reason)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_free_port_replaces_a_redis_port_that_is_taken() {
        let port_of = |sockets: &[TcpListener]| sockets[0].local_addr().unwrap().port();
        let taken = preferred_or_free("localhost", None).unwrap();
        assert_ne!(port_of(&preferred_or_free("localhost", Some(port_of(&taken))).unwrap()), port_of(&taken));
    }
}

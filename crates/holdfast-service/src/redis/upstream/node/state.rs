//! The parts that a node's connections, switches and background work share.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;

use holdfast_core::upstream::{Phase, Server, Stage, UpstreamState};
use holdfast_redis::{Protocol, REDIS_VERSION};
use holdfast_replica::requests::{Consistency, RequestError};
use holdfast_replica::start::NodeReplica;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::clients::CheckedLogins;
use super::direct_writes::DirectWrites;
use super::left_behind::LOOKUPS_MAX;
use super::observation::Observation;
use super::probe::ProbeResults;
use super::traffic::Notes;
use crate::redis::upstream::server::{Fault, Identity, Link, UpstreamConfig};
use crate::service::Service;

/// The oldest Redis that can be an upstream.
const OLDEST_VERSION: &str = "6.0.0";
/// A lower bound on the bytes that one key uses in the key space.
const KEY_BYTES_MIN: u64 = 256;

/// A node's migration state. Every node has one, even without an upstream.
pub struct Upstream {
    pub(crate) service: Arc<Service>,
    pub(crate) config: Option<UpstreamConfig>,
    pub(crate) key_bytes_max: u64,
    pub(super) has_port: bool,
    /// The number of forwarded batches in flight. A take-over waits for them.
    pub(crate) under_way: AtomicUsize,
    /// The number of subscribers that are not mirrored to the upstream. A hand-back waits for them.
    pub(crate) unmirrored: AtomicUsize,
    /// Limits concurrent lookups of keys that may have been left at the upstream.
    pub(super) lookups: Semaphore,
    pub(super) checked_logins: CheckedLogins,
    local: Mutex<Local>,
}

/// Node-local state, which is not replicated.
#[derive(Default)]
pub(crate) struct Local {
    /// The server that the last probe has reached.
    pub(super) reached: Option<Identity>,
    /// The version of the last server that any probe has reached.
    pub(super) version: Option<String>,
    /// Why the node does not forward although it should.
    pub(crate) problem: Option<String>,
    /// Whether the cluster already had keys before it decided whether to forward.
    pub(super) has_seen_keys: bool,
    /// See [`holdfast_core::LockTable::has_inherited_forwarding`].
    pub(super) has_inherited_forwarding: bool,
    pub(super) probed: ProbeResults,
    /// The time, key name and reason of the last rejection of a key that was not taken over.
    pub(super) left_behind: Option<(Instant, String, String)>,
    /// After a take-over, the server that the keys came from.
    pub(super) source: Option<Server>,
    pub(crate) forwarded: u64,
    pub(crate) notes: Notes,
    pub(crate) observation: Option<Observation>,
    pub(super) direct_writes: DirectWrites,
    /// The current step of this node's take-over or hand-back.
    pub(crate) progress: Option<String>,
}

/// A guard that increments a counter, and decrements it on drop.
pub(crate) struct CounterGuard<'a>(&'a AtomicUsize);

impl<'a> CounterGuard<'a> {
    pub(crate) fn new(counter: &'a AtomicUsize) -> Self {
        counter.fetch_add(1, SeqCst);
        Self(counter)
    }
}

impl Drop for CounterGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, SeqCst);
    }
}

impl Upstream {
    /// Creates the state and registers the handlers for peer queries. `key_bytes_max` is `None` without a Redis port.
    pub fn start(
        service: Arc<Service>,
        config: Option<UpstreamConfig>,
        key_bytes_max: Option<u64>,
    ) -> Arc<Self> {
        let upstream = Arc::new(Self {
            service,
            config,
            key_bytes_max: key_bytes_max.unwrap_or_default(),
            has_port: key_bytes_max.is_some(),
            under_way: AtomicUsize::new(0),
            unmirrored: AtomicUsize::new(0),
            lookups: Semaphore::new(LOOKUPS_MAX),
            checked_logins: CheckedLogins::default(),
            local: Mutex::default(),
        });
        upstream.handle_member_queries();
        upstream
    }

    /// Whether the node was given an upstream.
    pub fn is_configured(&self) -> bool {
        self.config.is_some()
    }

    /// The version reported to clients: the lower of the two stores' versions, so that commands work on both.
    pub fn redis_version(&self) -> String {
        if !self.is_configured() {
            return REDIS_VERSION.into();
        }
        let numbers =
            |version: &&str| version.split('.').map(|part| part.parse().unwrap_or(0)).collect::<Vec<u32>>();
        let local = self.local();
        let of_upstream =
            std::cmp::max_by_key(OLDEST_VERSION, local.version.as_deref().unwrap_or_default(), numbers);
        std::cmp::min_by_key(REDIS_VERSION, of_upstream, numbers).into()
    }

    /// Whether the node's commands may go to the upstream, as far as it knows.
    pub fn may_forward(&self) -> bool {
        self.is_configured() && !self.serves_own_keys(&self.stage())
    }

    /// Notes that a client has used a command or a size that the Redis port does not support.
    pub fn note_unsupported(&self, what: &str) {
        if self.may_forward() {
            self.local().notes.add_unsupported(what);
        }
    }

    pub(crate) fn replica(&self) -> &NodeReplica {
        &self.service.replica
    }

    pub(crate) fn stage(&self) -> Stage {
        self.replica().upstream_stage()
    }

    pub(crate) async fn read_state(&self) -> Result<UpstreamState, RequestError> {
        self.replica()
            .read(Consistency::Linearizable, |table, _| {
                self.follow_table(table);
                table.upstream().clone()
            })
            .await
    }

    /// A linearizable read of the stage and the server.
    pub(crate) async fn read_server(&self) -> Result<(Stage, Server), RequestError> {
        let read = self.replica().read(Consistency::Linearizable, |table, _| {
            (table.upstream_stage(), table.upstream().server.clone())
        });
        read.await
    }

    pub(crate) fn serves_own_keys(&self, stage: &Stage) -> bool {
        stage.phase.is_local() && !self.is_undecided(stage)
    }

    /// Whether an upstream is configured but the cluster has yet to decide on forwarding. No Redis lock is granted until then.
    pub(crate) fn is_undecided(&self, stage: &Stage) -> bool {
        self.is_configured() && stage.phase == Phase::Unused && !self.local().has_seen_keys
    }

    /// Opens a link to this server, or says why the node cannot.
    pub(crate) async fn connect(&self, server: &Server, protocol: Protocol) -> Result<Link, String> {
        let Some(config) = &self.config else { return Err(self.lacks_flag()) };
        let link = Box::pin(self.open_link(config, protocol)).await.map_err(|fault| self.describe(&fault))?;
        if link.identity.id != server.id {
            return Err(self.reaches_another(server));
        }
        Ok(link)
    }

    pub(crate) fn describe(&self, fault: &Fault) -> String {
        format!("node {} cannot use the old Redis at {}: {fault}", self.service.node_id(), self.address())
    }

    pub(super) fn lacks_flag(&self) -> String {
        format!(
            "the cluster forwards to an old Redis, but node {} has no --redis-upstream, and serves no keys. Start it with that flag",
            self.service.node_id()
        )
    }

    pub(super) fn reaches_another(&self, server: &Server) -> String {
        format!(
            "node {} reaches a different Redis at {} than the cluster's at {}, and serves no keys. Set the \
             same --redis-upstream on all nodes. If Redis has just restarted, this resolves automatically",
            self.service.node_id(),
            self.address(),
            server.addresses.first().map_or("", String::as_str),
        )
    }

    pub(super) fn address(&self) -> &str {
        self.config.as_ref().map_or("", |config| &config.address)
    }

    /// An upper bound on the number of keys that fit in the key space.
    pub(crate) fn keys_max(&self) -> usize {
        (self.key_bytes_max / KEY_BYTES_MIN) as usize
    }

    pub(crate) fn local(&self) -> MutexGuard<'_, Local> {
        self.local.lock()
    }
}

impl fmt::Debug for Upstream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Upstream").field("config", &self.config).finish_non_exhaustive()
    }
}

//! The state that all operations share, and the node's lifecycle.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use futures_util::FutureExt;
use holdfast_api::JoinRequest;
use holdfast_core::LockTable;
use holdfast_replica::network::PeerStats;
use holdfast_replica::requests::{CheckKind, Consistency, NodeStatus, Vitals, Warning};
use holdfast_replica::start::{NodeOptions, NodeReplica, OpenError, open};
use holdfast_tls::{Certificates, NodeTls};
use tokio::sync::Semaphore;

use crate::access::{AccessControl, AuditLog, KeySource};
use crate::backups::{self, BackupPlan, BackupStats};
use crate::context::{Client, RequestContext};
use crate::error::ServiceResult;
use crate::metrics::{LockMetrics, RedisMetrics};
use crate::overview::Overview;
use crate::redis_clients::RedisClients;
use crate::stream_pacing::StreamPacing;
use crate::throttle::Throttle;

/// How many threads may read the data directory for requests. A hung disk must leave threads for metrics and probes.
const DISK_READERS_MAX: usize = 16;
const READY_INTERVAL: Duration = Duration::from_millis(10);

/// The service of one node.
#[derive(Debug)]
pub struct Service {
    pub(crate) replica: NodeReplica,
    pub(crate) access: Arc<AccessControl>,
    pub(crate) overview: Overview,
    pub(crate) lock_metrics: Arc<LockMetrics>,
    pub(crate) redis_metrics: Arc<RedisMetrics>,
    pub(crate) redis_clients: Arc<RedisClients>,
    pub(crate) backups: Arc<BackupStats>,
    /// Admits one search for the locks of a token at a time, because each hashes every lock's name.
    pub(crate) token_searches: Throttle,
    pub(crate) stream_pacing: Arc<StreamPacing>,
    pub(crate) certificates: Option<Certificates>,
    peer_stats: Arc<PeerStats>,
    disk_readers: Arc<Semaphore>,
    is_closing: AtomicBool,
}

impl Service {
    /// Opens the data directory and starts the replica.
    ///
    /// # Errors
    /// The data directory or the peer listener cannot be used.
    pub async fn open(options: NodeOptions, audit: AuditLog) -> Result<Self, OpenError> {
        let tls = options.tls.clone();
        let replica = open(options).await?;
        let redis_metrics = Arc::<RedisMetrics>::default();
        Ok(Self {
            access: Arc::new(AccessControl::new(replica.clone(), tls.as_ref().map(NodeTls::mode), audit)),
            overview: Overview::default(),
            lock_metrics: Arc::new(LockMetrics::new(replica.metric_prefixes().clone())),
            redis_clients: Arc::new(RedisClients::new(replica.node_id(), redis_metrics.clone())),
            redis_metrics,
            backups: Arc::default(),
            token_searches: Throttle::default(),
            stream_pacing: Arc::new(StreamPacing::start()),
            certificates: tls.as_ref().map(NodeTls::certificates).cloned(),
            peer_stats: replica.status().peer_stats,
            disk_readers: Arc::new(Semaphore::new(DISK_READERS_MAX)),
            is_closing: AtomicBool::new(false),
            replica,
        })
    }

    /// Follows the access policy, samples the cluster, reports refusals and takes backups. Poll it while the node serves.
    pub async fn maintain(&self, plan: Option<&BackupPlan>) -> Infallible {
        let backups = async {
            if let Some(plan) = plan {
                backups::run(&self.replica, plan, &self.backups).await;
            }
        };
        tokio::join!(
            self.access.run(),
            self.overview.sample(&self.replica, self.certificates.as_ref()),
            self.overview.refusals.report(&self.replica),
            self.redis_clients.follow_members(&self.replica),
            backups
        );
        std::future::pending().await
    }

    /// Loads the keys of the issuers that the access policy names. Poll it while the node serves.
    pub async fn follow_issuers(&self, source: impl KeySource) -> Infallible {
        self.access.follow_issuers(Arc::new(source)).await
    }

    /// Lists the issuers whose tokens this node cannot accept, with the reasons.
    pub fn issuer_problems(&self) -> Vec<String> {
        self.access.current().issuers.values().filter_map(|issuer| issuer.problem()).collect()
    }

    /// Begins a request. `label` is the protocol's name for the call in audit lines.
    pub fn context(&self, client: Client, request_id: String, label: Option<Arc<str>>) -> RequestContext {
        RequestContext::new(self.access.clone(), client, request_id, label)
    }

    /// Lists the sender of a request without TLS in the cluster's status.
    pub fn record_plain_call(&self, context: &RequestContext) {
        if let Some(address) = context.0.client.address {
            let caller =
                self.access.current().rules.identify(context.credentials()).name().map(str::to_owned);
            self.peer_stats.plain_callers.record(address.ip(), caller);
        }
    }

    /// This node's id.
    pub fn node_id(&self) -> u64 {
        self.replica.node_id()
    }

    /// This node's state, without a call to a peer.
    pub fn status(&self) -> NodeStatus {
        self.replica.status()
    }

    /// Health warnings for this node's Redis port and backups.
    pub fn warnings(&self) -> Vec<Warning> {
        // A stale read never waits.
        let bytes = self.replica.read(Consistency::Stale, |table, _| table.key_usage().bytes).now_or_never();
        let mut warnings = self.redis_metrics.warnings(bytes.and_then(Result::ok).unwrap_or(0));
        if self.backups.summary().is_failing {
            let detail =
                "its last scheduled backup has failed: check its log and the disk of its backup directory";
            warnings.push(Warning { about: CheckKind::Backups, detail: detail.into() });
        }
        warnings
    }

    /// Replaces this node's memory budget for the lock table.
    pub fn set_table_bytes_max(&self, bytes: Option<u64>) {
        self.replica.set_table_bytes_max(bytes);
    }

    /// Updates what this node reports to the members. Call it once a second.
    pub fn publish_vitals(&self, warnings: &[Warning]) {
        let (status, now, backups) = (self.status(), SystemTime::now(), self.backups.summary());
        let ms = |span: Duration| span.as_millis() as u64;
        let expiries = self.certificates.iter().flat_map(|certificates| certificates.expiries());
        let first_expiry = expiries.map(|expiry| expiry.at).min();
        self.replica.publish_vitals(Vitals {
            free_bytes: status.free_bytes,
            total_bytes: status.total_bytes,
            certificates_expire_in_ms: first_expiry.map(|at| ms(at.duration_since(now).unwrap_or_default())),
            last_backup_ms_ago: backups.newest.map(|at| ms(now.duration_since(at).unwrap_or_default())),
            backup_every_ms: backups.every.map(ms),
            warnings: warnings.iter().map(|it| (it.about.name().into(), it.detail.clone())).collect(),
        });
    }

    /// The last known client URL of each member.
    pub fn member_urls(&self) -> Vec<String> {
        self.replica.client_urls().into_values().collect()
    }

    /// Waits for one more sample of the cluster if the URL of a member is not known yet, as after a start.
    pub async fn wait_for_member_urls(&self) {
        self.overview.wait_for_members().await;
    }

    /// This node's request to join a cluster, and the cluster that its data directory belonged to at the start.
    pub fn join_request(&self, peer_addr: String) -> (JoinRequest, Option<String>) {
        let request =
            JoinRequest { id: self.node_id(), peer_addr, storage: self.replica.storage().to_string() };
        (request, self.replica.cluster_at_start())
    }

    /// Resolves to the cluster's id once it has one.
    pub async fn formed(&self) -> String {
        self.replica.formed().await.to_string()
    }

    /// Resolves when this node is ready.
    pub async fn ready(&self) {
        while self.replica.read(Consistency::Linearizable, |_, _| ()).await.is_err()
            || self.status().not_ready.is_some()
        {
            tokio::time::sleep(READY_INTERVAL).await;
        }
    }

    /// Whether the Raft loop and the state machine answer.
    pub async fn is_responsive(&self) -> bool {
        self.replica.is_responsive().await
    }

    /// Resolves to the reason when the replica has stopped by itself. The process must exit then.
    pub async fn failed(&self) -> String {
        self.replica.failed().await
    }

    /// Refuses new calls, ends waits, and hands leadership over. Calls in flight still complete.
    pub async fn drain(&self) {
        self.is_closing.store(true, Ordering::Relaxed);
        self.replica.drain().await;
    }

    /// Fails the readiness check and hands leadership over. Calls are still served.
    pub(crate) async fn announce_shutdown(&self) {
        self.is_closing.store(true, Ordering::Relaxed);
        self.replica.announce_shutdown().await;
    }

    /// Whether the node has begun to shut down.
    pub fn is_closing(&self) -> bool {
        self.is_closing.load(Ordering::Relaxed)
    }

    /// Writes the last audit lines and stops the replica.
    pub async fn shutdown(&self) {
        tokio::join!(self.access.audit.flush(), self.replica.shutdown());
    }

    /// Throttles a large read. `rows` estimates its size from this node's state.
    pub(crate) async fn wait_to_read(
        &self,
        rows: impl FnOnce(&LockTable) -> usize + Send,
    ) -> ServiceResult<()> {
        // A stale read never waits. If it fails, the read itself says why.
        let rows = self.replica.read(Consistency::Stale, |table, _| rows(table)).now_or_never();
        let rows = rows.and_then(Result::ok).unwrap_or(0);
        self.overview
            .large_reads
            .wait(rows)
            .await
            .map_err(|overload| self.replica.overloaded(overload).into())
    }

    /// Runs a blocking read of the data directory on another thread.
    pub(crate) async fn read_disk<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> ServiceResult<T> {
        let permit = self.disk_readers.clone().acquire_owned().await;
        let reader = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            read()
        });
        Ok(reader.await?)
    }
}

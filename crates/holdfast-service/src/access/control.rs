//! Keeps the rules of a node in step with the replicated access policy.

use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use data_encoding::HEXLOWER;
use holdfast_access::{Baseline, Policy, Rules, Section, TokenBucket};
use holdfast_core::AccessPolicy;
use holdfast_replica::start::NodeReplica;
use holdfast_tls::TlsMode;
use parking_lot::Mutex;
use serde_json::json;
use sha2::{Digest, Sha256};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

use super::audit::{AuditLevel, AuditLog, Priority};
use super::audit_events;
use super::issuer::{Issuer, KeySource};
use crate::metrics::Refusals;

/// The access control of one node.
#[derive(Debug)]
pub(crate) struct AccessControl {
    pub(crate) audit: AuditLog,
    pub(crate) refusals: Arc<Refusals>,
    replica: NodeReplica,
    tls: Option<TlsMode>,
    current: watch::Sender<Arc<Revision>>,
}

impl AccessControl {
    pub(crate) fn new(replica: NodeReplica, tls: Option<TlsMode>, audit: AuditLog) -> Self {
        let baseline = match tls {
            Some(TlsMode::Only) => Baseline::Proven,
            Some(TlsMode::Both) | None => Baseline::Open,
        };
        let current =
            watch::Sender::new(Arc::new(Revision::new(&replica.access(), baseline, &BTreeMap::new())));
        Self { audit, refusals: Arc::default(), replica, tls, current }
    }

    /// The current rules; none if there is nothing to check, because the node has no certificates and no policy.
    pub(crate) fn active(&self) -> Option<Arc<Revision>> {
        (self.has_certificates() || self.replica.access().revision > 0).then(|| self.current())
    }

    /// The rules of the last policy that the replica has applied. They never lag behind the replica, so a policy is in force
    /// at a node as soon as that node has confirmed it.
    pub(crate) fn current(&self) -> Arc<Revision> {
        let applied = self.replica.access();
        if self.current.borrow().number < applied.revision {
            self.install(&applied);
        }
        self.current.borrow().clone()
    }

    pub(crate) fn has_certificates(&self) -> bool {
        self.tls.is_some()
    }

    /// Notifies of each new revision, and of each key that an issuer has withdrawn.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<Revision>> {
        self.current.subscribe()
    }

    /// Installs new policies even if no request comes, and audits grants if that is configured. It never returns.
    pub(crate) async fn run(&self) {
        let follow = async {
            loop {
                self.replica.access_changed(self.current().number).await;
            }
        };
        tokio::select! {
            () = follow => {}
            () = audit_events::run(&self.replica, &self.audit), if self.audit.level == Some(AuditLevel::All) => {}
        }
    }

    /// Keeps the keys of the current policy's issuers up to date.
    pub(crate) async fn follow_issuers(&self, source: Arc<impl KeySource>) -> Infallible {
        let (mut revisions, mut tasks) = (self.subscribe(), JoinSet::new());
        let mut followed: Vec<(Arc<Issuer>, AbortHandle)> = Vec::new();
        loop {
            let revision = revisions.borrow_and_update().clone();
            let is_named =
                |issuer: &Arc<Issuer>| revision.issuers.values().any(|named| Arc::ptr_eq(named, issuer));
            followed.extract_if(.., |(issuer, _)| !is_named(issuer)).for_each(|(_, task)| task.abort());
            while tasks.try_join_next().is_some() {}
            for issuer in revision.issuers.values() {
                if !followed.iter().any(|(known, _)| Arc::ptr_eq(known, issuer)) {
                    let (own, source, current) = (issuer.clone(), source.clone(), self.current.clone());
                    let task = tasks
                        .spawn(async move { own.follow(&*source, || current.send_modify(|_| ())).await });
                    followed.push((issuer.clone(), task));
                }
            }
            revisions.changed().await.expect("`self` owns the sender");
        }
    }

    fn install(&self, applied: &AccessPolicy) {
        self.current.send_if_modified(|current| {
            let is_newer = current.number < applied.revision;
            if is_newer {
                *current = Arc::new(Revision::new(applied, current.rules.baseline, &current.issuers));
                let hash = HEXLOWER.encode(&Sha256::digest(applied.text.as_str()));
                let line = json!({"revision": current.number, "enforced": current.rules.enforces_text(), "text_sha256": hash});
                self.audit.write("access_changed", Priority::High, line);
            }
            is_newer
        });
    }
}

/// The rules and the rate limits of one revision of the access policy.
#[derive(Debug)]
pub(crate) struct Revision {
    /// 0 before the first policy.
    pub(crate) number: u64,
    pub(crate) rules: Rules,
    /// The issuers by name. Their keys carry over from one revision to the next.
    pub(crate) issuers: BTreeMap<String, Arc<Issuer>>,
    buckets: HashMap<String, Mutex<TokenBucket>>,
    since: Instant,
}

impl Revision {
    fn new(
        applied: &AccessPolicy,
        baseline: Baseline,
        former_issuers: &BTreeMap<String, Arc<Issuer>>,
    ) -> Self {
        let policy = (applied.revision > 0).then(|| {
            holdfast_access::parse(applied.text.as_str()).unwrap_or_else(|error| {
                tracing::error!(%error, "this version cannot parse the access policy, so only operators have access; apply another policy");
                Policy::empty()
            })
        });
        let bucket = |section: &Section| {
            Some((section.name.clone(), Mutex::new(TokenBucket::new(section.quotas.calls_per_s?))))
        };
        let buckets = policy.iter().flat_map(Policy::sections).filter_map(bucket).collect();
        let issuer =
            |name: &str| former_issuers.get(name).cloned().unwrap_or_else(|| Arc::new(Issuer::new(name)));
        let issuers =
            policy.iter().flat_map(Policy::issuers).map(|name| (name.into(), issuer(name))).collect();
        Self {
            number: applied.revision,
            rules: Rules { baseline, policy },
            issuers,
            buckets,
            since: Instant::now(),
        }
    }

    /// Counts a call against the rate limit of a section. The error is the time until the next call is accepted.
    pub(crate) fn count_call(&self, section: &Section) -> Result<(), Duration> {
        let Some(bucket) = self.buckets.get(&section.name) else { return Ok(()) };
        bucket.lock().take(self.since.elapsed())
    }
}

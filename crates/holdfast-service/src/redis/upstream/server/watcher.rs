//! Notices when a client creates, changes or renews a matching key at the upstream. Deletions are ignored, because
//! Redis expires and evicts keys, and operators delete them.
//!
//! With `CLIENT TRACKING`, the upstream reports the name of each key that changes or expires. Without it, the watcher
//! compares whole scans, and misses a lock that comes and goes between two of them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use holdfast_redis::Reply;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::link::{Fault, Link, command};
use super::patterns::Patterns;
use super::reading::{Digest, RemoteKey, batches, strings};

/// The tolerated drift between the upstream's clock and this node's from one check to the next.
const CLOCK_TOLERANCE: Duration = Duration::from_millis(50);

/// A write to a key at the upstream.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Write {
    pub(crate) name: Vec<u8>,
    pub(crate) evidence: Evidence,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Evidence {
    /// The key has a new or renewed value. A list has no hash, because blocked clients change it too.
    Value { db: u32, hash: Option<i64> },
    /// Only sent by version 0.4.0.
    Deleted,
    /// The key was created and removed between two checks. Holds the number of invalidations.
    Reports(u64),
}

pub(crate) struct Watcher {
    pub(crate) link: Link,
    pub(crate) patterns: Patterns,
    pub(crate) is_tracking: bool,
    keys_max: usize,
    known: BTreeMap<RemoteKey, Seen>,
    /// The keys that the last check found removed. Their invalidation messages may still be in flight.
    gone: BTreeSet<Bytes>,
    begun: Instant,
}

type Counts = BTreeMap<Bytes, u64>;

/// A key's state at the last check. Times are relative to the watcher's start.
struct Seen {
    digest: Digest,
    /// The interval during which the upstream read the key.
    at: Range<Duration>,
}

impl Seen {
    fn latest_end(&self) -> Duration {
        self.digest.ttl.map_or(Duration::MAX, |ttl| self.at.end + ttl + CLOCK_TOLERANCE)
    }

    /// Whether the key is unchanged. Only a later deadline counts as a renewal, because operators may shorten or remove TTLs.
    fn is_same_as(&self, before: &Self) -> bool {
        let is_renewed = self.digest.ttl.is_some_and(|ttl| self.at.start + ttl > before.latest_end());
        self.digest.hash == before.digest.hash && !is_renewed
    }
}

impl Watcher {
    /// Enables client tracking. The link must use RESP3.
    pub(crate) async fn start(mut link: Link, patterns: Patterns, keys_max: usize) -> Result<Self, Fault> {
        let mut tracking = vec!["CLIENT", "TRACKING", "ON", "BCAST"];
        for prefix in patterns.prefixes() {
            tracking.extend(["PREFIX", prefix]);
        }
        let is_tracking = link.try_call(command(&tracking)).await?.is_some();
        if !is_tracking {
            tracing::warn!(
                "the old Redis rejects CLIENT TRACKING, so short-lived locks that clients acquire there \
                 directly can go undetected. If it supports the command, grant the nodes' user \
                 +client|tracking"
            );
        }
        Ok(Self {
            link,
            patterns,
            is_tracking,
            keys_max,
            known: BTreeMap::new(),
            gone: BTreeSet::new(),
            begun: Instant::now(),
        })
    }

    /// Reads all keys for the first time. Returns the writes that were reported since the start.
    pub(crate) async fn first_look(&mut self) -> Result<Vec<Write>, Fault> {
        self.compare_all().await?;
        if !self.is_tracking {
            return Ok(Vec::new());
        }
        // A flush discards the invalidations, which may have included keys that the scan missed, so scan again.
        let Some(reports) = self.reports().await? else { return self.compare_all().await };
        // The earlier state of the reported keys is unknown. Keys that exist were written, and the others may have expired.
        self.known.retain(|key, _| !reports.contains_key(&key.name));
        self.gone.extend(reports.keys().cloned());
        let keys = self.keys_named(&reports).await?;
        self.compare(keys).await
    }

    /// Returns the writes since the last check.
    pub(crate) async fn new_writes(&mut self) -> Result<Vec<Write>, Fault> {
        match self.reports().await? {
            Some(reports) => self.compare_reported(reports).await,
            None => self.compare_all().await,
        }
    }

    /// All matching keys, in order. With tracking, this needs no scan through the other keys.
    pub(crate) async fn current_keys(&mut self) -> Result<Vec<RemoteKey>, Fault> {
        if !self.is_tracking {
            return Ok(Vec::from_iter(self.link.scan(&self.patterns, self.keys_max).await?));
        }
        self.new_writes().await?;
        Ok(self.known.keys().cloned().collect())
    }

    /// Counts the invalidations per key name. Returns `None` if a scan is needed: without tracking, or after a flush.
    async fn reports(&mut self) -> Result<Option<Counts>, Fault> {
        if !self.is_tracking {
            return Ok(None);
        }
        // Ping twice: Redis sends invalidations at the end of an event loop iteration, possibly after the first reply.
        self.link.call(command(&["PING"])).await?;
        self.link.call(command(&["PING"])).await?;
        let mut counts = Counts::new();
        for push in std::mem::take(&mut self.link.pushes) {
            let [_, names @ Reply::Array(_)] = push.items() else { return Ok(None) };
            for name in strings(names).iter().filter(|name| self.patterns.matches(name)) {
                *counts.entry(Bytes::copy_from_slice(name)).or_default() += 1;
            }
        }
        Ok(Some(counts))
    }

    async fn compare_all(&mut self) -> Result<Vec<Write>, Fault> {
        let mut keys = self.link.scan(&self.patterns, self.keys_max).await?;
        keys.extend(self.known.keys().cloned());
        self.compare(keys).await
    }

    async fn compare_reported(&mut self, mut reports: Counts) -> Result<Vec<Write>, Fault> {
        let gone_before = std::mem::take(&mut self.gone);
        if reports.is_empty() {
            return Ok(Vec::new());
        }
        let keys = self.keys_named(&reports).await?;
        let mut writes = self.compare(keys.clone()).await?;
        // With a database filter, an unexplained invalidation may come from a database that is not watched.
        if self.patterns.databases.is_none() {
            let existing = keys.iter().filter(|key| self.known.contains_key(key)).map(|key| &key.name);
            for name in existing.chain(&self.gone).chain(&gone_before) {
                reports.remove(name);
            }
            writes.extend(
                reports
                    .into_iter()
                    .map(|(name, count)| Write { name: name.into(), evidence: Evidence::Reports(count) }),
            );
        }
        Ok(writes)
    }

    /// Expands the reported names to keys in every watched database, because invalidations do not include the database.
    async fn keys_named(&mut self, reports: &Counts) -> Result<BTreeSet<RemoteKey>, Fault> {
        let mut databases = BTreeSet::from_iter(self.link.databases().await?);
        databases.extend(self.known_databases());
        let mut keys = BTreeSet::new();
        for db in databases.into_iter().filter(|db| self.patterns.has_database(*db)) {
            keys.extend(reports.keys().map(|name| RemoteKey { db, name: name.clone() }));
        }
        Ok(keys)
    }

    fn known_databases(&self) -> impl Iterator<Item = u32> {
        let first_from =
            |db| self.known.range(RemoteKey { db, name: Bytes::new() }..).next().map(|(key, _)| key.db);
        std::iter::successors(first_from(0), move |db| first_from(db + 1))
    }

    /// Reads these keys, and returns the writes that their state shows.
    async fn compare(&mut self, keys: BTreeSet<RemoteKey>) -> Result<Vec<Write>, Fault> {
        let mut writes = Vec::new();
        for batch in batches(&Vec::from_iter(keys)) {
            let asked = self.begun.elapsed();
            let digests = self.link.digests(batch).await?;
            let replied = self.begun.elapsed();
            for (key, digest) in batch.iter().zip(digests) {
                let before = self.known.remove(key);
                let Some(digest) = digest else {
                    self.gone.extend(before.filter(|_| self.is_tracking).map(|_| key.name.clone()));
                    continue;
                };
                let now = Seen { digest, at: asked..replied };
                if before.is_none_or(|before| !now.is_same_as(&before)) {
                    let evidence =
                        Evidence::Value { db: key.db, hash: (!digest.is_list).then_some(digest.hash) };
                    writes.push(Write { name: key.name.to_vec(), evidence });
                }
                self.known.insert(key.clone(), now);
            }
        }
        Ok(writes)
    }
}

//! Notices writes to the matching keys of the upstream.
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

/// How far the upstream's clock may be from ours after a short TTL. A long one adds a hundredth.
const CLOCK_TOLERANCE: Duration = Duration::from_millis(50);

/// Somebody has written a key of this name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Write {
    pub(crate) name: Vec<u8>,
    pub(crate) evidence: Evidence,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Evidence {
    /// The key has a new or renewed value. A list has no hash, because blocked clients change it too.
    Value { db: u32, hash: Option<i64> },
    /// The key has gone before its deadline.
    Deleted,
    /// So many changes were reported that are no expiries.
    Reports(u64),
}

pub(crate) struct Watcher {
    pub(crate) link: Link,
    pub(crate) patterns: Patterns,
    pub(crate) is_tracking: bool,
    keys_max: usize,
    known: BTreeMap<RemoteKey, Seen>,
    /// The expiries that the last look has seen. Their reports may still be on their way.
    unreported: Counts,
    begun: Instant,
}

type Counts = BTreeMap<Bytes, usize>;

/// A key at the last look. Times count from the watcher's start.
struct Seen {
    digest: Digest,
    /// The upstream has looked at some moment of this span.
    at: Range<Duration>,
}

impl Seen {
    fn earliest_end(&self) -> Duration {
        self.digest.ttl.map_or(Duration::MAX, |ttl| self.at.start + ttl)
    }

    fn latest_end(&self) -> Duration {
        self.digest.ttl.map_or(Duration::MAX, |ttl| self.at.end + ttl + CLOCK_TOLERANCE)
    }

    fn is_same_as(&self, before: &Self) -> bool {
        self.digest.hash == before.digest.hash && self.earliest_end() <= before.latest_end()
    }

    fn may_have_expired(&self, now: Duration) -> bool {
        now + CLOCK_TOLERANCE + (now - self.at.start) / 100 >= self.earliest_end()
    }
}

impl Watcher {
    /// Turns the reports on. The link must speak RESP3.
    pub(crate) async fn start(mut link: Link, patterns: Patterns, keys_max: usize) -> Result<Self, Fault> {
        let mut tracking = vec!["CLIENT", "TRACKING", "ON", "BCAST"];
        for prefix in patterns.prefixes() {
            tracking.extend(["PREFIX", prefix]);
        }
        let is_tracking = link.try_call(command(&tracking)).await?.is_some();
        if !is_tracking {
            tracing::warn!(
                "the old Redis refuses CLIENT TRACKING, so short locks of a forgotten instance can go unnoticed. If it has the \
                 command, give the nodes' user +client|tracking"
            );
        }
        Ok(Self {
            link,
            patterns,
            is_tracking,
            keys_max,
            known: BTreeMap::new(),
            unreported: Counts::new(),
            begun: Instant::now(),
        })
    }

    /// Reads all keys for the first time. Returns the writes that were reported since the start.
    pub(crate) async fn first_look(&mut self) -> Result<Vec<Write>, Fault> {
        let keys = self.link.scan(&self.patterns, self.keys_max).await?;
        self.compare(keys).await?;
        let Some(mut reports) = self.reports().await? else { return Ok(Vec::new()) };
        let existing: BTreeSet<_> = self.known.keys().map(|key| &key.name).collect();
        for (_, count) in reports.iter_mut().filter(|(name, _)| !existing.contains(name)) {
            *count -= 1; // It may have expired before the scan.
        }
        // Their values were not known before the scan, so they count as new.
        let now = self.begun.elapsed();
        self.known.retain(|key, seen| !reports.contains_key(&key.name) || seen.may_have_expired(now));
        self.look_at_reported(reports).await
    }

    /// The writes since the last look.
    pub(crate) async fn look(&mut self) -> Result<Vec<Write>, Fault> {
        if let Some(reports) = self.reports().await? {
            return self.look_at_reported(reports).await;
        }
        let mut keys = self.link.scan(&self.patterns, self.keys_max).await?;
        keys.extend(self.known.keys().cloned());
        Ok(self.compare(keys).await?.0)
    }

    /// All matching keys, in order. With tracking, this needs no scan through the other keys.
    pub(crate) async fn current_keys(&mut self) -> Result<Vec<RemoteKey>, Fault> {
        if !self.is_tracking {
            return Ok(Vec::from_iter(self.link.scan(&self.patterns, self.keys_max).await?));
        }
        self.look().await?;
        Ok(self.known.keys().cloned().collect())
    }

    /// How often each name was reported. None if only a scan can tell: without tracking, and after a flush.
    async fn reports(&mut self) -> Result<Option<Counts>, Fault> {
        if !self.is_tracking {
            return Ok(None);
        }
        // Redis sends reports at the end of a round of its event loop, so they can follow the first reply.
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

    async fn look_at_reported(&mut self, reports: Counts) -> Result<Vec<Write>, Fault> {
        let expired_before = std::mem::take(&mut self.unreported);
        if reports.is_empty() {
            return Ok(Vec::new());
        }
        // A report does not name the database.
        let mut databases = BTreeSet::from_iter(self.link.databases().await?);
        databases.extend(self.known_databases());
        databases.retain(|db| self.patterns.has_database(*db));
        let mut keys = BTreeSet::new();
        for db in databases {
            keys.extend(reports.keys().map(|name| RemoteKey { db, name: name.clone() }));
        }
        let (mut writes, expired) = self.compare(keys).await?;
        for (name, reported) in reports {
            let expiries = expired.get(&name).unwrap_or(&0) + expired_before.get(&name).unwrap_or(&0);
            if reported > expiries {
                writes.push(Write {
                    name: name.to_vec(),
                    evidence: Evidence::Reports((reported - expiries) as u64),
                });
            }
            if expired.contains_key(&name) {
                self.unreported.insert(name.clone(), expired[&name]);
            }
        }
        Ok(writes)
    }

    fn known_databases(&self) -> impl Iterator<Item = u32> {
        let first_from =
            |db| self.known.range(RemoteKey { db, name: Bytes::new() }..).next().map(|(key, _)| key.db);
        std::iter::successors(first_from(0), move |db| first_from(db + 1))
    }

    /// Reads these keys. Returns the writes that their state shows, and how many keys of each name have expired.
    async fn compare(&mut self, keys: BTreeSet<RemoteKey>) -> Result<(Vec<Write>, Counts), Fault> {
        let mut writes = Vec::new();
        let mut expired = Counts::new();
        for batch in batches(&Vec::from_iter(keys)) {
            let asked = self.begun.elapsed();
            let digests = self.link.digests(batch).await?;
            let answered = self.begun.elapsed();
            for (key, digest) in batch.iter().zip(digests) {
                let now = digest.map(|digest| Seen { digest, at: asked..answered });
                let before = self.known.remove(key);
                let is_same =
                    before.as_ref().zip(now.as_ref()).is_some_and(|(before, now)| now.is_same_as(before));
                let has_expired =
                    !is_same && before.as_ref().is_some_and(|before| before.may_have_expired(answered));
                if has_expired {
                    *expired.entry(key.name.clone()).or_default() += 1;
                }
                let evidence = match digest {
                    Some(digest) if !is_same => {
                        Some(Evidence::Value { db: key.db, hash: (!digest.is_list).then_some(digest.hash) })
                    }
                    None if before.is_some() && !has_expired => Some(Evidence::Deleted),
                    Some(_) | None => None,
                };
                writes.extend(evidence.map(|evidence| Write { name: key.name.to_vec(), evidence }));
                self.known.extend(now.map(|now| (key.clone(), now)));
            }
        }
        Ok((writes, expired))
    }
}

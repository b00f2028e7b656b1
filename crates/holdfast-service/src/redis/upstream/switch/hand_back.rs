//! The hand-back: pause, replace the upstream's outdated keys by the cluster's, and forward again.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_api::latest::{HandBackRequest, RedisStore, RedisSwitched};
use holdfast_core::keys::{Blob, Draft, Found, Key, TimeLeft, Value};
use holdfast_core::upstream::{Phase, Server, TRAFFIC_NAMES_MAX, Transition, UpstreamState};
use holdfast_redis::parse_integer;
use holdfast_replica::requests::Consistency;
use tokio::time::{Instant, sleep};

use super::checks::held_over_http;
use super::pause::{Pause, Progress, already, detached, refusal, refuse_any, step};
use crate::error::ServiceResult;
use crate::redis::upstream::node::{Reports, Upstream};
use crate::redis::upstream::server::{Content, Fault, Patterns, RemoteKey, Writer, name_some};

/// The members probe the upstream once a second, so their reports lag behind its restart.
const AGREEMENT_PATIENCE: Duration = Duration::from_millis(1_500);
const AGREEMENT_INTERVAL: Duration = Duration::from_millis(100);

struct HandBack {
    upstream: Arc<Upstream>,
    progress: Progress,
    writer: Writer,
    server: Server,
    patterns: Patterns,
    reports: Reports,
    /// The upstream's keys that the cluster's replace.
    outdated: BTreeSet<RemoteKey>,
    /// The keys that a forgotten instance has written.
    strays: BTreeSet<(u32, Blob)>,
}

impl Upstream {
    pub(super) async fn check_and_hand_back(
        self: &Arc<Self>,
        request: HandBackRequest,
    ) -> ServiceResult<RedisSwitched> {
        let progress = Progress(self.clone());
        progress.show("checking the old Redis");
        let state = self.settled_state().await?;
        if state.phase == Phase::Forwarding && !request.new_redis {
            return Ok(already(RedisStore::Upstream));
        }
        let (server, reports) = self.server_of_all().await?;
        if !request.new_redis {
            refuse_any(is_another(&state, &server))?;
        }
        if state.phase == Phase::Forwarding {
            step(self, state.revision, Transition::Forward(server)).await?;
            return Ok(RedisSwitched { was_done: false, ..already(RedisStore::Upstream) });
        }
        let failed = |fault| self.failed(&fault);
        let patterns = Patterns(state.patterns);
        let mut writer =
            Writer::begin(self.link_for_switch(&server, &reports).await?).await.map_err(failed)?;
        let mut outdated = writer.link.scan(&patterns, 2 * self.keys_max()).await.map_err(failed)?;
        outdated.extend(writer.claimed().await.map_err(failed)?);
        let strays = reports.complete(self.read_state().await?.traffic).strays;
        let mut hand_back = HandBack {
            upstream: self.clone(),
            progress,
            writer,
            server,
            patterns,
            reports,
            outdated,
            strays,
        };
        hand_back.checked_keys().await?;
        detached(RedisStore::Upstream, hand_back.switch(state.revision)).await
    }

    /// The server that every answering member reaches. Any other member would serve nothing afterwards.
    async fn server_of_all(&self) -> ServiceResult<(Server, Reports)> {
        if let Some(config) = &self.config {
            refuse_any(self.probe(config).await.err())?;
        }
        let begun = Instant::now();
        loop {
            let reports = self.reports(&BTreeSet::new()).await;
            let server = reports.agreed_server(|_| true).unwrap_or_default();
            let others = reports
                .by_node
                .iter()
                .filter(|(_, report)| report.reached.as_ref().is_none_or(|other| other.id != server.id));
            let others = Vec::from_iter(others.map(|(node, _)| format!("node {node}"))).join(", ");
            if reports.by_node.values().all(|report| report.address.is_none()) {
                return Err(refusal(["no node has an old Redis. Start all with --redis-upstream".into()]));
            }
            if others.is_empty() {
                return Ok((server, reports));
            }
            if begun.elapsed() > AGREEMENT_PATIENCE {
                return Err(refusal([format!(
                    "not all nodes reach the same old Redis. Check --redis-upstream at {others}"
                )]));
            }
            sleep(AGREEMENT_INTERVAL).await;
        }
    }
}

/// The obstacle if the nodes were given another Redis since the take-over: its matching keys would be deleted.
fn is_another(state: &UpstreamState, server: &Server) -> Option<String> {
    let is_same = state.server.id == server.id || server.addresses.is_subset(&state.server.addresses);
    (state.phase == Phase::TakenOver && !is_same).then(|| {
        format!(
            "the keys came from {:?}, and the nodes now reach a different Redis. --new-redis replaces its matching keys anyway",
            Vec::from_iter(&state.server.addresses)
        )
    })
}

impl HandBack {
    /// The cluster's keys, unless something stands in the way of copying them.
    async fn checked_keys(&mut self) -> ServiceResult<Draft> {
        let draft =
            self.upstream.replica().read(Consistency::Linearizable, |table, now| table.draft(now, 0)).await?;
        refuse_any(held_over_http(&draft, &self.patterns, |name| {
            Key::new(0, name).is_ok_and(|key| matches!(draft.find(&key), Found::Value(_)))
        }))?;
        let mut unmatched: Vec<_> = draft.stored().map(|(key, ..)| remote(key)).collect();
        unmatched.retain(|key| !self.patterns.matches(&key.name) && !self.outdated.contains(key));
        let in_both = self.writer.existing(&unmatched).await.map_err(|fault| self.upstream.failed(&fault))?;
        refuse_any(name_some(in_both).map(|names| {
            format!("both stores have keys that were not taken over: {names}. Delete them in one of the two")
        }))?;
        Ok(draft)
    }

    async fn switch(mut self, revision: u64) -> ServiceResult<(u64, Duration)> {
        let upstream = self.upstream.clone();
        self.progress.show("pausing commands, and copying the keys");
        let begun = Instant::now();
        let pause = Pause::begin(&upstream, revision, Transition::HandBack(self.server.clone())).await?;
        let keys = pause.keep_during(self.copy(&pause)).await?;
        let paused = begun.elapsed();
        if let Err(fault) = self.writer.finish().await {
            tracing::warn!(%fault, "the keys holdfast:move:token and holdfast:move:claims are left at the old Redis: delete them");
        }
        Ok((keys, paused))
    }

    async fn copy(&mut self, pause: &Pause<'_>) -> ServiceResult<u64> {
        let draft = self.checked_keys().await?;
        let keys = self.write(&draft).await.map_err(|fault| self.upstream.failed(&fault))?;
        pause.wait_for_members(&mut self.reports.silent).await;
        pause.step(Transition::Forward(self.server.clone())).await?;
        Ok(keys)
    }

    async fn write(&mut self, draft: &Draft) -> Result<u64, Fault> {
        let kept = self.newer_at_upstream(draft).await?;
        let stored: Vec<_> =
            draft.stored().map(|(key, value, ttl_ms)| (remote(key), value, ttl_ms)).collect();
        for (key, value, ttl_ms) in &stored {
            self.outdated.remove(key);
            // The next take-over must not leave it behind.
            self.upstream.local().notes.add_name(&key.name);
            if !self.patterns.matches(&key.name) {
                self.writer.claim(key).await?;
            }
            if !kept.contains(key) {
                self.writer.replace(key, value, *ttl_ms).await?;
            }
        }
        for key in self.outdated.difference(&kept) {
            self.writer.delete(key).await?;
        }
        self.writer.flush().await?;
        Ok(stored.len() as u64)
    }

    /// The keys that a forgotten instance keeps.
    async fn newer_at_upstream(&mut self, draft: &Draft) -> Result<BTreeSet<RemoteKey>, Fault> {
        let is_stray = |key: &RemoteKey| self.strays.contains(&(key.db, Blob::new(&key.name)));
        // With too many strays to remember, any lock may be one. Those with a TTL end by themselves.
        let has_overflowed = self.strays.len() >= TRAFFIC_NAMES_MAX;
        let suspects: Vec<_> =
            self.outdated.iter().filter(|key| has_overflowed || is_stray(key)).cloned().collect();
        let mut rest = &suspects[..];
        let mut newer = BTreeSet::new();
        while !rest.is_empty() {
            for (key, content) in self.writer.link.read_next(&mut rest).await? {
                if (is_stray(&key) || content.ttl_ms.is_some()) && is_newer(&content, draft, &key) {
                    newer.insert(key);
                }
            }
        }
        Ok(newer)
    }
}

/// Whether the upstream has a lock that is free in the cluster, the same hold for longer, or a higher counter.
fn is_newer(theirs: &Content, draft: &Draft, key: &RemoteKey) -> bool {
    let Some(key) = u8::try_from(key.db).ok().and_then(|db| Key::new(db, &key.name).ok()) else {
        return true;
    };
    let lasts_longer =
        matches!(draft.clone().time_left(&key), TimeLeft::Ms(own) if theirs.ttl_ms.is_none_or(|ms| ms > own));
    let compare = |own: &[u8], other: &[u8]| {
        if own == other {
            Some(Ordering::Equal)
        } else {
            Some(parse_integer(other)?.cmp(&parse_integer(own)?))
        }
    };
    let orders: Vec<_> = match (draft.find(&key), &theirs.kind[..]) {
        (Found::Absent, _) => return true,
        (Found::Value(Value::String(own)), b"string") => {
            vec![theirs.items.first().and_then(|other| compare(&own, other))]
        }
        (Found::Value(Value::Hash(own)), b"hash") if theirs.items.len() == 2 * own.len() => {
            theirs.items.chunks_exact(2).map(|pair| compare(own.get(&pair[0][..])?, &pair[1])).collect()
        }
        _ => return false,
    };
    orders.iter().all(|order| order.is_some_and(Ordering::is_ge))
        && (lasts_longer || orders.contains(&Some(Ordering::Greater)))
}

fn remote(key: &Key) -> RemoteKey {
    RemoteKey { db: key.db().into(), name: Bytes::copy_from_slice(key.name()) }
}

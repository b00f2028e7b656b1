//! After the take-over, the leader watches for clients that still write directly to the upstream.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use holdfast_core::command::NoteTraffic;
use holdfast_core::keys::{Blob, Key};
use holdfast_core::upstream::{Phase, Stage, TRAFFIC_NAMES_MAX, Traffic};
use holdfast_redis::Protocol;
use tokio::time::{Instant, sleep};

use super::state::Upstream;
use crate::redis::upstream::server::{Evidence, Fault, Patterns, UpstreamConfig, Watcher, Write, name_some};

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The pause after a scan, as a multiple of the scan's duration. This limits the load on the upstream.
const PAUSE_PER_SCAN: u32 = 10;
const DIRECT_WRITES_PER_COMMIT: usize = 256;

/// The direct writes to the upstream that this node detected as leader.
#[derive(Default)]
pub(super) struct DirectWrites {
    pub(super) count: u64,
    /// The time of the latest writes, and their keys formatted for a message.
    pub(super) latest: Option<(Instant, String)>,
    /// Why the watch has failed.
    pub(super) fault: Option<String>,
}

impl Upstream {
    pub(super) async fn watch_for_direct_writes(&self, config: &UpstreamConfig) -> Infallible {
        // Start watching during the take-over's pause, so that no later write is missed.
        let is_due = |stage: &Stage| matches!(stage.phase, Phase::TakingOver | Phase::TakenOver);
        let mut migration_epoch = 0;
        loop {
            let stage = self.replica().wait_for_stage(is_due).await;
            let taken_over_in = stage.migration_epoch + u64::from(stage.phase == Phase::TakingOver);
            if std::mem::replace(&mut migration_epoch, taken_over_in) != taken_over_in {
                let direct_writes = &mut self.local().direct_writes;
                *direct_writes = DirectWrites { count: direct_writes.count, ..DirectWrites::default() };
            }
            let watch = async {
                let fault = self.watch_while_leading(config).await.err();
                self.local().direct_writes.fault = fault.map(|fault| self.describe(&fault));
                sleep(CHECK_INTERVAL).await;
            };
            tokio::select! {
                biased;
                _ = self.replica().wait_for_stage(|stage| !is_due(stage)) => {}
                () = watch => {}
            }
        }
    }

    async fn watch_while_leading(&self, config: &UpstreamConfig) -> Result<(), Fault> {
        if !self.leads() {
            return Ok(());
        }
        let Ok(mut state) = self.read_state().await else { return Ok(()) };
        if state.phase == Phase::TakingOver {
            state.traffic.direct_writes.clear(); // These direct writes belong to an earlier take-over.
        }
        let link = self.open_link(config, Protocol::Resp3).await?;
        let mut watcher = Watcher::start(link, Patterns::of(&state), self.keys_max()).await?;
        let watched = self.replica().wait_for_stage(|stage| stage.phase == Phase::TakenOver).await;
        let mut writes = watcher.first_look().await?;
        self.local().direct_writes.fault = None;
        let mut pause = CHECK_INTERVAL;
        // A deposed leader would mistake a hand-back's writes for direct writes.
        while self.leads() && (writes.is_empty() || self.replica().read_stage().await == Ok(watched)) {
            self.note_direct_writes(&writes);
            if state.extras.record.is_none() {
                self.commit_direct_writes(&writes, &mut state.traffic.direct_writes).await;
            }
            sleep(pause).await;
            let begun = Instant::now();
            writes = watcher.new_writes().await?;
            if !watcher.is_tracking {
                pause = CHECK_INTERVAL.max(PAUSE_PER_SCAN * begun.elapsed());
            }
        }
        Ok(())
    }

    fn note_direct_writes(&self, writes: &[Write]) {
        let names: BTreeSet<_> = writes.iter().map(|write| &write.name).collect();
        let Some(named) = name_some(&names) else { return };
        let mut local = self.local();
        local.direct_writes.count += names.len() as u64;
        local.direct_writes.latest = Some((Instant::now(), named));
    }

    /// Commits the keys of direct writes. Without a take-over record, a hand-back has no other way to tell which
    /// keys clients changed at the upstream.
    async fn commit_direct_writes(&self, writes: &[Write], known: &mut BTreeSet<(u32, Blob)>) {
        let keys = writes.iter().filter_map(|write| match write.evidence {
            Evidence::Value { db, .. } => Some((db, Blob::new(&write.name))),
            Evidence::Deleted | Evidence::Reports(_) => None,
        });
        let new = keys.filter(|key| key.1.len() <= Key::LEN_MAX && !known.contains(key));
        let new = Vec::from_iter(new.take(TRAFFIC_NAMES_MAX.saturating_sub(known.len())));
        for direct_writes in new.chunks(DIRECT_WRITES_PER_COMMIT) {
            let traffic =
                Traffic { direct_writes: direct_writes.iter().cloned().collect(), ..Traffic::default() };
            if self.replica().propose(NoteTraffic { traffic }).await.is_ok() {
                known.extend(direct_writes.iter().cloned());
            }
        }
    }

    fn leads(&self) -> bool {
        self.service.status().leader_id == Some(self.service.node_id())
    }
}

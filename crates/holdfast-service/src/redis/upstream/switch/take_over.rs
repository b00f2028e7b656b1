//! The take-over, which makes the cluster the active store.
//!
//! It first checks the forwarded traffic, rehearses the import on a draft, and watches for clients that bypass the
//! nodes. It then pauses commands, waits for those in flight, and imports the keys through the Raft log. The last
//! transition activates the copy. A failure before that point aborts the pause, and forwarding resumes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use holdfast_api::{RedisStore, RedisSwitched, TakeOverRequest};
use holdfast_core::keys::{Draft, Key, Refusal};
use holdfast_core::upstream::{Phase, Transition, UpstreamState};
use holdfast_core::{ClusterVersion, format_bytes, format_duration};
use holdfast_replica::requests::Consistency;
use tokio::time::Instant;

use super::advice::notes;
use super::checks::{held_over_http, other_databases, unmatched, unsupported, written_directly};
use super::import::{Import, Part, cannot_migrate};
use super::pause::{Pause, Progress, already, detached, interrupted, refusal, refuse_any, switched};
use crate::error::ServiceResult;
use crate::redis::upstream::node::Upstream;
use crate::redis::upstream::server::{Patterns, RemoteKey, Watcher};

const OBSERVE_DEFAULT: Duration = Duration::from_secs(2);
/// For estimating the pause: the cost of applying keys relative to rehearsing them, and the fixed cost of a commit.
const APPLY_PER_REHEARSAL: u32 = 8;
const COMMIT_TIME: Duration = Duration::from_millis(10);

struct TakeOver {
    upstream: Arc<Upstream>,
    progress: Progress,
    watcher: Watcher,
    /// Unresponsive members, which the take-over does not wait for.
    silent: BTreeSet<u64>,
    migration_epoch: u64,
    /// Whether the cluster version supports recording the copied keys for a later hand-back.
    has_record: bool,
}

impl Upstream {
    pub(super) async fn check_and_take_over(
        self: &Arc<Self>,
        request: TakeOverRequest,
    ) -> ServiceResult<RedisSwitched> {
        let progress = Progress(self.clone());
        progress.show("looking for the matching keys");
        let patterns = Patterns { databases: request.databases()?, globs: request.patterns };
        let state = self.settled_state().await?;
        let reports = self.reports(&BTreeSet::new()).await;
        if state.phase == Phase::TakenOver {
            return repeated(&state, &patterns);
        }
        if state.phase != Phase::Forwarding {
            refuse_any(BTreeSet::from_iter(
                reports.by_node.into_values().flat_map(|report| report.warnings),
            ))?;
            return Err(refusal([
                "the cluster is not forwarding to Redis. Start its nodes with --redis-upstream first".into(),
            ]));
        }
        let has_record = self.replica().cluster_version() >= ClusterVersion::MIGRATION_RECORDS;
        if !has_record && patterns.databases.is_some() {
            return Err(refusal(["--db needs cluster version 5. Upgrade all members".into()]));
        }
        let link = self.link_for_switch(&state.server, &reports).await?;
        let mut watcher =
            Watcher::start(link, patterns, self.keys_max()).await.map_err(|fault| self.failed(&fault))?;
        watcher.first_look().await.map_err(|fault| self.failed(&fault))?;
        let mut take_over = TakeOver {
            upstream: self.clone(),
            progress,
            watcher,
            silent: reports.silent.clone(),
            migration_epoch: state.migration_epoch,
            has_record,
        };
        take_over.check_traffic().await?;
        let mut result = take_over.rehearse().await?;
        take_over.observe(request.observe_ms.map_or(OBSERVE_DEFAULT, Duration::from_millis)).await?;
        if request.dry_run {
            take_over.check_traffic().await?;
        } else {
            result = detached(take_over.switch()).await?;
        }
        result.notes = notes(&state, self.replica().cluster_version());
        result.notes.extend(self.sentinel_note(&reports));
        Ok(result)
    }
}

fn repeated(state: &UpstreamState, wanted: &Patterns) -> ServiceResult<RedisSwitched> {
    let Patterns { globs, databases } = Patterns::of(state);
    let has_databases = databases
        .as_ref()
        .is_none_or(|taken| wanted.databases.as_ref().is_some_and(|wanted| wanted.is_subset(taken)));
    if has_databases && wanted.globs.iter().all(|glob| globs.contains(glob)) {
        return Ok(already(RedisStore::Cluster));
    }
    let place =
        databases.map(|taken| format!(" in the databases {:?}", Vec::from_iter(taken))).unwrap_or_default();
    Err(refusal([format!(
        "the cluster has already taken over {globs:?}{place}. To migrate other keys, run `holdfast redis \
         hand-back` first"
    )]))
}

impl TakeOver {
    async fn check_traffic(&self) -> ServiceResult<()> {
        // Read the reports before the state, so that traffic committed in between appears in at least one of them.
        let reports = self.upstream.reports(&self.silent).await;
        let state = self.upstream.read_state().await?;
        let patterns = &self.watcher.patterns;
        let databases = other_databases(&state.extras.reach.databases, patterns);
        let traffic = reports.complete(state.traffic);
        refuse_any(unsupported(&traffic).into_iter().chain(unmatched(&traffic, patterns)).chain(databases))
    }

    /// Copies the keys to a draft. Returns the result of a dry run.
    async fn rehearse(&mut self) -> ServiceResult<RedisSwitched> {
        let Self { upstream, watcher, progress, .. } = self;
        let begun = Instant::now();
        let bytes_max = upstream.key_bytes_max;
        let mut draft = upstream
            .replica()
            .read(Consistency::Linearizable, |table, now| table.draft(now, bytes_max))
            .await?;
        let round_trip = begun.elapsed();
        let keys = watcher.current_keys().await.map_err(|fault| upstream.failed(&fault))?;
        progress.show(format!("checking {} {}", keys.len(), if keys.len() == 1 { "key" } else { "keys" }));
        let is_key =
            |name: &[u8]| keys.binary_search_by(|key| (key.db, &key.name[..]).cmp(&(0, name))).is_ok();
        refuse_any(held_over_http(&draft, &watcher.patterns, is_key))?;
        let mut rest = &keys[..];
        let mut commits = 3;
        let mut rehearsing = Duration::ZERO;
        let mut import = Import::default();
        while !rest.is_empty() {
            self.read_next(&mut rest, &mut import).await?;
            let read = Instant::now();
            refuse_any(misfit(&mut draft, &import))?;
            rehearsing += read.elapsed();
            commits += std::mem::take(&mut import.parts).len() as u32;
        }
        self.check_memory(draft.memory_of_import())?;
        let pause =
            begun.elapsed() + APPLY_PER_REHEARSAL * rehearsing + commits * (COMMIT_TIME + 2 * round_trip);
        Ok(switched(RedisStore::Upstream, import.keys, import.groups, pause))
    }

    /// Fails if keys that need this much memory would fill the lock table.
    fn check_memory(&self, needed: u64) -> ServiceResult<()> {
        let status = self.upstream.replica().status();
        let free = status.table_bytes_max.map(|max| max.saturating_sub(status.table_memory.total()));
        refuse_any(free.filter(|free| needed >= *free).map(|free| {
            format!(
                "the keys need {}, but only {} of the lock table's memory budget is free. Use narrower patterns, or raise \
                 the nodes' memory limit or --table-max-memory",
                format_bytes(needed),
                format_bytes(free)
            )
        }))
    }

    /// Fails if clients write matching keys directly to the upstream.
    async fn observe(&mut self, span: Duration) -> ServiceResult<()> {
        if span.is_zero() {
            return Ok(());
        }
        let Self { upstream, watcher, progress, silent, .. } = self;
        progress.show(format!(
            "watching for {} to detect clients that still use the old address",
            format_duration(span)
        ));
        let mut has_repeated = false;
        loop {
            let silent_before = std::mem::take(silent);
            let writes = upstream
                .foreign_writes(watcher, span, silent)
                .await
                .map_err(|fault| upstream.failed(&fault))?;
            // A member that has failed meanwhile cannot say what it has forwarded.
            if writes.is_empty() || silent.is_subset(&silent_before) || has_repeated {
                return refuse_any(written_directly(writes));
            }
            has_repeated = true;
        }
    }

    async fn switch(mut self) -> ServiceResult<RedisSwitched> {
        let upstream = self.upstream.clone();
        let stage = upstream.replica().read_stage().await?;
        if stage.migration_epoch != self.migration_epoch {
            return Err(interrupted());
        }
        self.progress.show("pausing commands");
        let begun = Instant::now();
        let Patterns { globs: patterns, databases } = self.watcher.patterns.clone();
        let drain = if self.has_record {
            Transition::DrainWithRecord { patterns, databases }
        } else {
            Transition::Drain(patterns)
        };
        let pause = Pause::begin(&upstream, stage.revision, drain).await?;
        let import = pause.keep_during(self.copy(&pause)).await?;
        Ok(switched(RedisStore::Cluster, import.keys, import.groups, begun.elapsed()))
    }

    async fn copy(&mut self, pause: &Pause<'_>) -> ServiceResult<Import> {
        pause.wait_for_members(&mut self.silent).await;
        pause.step(Transition::Seal).await?;
        self.check_traffic().await?;
        let keys = self.watcher.current_keys().await.map_err(|fault| self.upstream.failed(&fault))?;
        let mut rest = &keys[..];
        let mut import = Import::default();
        while !rest.is_empty() {
            self.read_next(&mut rest, &mut import).await?;
        }
        let parts = import.parts.len();
        let noun = if import.keys == 1 { "key" } else { "keys" };
        for (number, Part { steps, originals }) in (1..).zip(std::mem::take(&mut import.parts)) {
            self.progress.show(format!("copying {} {noun}, part {number} of {parts}", import.keys));
            let bytes_max = self.upstream.key_bytes_max;
            let transition = if self.has_record {
                Transition::ImportWithRecord { steps, bytes_max, originals }
            } else {
                Transition::Import { steps, bytes_max }
            };
            pause.step(transition).await?;
        }
        // Without tracking, this final check would take as long as the copy.
        if self.watcher.is_tracking {
            refuse_any(written_directly(
                self.watcher.new_writes().await.map_err(|fault| self.upstream.failed(&fault))?,
            ))?;
        }
        pause.step(Transition::TakeOver).await?;
        Ok(import)
    }

    async fn read_next(&mut self, rest: &mut &[RemoteKey], import: &mut Import) -> ServiceResult<()> {
        for (key, content) in
            self.watcher.link.read_next(rest).await.map_err(|fault| self.upstream.failed(&fault))?
        {
            refuse_any(import.add(&key, &content).err())?;
        }
        Ok(())
    }
}

/// Returns the reason if the state machine would reject one of the writes.
fn misfit(draft: &mut Draft, import: &Import) -> Option<String> {
    import.parts.iter().flat_map(|part| &part.steps).find_map(|step| match draft.rehearse(step).err()? {
        Refusal::SpaceFull(bytes) => Some(format!(
            "the keys do not fit into {bytes} bytes. Use narrower patterns, or raise --redis-max-memory"
        )),
        other => {
            Some(cannot_migrate(step.effect.key().map(Key::name).unwrap_or_default(), &other.to_string()))
        }
    })
}

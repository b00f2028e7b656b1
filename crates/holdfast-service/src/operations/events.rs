//! The event stream, and the history of a lock.

#[cfg(test)]
mod tests;

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};
use holdfast_api::{ClusterEvent, EventReset, LockEvent, PastHold, PastHolds, SLOTS_LISTED_MAX};
use holdfast_core::{ClusterTime, Event, EventKind, Fence, LockName, LockTable, Run, WallClock};
use holdfast_replica::requests::{Consistency, RecentEvents, WatchUpdate};
use holdfast_replica::start::NodeEventStream;
use tokio::time::{Instant, Interval, MissedTickBehavior};

use super::responses;
use crate::context::RequestContext;
use crate::error::ServiceResult;
use crate::operation::{Operation, Scope};
use crate::overview::{Sample, Selection};
use crate::service::Service;
use crate::stream_pacing::StreamPacing;
use crate::timestamp::rfc_3339;

/// How often a stream checks that this node follows the cluster, and sends its position.
const HEARTBEAT: Duration = Duration::from_secs(15);

/// Optional content of an event stream.
#[derive(Clone, Copy, Debug, Default)]
pub struct Include {
    /// The age of each event of a lock.
    pub age: bool,
    /// [`Update::Cluster`].
    pub cluster: bool,
}

/// One item of an event stream.
#[derive(Debug)]
pub enum Update {
    /// The stream is complete up to this event.
    Position(u64),
    /// The next events of locks.
    Events(Vec<LockEvent>),
    /// Events were lost.
    Reset(EventReset),
    /// New cluster events and the current cluster status, sent once a second.
    Cluster(Vec<ClusterEvent>, Box<Sample>),
}

impl Service {
    /// Streams the events after `since`, or from now on. Also returns the event after which the stream begins.
    ///
    /// The stream ends when this node no longer follows the cluster, or the caller loses its permission.
    pub async fn watch(
        self: &Arc<Self>,
        context: &RequestContext,
        selection: &Selection,
        since: Option<u64>,
        include: Include,
    ) -> ServiceResult<(u64, BoxStream<'static, Update>)> {
        self.run(context, Operation::Watch, Scope::Selection(selection), || async move {
            let events = self.replica.watch(selection.start(), since).await?;
            let events = if matches!(selection, Selection::Name(_)) { events.exact() } else { events };
            let seq = events.seq();
            let begun = match include.age {
                true => Some(self.replica.read(Consistency::Linearizable, StreamStart::of).await?),
                false => None,
            };
            let mut heartbeat = tokio::time::interval_at(Instant::now() + HEARTBEAT, HEARTBEAT);
            heartbeat.set_missed_tick_behavior(MissedTickBehavior::Delay);
            let updates = Watcher { events, heartbeat, begun, pacing: self.stream_pacing.clone() }.updates();
            let updates = match include.cluster {
                true => self.with_cluster(updates).boxed(),
                false => updates.boxed(),
            };
            // The first item makes proxies pass the response on, and gives the client a position to resume from.
            let updates = stream::iter([Update::Position(since.unwrap_or(seq))]).chain(updates);
            Ok((seq, self.clone().while_allowed(context.clone(), selection.clone(), updates).boxed()))
        })
        .await
    }

    /// Merges retained and future cluster events into `locks`. The merged stream ends when `locks` does.
    fn with_cluster<S: Stream<Item = Update>>(&self, locks: S) -> impl Stream<Item = Update> + use<S> {
        let mut log = self.overview.cluster.subscribe();
        log.mark_changed();
        let cluster = stream::unfold((log, 0), |(mut log, mut seen)| async move {
            log.changed().await.ok()?;
            let update = {
                let log = log.borrow();
                log.latest().map(|sample| Update::Cluster(log.read(&mut seen), Box::new(sample.clone())))
            };
            Some((update, (log, seen)))
        });
        let locks = locks.map(Some).chain(stream::iter([None]));
        stream::select(locks, cluster.filter_map(ready).map(Some)).scan((), |(), update| ready(update))
    }

    /// Lists the past holds of a lock, newest first.
    pub async fn get_history(
        &self,
        context: &RequestContext,
        lock: &LockName,
        before: Option<Fence>,
        limit: usize,
        consistency: Consistency,
    ) -> ServiceResult<PastHolds> {
        self.run(context, Operation::GetHistory, Scope::Lock(lock), || async move {
            let recent = self.replica.read(consistency, |table, _| RecentEvents::of(table)).await?;
            let history = self.replica.history(lock.clone(), recent);
            let search = move || {
                let holds = history.page(before, limit + 1);
                let is_unknown = holds.is_empty() && before.is_none();
                (holds, is_unknown.then(|| history.searched_since_ms()).flatten())
            };
            let (mut holds, since_ms) = self.read_disk(search).await?;
            let has_more = holds.len() > limit;
            holds.truncate(limit);
            let next = holds.last().filter(|_| has_more).map(|last| last.fence.0);
            let endings = holds.into_iter().map(past_hold).collect();
            Ok(PastHolds { name: lock.to_string(), endings, next, searched_since: since_ms.map(rfc_3339) })
        })
        .await
    }
}

/// The moment at which a stream began.
struct StreamStart {
    now: ClusterTime,
    wall_clock: WallClock,
}

impl StreamStart {
    fn of(table: &LockTable, now: ClusterTime) -> Self {
        Self { now, wall_clock: table.wall_clock_samples() }
    }

    /// Cluster time stands still without a leader, so only the wall clock knows how long an outage was.
    fn age_ms(&self, at: ClusterTime) -> u64 {
        let times = self.wall_clock.at(self.now).zip(self.wall_clock.at(at));
        times.map_or(0, |(now, then)| now.saturating_sub(then)).max(self.now.since(at))
    }
}

/// The source of one client's lock events and heartbeats.
struct Watcher {
    events: NodeEventStream,
    heartbeat: Interval,
    /// If set, events include their age.
    begun: Option<StreamStart>,
    pacing: Arc<StreamPacing>,
}

impl Watcher {
    fn updates(self) -> impl Stream<Item = Update> {
        stream::unfold(self, |mut watcher| async move { Some((watcher.next().await?, watcher)) })
    }

    async fn next(&mut self) -> Option<Update> {
        let Self { events, heartbeat, begun, pacing } = self;
        loop {
            tokio::select! {
                biased;
                _ = heartbeat.tick() => return events.check().await.ok().map(|()| Update::Position(events.seq())),
                readable = events.readable() => readable.ok()?,
            }
            let turns = if events.has_caught_up() { &pacing.current } else { &pacing.behind };
            let update = turns.run(|| events.read().map(|update| converted(update, begun.as_ref()))).await;
            turns.note_newest_event(events.newest_seq());
            if update.is_some() {
                return update;
            }
        }
    }
}

fn converted(update: WatchUpdate, begun: Option<&StreamStart>) -> Update {
    match update {
        WatchUpdate::Events { events, .. } => {
            Update::Events(events.iter().map(|event| lock_event(event, begun)).collect())
        }
        WatchUpdate::Reset { seq, reason } => {
            Update::Reset(EventReset { event: "reset".into(), seq, reason: reason.into() })
        }
    }
}

fn lock_event(event: &Event, begun: Option<&StreamStart>) -> LockEvent {
    let (ttl_ms, held_ms, metadata) = match &event.what {
        EventKind::Acquired { ttl, metadata, .. } => (Some(ttl.ms()), None, Some(metadata)),
        EventKind::Ended { held_ms, .. } => (None, Some(*held_ms), None),
        EventKind::Changed { metadata, .. } => (None, None, Some(metadata)),
        EventKind::Queued | EventKind::Left(_) => (None, None, None),
    };
    LockEvent {
        event: event.kind().into(),
        seq: event.seq,
        age_ms: begun.map(|begun| begun.age_ms(event.at)),
        name: event.lock.as_str().into(),
        owner: event.owner.as_str().into(),
        caller: event.owner.caller().map(Into::into),
        fence: event.fence().map(|fence| fence.0),
        cause: event.cause().map(|cause| cause.as_str().into()),
        mode: responses::mode(event.share),
        permits: responses::permits(event.share),
        slots: event.slots.listed(SLOTS_LISTED_MAX),
        ttl_ms,
        waited_ms: event.waited_ms(),
        held_ms,
        done: event.run.map(|run| run == Run::Done),
        metadata: metadata.map(responses::metadata),
        by: event.by.as_ref().map(|by| by.by.as_str().into()),
        reason: event.by.as_ref().map(|by| by.reason.as_str().into()),
    }
}

fn past_hold(hold: holdfast_replica::requests::PastHold) -> PastHold {
    let (by, reason) = hold.by.map(|by| (by.by.to_string(), by.reason.as_str().to_owned())).unzip();
    PastHold {
        fence: hold.fence.0,
        owner: hold.owner.to_string(),
        mode: responses::mode(hold.share),
        permits: responses::permits(hold.share),
        slots: hold.slots.listed(SLOTS_LISTED_MAX),
        caller: hold.owner.caller().map(Into::into),
        held_ms: hold.held_ms,
        ended: hold.cause.as_str().into(),
        done: hold.run.map(|run| run == Run::Done),
        by,
        reason,
        at: hold.unix_ms.map(rfc_3339),
    }
}

//! openraft's log storage on our log.

use std::fmt::Debug;
use std::io;
use std::marker::PhantomData;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;

use futures_util::FutureExt;
use holdfast_core::planted::{Bug, if_planted, planted};
use openraft::OptionalSend;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use openraft_rt::Instant as _;
use tokio::sync::oneshot;

use crate::raft::codec;
use crate::raft::flushes::Flushes;
use crate::raft::pacing::Pacing;
use crate::raft::types::{Entry, LogId, Types, VoteOf};
use crate::runtime::env::{DiskDone, NodeId, Runtime};
use crate::runtime::metrics::Metrics;
use crate::storage::log::{Log, LogPoint};

/// The size limit of one read.
const READ_BYTES_MAX: usize = 4 << 20;

/// The size limit of one append. On a slow link, heartbeats queue behind it.
pub(super) const APPEND_BYTES_MAX: usize = 128 << 10;

/// Reports a write to openraft only once it is durable.
pub(crate) struct LogStore<R> {
    pub(super) log: Log,
    pub(crate) flushes: Flushes,
    metrics: Arc<Metrics>,
    node: NodeId,
    pacing: Arc<Pacing>,
    _runtime: PhantomData<fn() -> R>,
}

impl<R> Clone for LogStore<R> {
    fn clone(&self) -> Self {
        Self {
            log: self.log.clone(),
            flushes: self.flushes.clone(),
            metrics: self.metrics.clone(),
            node: self.node,
            pacing: self.pacing.clone(),
            _runtime: PhantomData,
        }
    }
}

impl<R: Runtime> LogStore<R> {
    pub(crate) fn new(log: Log, metrics: Arc<Metrics>, node: NodeId, pacing: Arc<Pacing>) -> Self {
        Self { log, flushes: Flushes::default(), metrics, node, pacing, _runtime: PhantomData }
    }
}

/// Runs one write and waits until it is durable.
pub(crate) async fn durable(write: impl FnOnce(DiskDone)) -> io::Result<()> {
    let (sender, receiver) = oneshot::channel();
    write(Box::new(move |result| {
        let _ = sender.send(result); // The waiting side may have been dropped at shutdown.
    }));
    receiver
        .map(|receiver| receiver.unwrap_or_else(|_| Err(io::Error::other("the disk dropped a write"))))
        .await
}

fn bounds(range: impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(index) => *index,
        Bound::Excluded(index) => index + 1,
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(index) => index + 1,
        Bound::Excluded(index) => *index,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}

impl<R: Runtime> RaftLogReader<Types<R>> for LogStore<R> {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> Result<Vec<Entry<R>>, io::Error>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let mut range = bounds(range);
        range.end = range.end.min(self.log.last().map_or(0, |last| last.index + 1));
        let mut entries = Vec::new();
        while range.start < range.end {
            let read = self.log.read(range.clone(), READ_BYTES_MAX).await?;
            let Some(last) = read.last() else { break };
            range.start = last.index + 1;
            for record in &read {
                entries.push(codec::decode_entry::<R>(record)?);
            }
        }
        Ok(entries)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry<R>>, io::Error> {
        self.log.read(start..end, APPEND_BYTES_MAX).await?.iter().map(codec::decode_entry::<R>).collect()
    }

    async fn read_vote(&mut self) -> Result<Option<VoteOf<R>>, io::Error> {
        self.log.vote().map(|bytes| codec::decode_vote::<R>(&bytes)).transpose()
    }
}

impl<R: Runtime> RaftLogStorage<Types<R>> for LogStore<R> {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types<R>>, io::Error> {
        let point = |point| codec::decode_point::<R>(&point);
        Ok(LogState {
            last_purged_log_id: self.log.purged().map(point).transpose()?,
            last_log_id: self.log.last().map(point).transpose()?,
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<R>) -> Result<(), io::Error> {
        if_planted!(VoteNotSynced, return self.save_vote_unsynced(vote));
        let begun = R::Instant::now();
        durable(|done| self.log.set_vote(codec::encode_vote::<R>(vote), done)).await?;
        self.metrics.fsyncs.record(R::Instant::now() - begun);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId<R>>) -> Result<(), io::Error> {
        if let Some(log_id) = committed {
            self.log.set_committed(codec::encode_committed::<R>(&log_id));
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId<R>>, io::Error> {
        let Some(bytes) = self.log.committed() else { return Ok(None) };
        let committed = codec::decode_committed::<R>(&bytes)?;
        let last = self.log.last().map(|last| codec::decode_point::<R>(&last)).transpose()?;
        Ok(last.map(|last| committed.min(last)))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types<R>>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry<R>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let records: Vec<_> = entries.into_iter().map(|entry| codec::encode_entry::<R>(&entry)).collect();
        if_planted!(LogAcknowledgedBeforeSync, return self.append_unsynced(records, callback));
        let last = records.last().map(|record| record.index);
        let metrics = self.metrics.clone();
        let begun = R::Instant::now();
        let node = self.node;
        let pacing = self.pacing.clone();
        let flushes = self.flushes.clone();
        flushes.begin();
        let done = move |result: io::Result<()>| {
            metrics.appended(R::Instant::now() - begun);
            if let (Ok(()), Some(last)) = (&result, last) {
                pacing.record_stored(node, last);
            }
            callback.io_completed(result);
            flushes.complete();
        };
        self.log.append(records, Box::new(done));
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId<R>>) -> Result<(), io::Error> {
        let last = last_log_id.map(|last| LogPoint { index: last.index, id: codec::encode_term::<R>(&last) });
        durable(|done| self.log.truncate_to(last, done)).await
    }

    async fn purge(&mut self, log_id: LogId<R>) -> Result<(), io::Error> {
        let beyond = if planted(Bug::PurgeBeyondSnapshot) { 5 } else { 0 };
        durable(|done| self.log.purge(log_id.index + beyond, codec::encode_term::<R>(&log_id), done)).await
    }
}

//! Coalesces append requests to a follower.
//!
//! openraft produces a request for each entry and each commit. Unless a client of the follower waits, three things are
//! delayed:
//!
//! - **Entries for a follower that is not needed for the majority** (see [`pacing`](super::pacing)).
//! - **Commit updates without entries**, which would cost an extra round trip for each entry.
//! - **The commit index in a request with new entries**, so that the follower applies several entries at a time.

use std::time::Duration;

use futures_util::{Stream, StreamExt, stream};
use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use openraft_rt::{Instant as _, Select2};

use crate::raft::log_store::APPEND_BYTES_MAX;
use crate::raft::pacing::{LAZY_DELAY, Pacing, Urgency};
use crate::raft::types::{LogId, Types};
use crate::runtime::env::{NodeId, Runtime};
use crate::runtime::watch::Watched;

/// How long a commit update waits for entries, and how often requests with new entries raise the commit index.
const COMMIT_DELAY: Duration = Duration::from_millis(5);
/// A request of this size means that the follower is catching up, so the next one is not delayed.
const MANY_ENTRIES: usize = 32;
const MANY_BYTES: usize = APPEND_BYTES_MAX / 2;

type Request<R> = AppendEntriesRequest<Types<R>>;

struct Coalescer<R: Runtime, S> {
    input: S,
    urgency: Watched<Urgency>,
    /// The last commit index sent.
    sent_commit: Option<LogId<R>>,
    /// Until then, requests with new entries repeat `sent_commit`.
    next_commit: R::Instant,
    /// The earliest time for a request that is not urgent.
    next_send: R::Instant,
    is_over: bool,
}

/// Delays and merges the requests of `input`.
pub(super) fn coalesce<R: Runtime, S>(
    input: S,
    node: NodeId,
    pacing: &Pacing,
) -> impl Stream<Item = Request<R>> + Send + 'static
where
    S: Stream<Item = Request<R>> + Send + Unpin + 'static,
{
    let next_send = R::Instant::now();
    let coalescer = Coalescer::<R, S> {
        input,
        urgency: pacing.urgency_of(node),
        sent_commit: None,
        next_commit: next_send,
        next_send,
        is_over: false,
    };
    stream::unfold(coalescer, |mut coalescer| async move {
        coalescer.next().await.map(|request| (request, coalescer))
    })
}

impl<R: Runtime, S: Stream<Item = Request<R>> + Send + Unpin> Coalescer<R, S> {
    async fn next(&mut self) -> Option<Request<R>> {
        if self.is_over {
            return None;
        }
        self.wait_until_due().await;
        let mut request = self.input.next().await?;
        let until = R::Instant::now() + COMMIT_DELAY;
        let mut urgency = self.urgency.watch();
        while request.entries.is_empty() && !self.is_awaited(urgency.take()) {
            let next = R::select2(urgency.changed(), self.input.next());
            match R::timeout_at(until, next).await {
                Ok(Select2::First(())) => {}
                Ok(Select2::Second(Some(next))) => request = next,
                Ok(Select2::Second(None)) => {
                    self.is_over = true;
                    break;
                }
                Err(_) => break,
            }
        }
        self.pace_commit(&mut request, urgency.take());
        let pause = if has_many_entries(&request) { Duration::ZERO } else { LAZY_DELAY };
        self.next_send = R::Instant::now() + pause;
        Some(request)
    }

    /// Delays the commit index only if the request has an uncommitted entry, whose commit will trigger another request.
    fn pace_commit(&mut self, request: &mut Request<R>, urgency: Urgency) {
        let now = R::Instant::now();
        let has_uncommitted =
            request.entries.last().is_some_and(|last| last.log_id.index > committed(request));
        if has_uncommitted && now < self.next_commit && !self.is_awaited(urgency) {
            request.leader_commit = self.sent_commit;
        } else {
            (self.sent_commit, self.next_commit) = (request.leader_commit, now + COMMIT_DELAY);
        }
    }

    fn is_awaited(&self, urgency: Urgency) -> bool {
        urgency.wanted_commit > self.sent_commit.map_or(0, |log_id| log_id.index)
    }

    async fn wait_until_due(&mut self) {
        let mut urgency = self.urgency.watch();
        loop {
            let current = urgency.take();
            if current.is_eager
                || self.is_awaited(current)
                || R::timeout_at(self.next_send, urgency.changed()).await.is_err()
            {
                return;
            }
        }
    }
}

fn committed<R: Runtime>(request: &Request<R>) -> u64 {
    request.leader_commit.map_or(0, |log_id| log_id.index)
}

fn has_many_entries<R: Runtime>(request: &Request<R>) -> bool {
    request.entries.len() >= MANY_ENTRIES || payload_bytes(request) >= MANY_BYTES
}

pub(super) fn payload_bytes<R: Runtime>(request: &Request<R>) -> usize {
    let bytes = request.entries.iter().map(|entry| match &entry.payload {
        EntryPayload::Normal(batch) => batch.0.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    });
    bytes.sum()
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;
    use openraft::vote::RaftLeaderId;
    use openraft_rt_tokio::TokioRuntime;
    use tokio::sync::mpsc;

    use std::sync::Arc;

    use super::*;
    use crate::raft::types::{Entry, VoteOf};

    type R = TokioRuntime;

    const NODE: NodeId = 2;

    fn log_id(index: u64) -> LogId<R> {
        let leader = openraft::impls::leader_id_std::LeaderId::<u64, u64>::new(1, 1);
        LogId::<R>::new(leader.to_committed(), index)
    }

    /// A request with the entry `last` and the commit index `committed`.
    fn request(last: Option<u64>, committed: u64) -> Request<R> {
        let entry = |index| Entry::<R> { log_id: log_id(index), payload: EntryPayload::Blank };
        AppendEntriesRequest {
            vote: VoteOf::<R>::new_committed(1, 1),
            prev_log_id: None,
            leader_commit: Some(log_id(committed)),
            entries: last.map(entry).into_iter().collect(),
        }
    }

    struct Follower {
        openraft: mpsc::UnboundedSender<Request<R>>,
        pacing: Arc<Pacing>,
        sent: stream::BoxStream<'static, Request<R>>,
    }

    fn follower() -> Follower {
        let (openraft, mut requests) = mpsc::unbounded_channel();
        let pacing = Arc::<Pacing>::default();
        pacing.set_voters(&[NODE].into());
        let input = stream::poll_fn(move |context| requests.poll_recv(context));
        Follower { openraft, pacing: pacing.clone(), sent: coalesce::<R, _>(input, NODE, &pacing).boxed() }
    }

    impl Follower {
        /// The next request's commit index and delay.
        async fn next(&mut self) -> (u64, Duration) {
            let begun = <R as openraft_rt::AsyncRuntime>::Instant::now();
            let request = self.sent.next().await.unwrap();
            (committed::<R>(&request), begun.elapsed())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_commit_index_is_sent_with_the_next_entries_or_after_a_delay() {
        let mut follower = follower();
        for (last, committed) in [(None, 4), (None, 5), (Some(7), 6), (None, 7)] {
            follower.openraft.send(request(last, committed)).unwrap();
        }
        assert_eq!(follower.next().await, (6, Duration::ZERO));
        assert_eq!(follower.next().await, (7, COMMIT_DELAY));
    }

    #[tokio::test(start_paused = true)]
    async fn a_requested_commit_index_is_sent_immediately_and_only_once() {
        let mut follower = follower();
        follower.openraft.send(request(None, 4)).unwrap();
        follower.pacing.request_commit_push(NODE, 4);
        assert_eq!(follower.next().await, (4, Duration::ZERO));
        follower.openraft.send(request(None, 5)).unwrap();
        assert_eq!(follower.next().await, (5, COMMIT_DELAY), "nobody waits for more than was told");
        follower.openraft.send(request(None, 6)).unwrap();
        let pacing = follower.pacing.clone();
        let (sent_commit, ()) = tokio::join!(follower.next(), async { pacing.request_commit_push(NODE, 6) });
        assert_eq!(sent_commit, (6, Duration::ZERO), "it is awaited while it waits");
    }

    #[tokio::test(start_paused = true)]
    async fn new_entries_raise_the_commit_index_once_per_delay() {
        let mut follower = follower();
        for (last, committed) in [(5, 4), (6, 5), (7, 6), (8, 7), (9, 9)] {
            follower.openraft.send(request(Some(last), committed)).unwrap();
        }
        assert_eq!(follower.next().await, (4, Duration::ZERO));
        assert_eq!(follower.next().await, (4, Duration::ZERO));
        tokio::time::advance(COMMIT_DELAY).await;
        assert_eq!(follower.next().await, (6, Duration::ZERO));
        follower.pacing.request_commit_push(NODE, 7);
        assert_eq!(follower.next().await, (7, Duration::ZERO), "a client waits for it");
        assert_eq!(follower.next().await, (9, Duration::ZERO), "no other request would follow");
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_request_is_sent_immediately() {
        let mut follower = follower();
        follower.openraft.send(request(None, 4)).unwrap();
        let (openraft, _) = mpsc::unbounded_channel();
        drop(std::mem::replace(&mut follower.openraft, openraft));
        assert_eq!(follower.next().await, (4, Duration::ZERO));
        assert!(follower.sent.next().await.is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_lazy_follower_gets_entries_after_a_delay() {
        let mut follower = follower();
        follower.pacing.set_voters(&[NODE - 1].into());
        let send = |last| follower.openraft.send(request(Some(last), 4)).unwrap();
        (5..9).for_each(send);
        assert_eq!(follower.next().await, (4, Duration::ZERO), "there was nothing for a while");
        assert_eq!(follower.next().await, (4, LAZY_DELAY));
        follower.pacing.request_commit_push(NODE, 5);
        assert_eq!(follower.next().await, (4, Duration::ZERO), "somebody there waits");
        follower.pacing.set_voters(&[NODE].into());
        assert_eq!(follower.next().await, (4, Duration::ZERO), "it is needed now");
    }

    #[tokio::test(start_paused = true)]
    async fn a_lagging_follower_gets_entries_without_a_delay() {
        let mut follower = follower();
        follower.pacing.set_voters(&[NODE - 1].into());
        let mut long = request(Some(5), 4);
        long.entries = vec![long.entries[0].clone(); MANY_ENTRIES];
        follower.openraft.send(long).unwrap();
        follower.openraft.send(request(Some(50), 4)).unwrap();
        follower.next().await;
        assert_eq!(follower.next().await, (4, Duration::ZERO));
    }
}

//! Serves an accepted connection: reads requests, dispatches them to the service, and writes the responses.

use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use tokio::io::AsyncWriteExt;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::task::coop::unconstrained;
use tokio::time::timeout;

use super::accept::Accepted;
use super::codes::kind_from_number;
use super::driver::recycle;
use super::frame::{self, Frame, FrameError, FrameRole};
use super::limits::{BATCH_BYTES, DRAIN_TIMEOUT, IN_FLIGHT_MAX, IN_FLIGHT_PIECE, body_len_max};
use super::peering::Peering;
use super::refusal::Refusal;
use super::stats::LaneStats;
use super::stream::{FrameReader, ReadError};
use super::tls::{WriteHalf, send};
use crate::runtime::env::{CallKind, NodeId, PeerLane, PeerService};

pub(super) struct InboundConnection {
    peering: Peering,
    service: Arc<dyn PeerService>,
    accepted: Accepted,
    from: IpAddr,
}

#[derive(Debug, thiserror::Error)]
enum End {
    #[error("{0}")]
    Read(ReadError),
    #[error("{0}")]
    Write(io::Error),
    #[error("the service has panicked")]
    Panic,
    #[error("this node is shutting down")]
    Stopping,
    #[error("replaced by a newer connection")]
    Replaced,
    #[error("this node has joined a cluster and needs a new handshake")]
    JoinedCluster,
    #[error("{}", .0.text)]
    Certificate(Refusal),
}

impl InboundConnection {
    pub(super) fn new(
        peering: Peering,
        service: Arc<dyn PeerService>,
        accepted: Accepted,
        from: IpAddr,
    ) -> Self {
        Self { peering, service, accepted, from }
    }

    /// Serves until the connection ends, or must end.
    pub(super) async fn run(self, mut stopping: watch::Receiver<()>) {
        let Self { peering, service, accepted, from } = self;
        let Accepted { stream, lane, ours, theirs, mut registration } = accepted;
        let stats = peering.lane_stats(lane);
        stats.accepts.add(1);
        let counters = peering.stats().peer(theirs.node);
        let connected =
            (counters.connected(), (lane == PeerLane::Consensus).then(|| counters.incoming_consensus()));
        let certificate_invalid = stream.certificate_invalid();
        let (read, write) = stream.into_split();
        let (responses, written) = unbounded_channel();
        let mut dispatcher = Dispatcher {
            service,
            from: theirs.node,
            lane,
            capacity: Arc::new(Semaphore::new(IN_FLIGHT_MAX)),
            tasks: JoinSet::new(),
        };
        let reader = FrameReader::new(read, lane, peering.stats());
        let mut writer = pin!(write_responses(written, write, stats));
        let end = tokio::select! {
            end = dispatcher.take_requests(reader, responses) => end,
            error = &mut writer => End::from_writer(error),
            () = registration.evicted() => End::Replaced,
            () = peering.identity.needs_new_handshake(ours.cluster, theirs.cluster) => End::JoinedCluster,
            refusal = certificate_invalid => End::Certificate(refusal),
            _ = stopping.changed() => End::Stopping,
        };
        if matches!(end, End::Stopping) {
            // Requests that are still running after the timeout are dropped.
            let _ = timeout(DRAIN_TIMEOUT, async { tokio::join!(dispatcher.finish(), writer) }).await;
        }
        dispatcher.tasks.shutdown().await;
        stats.disconnects.add(1);
        drop(connected);
        ended(&peering, theirs.node, from, &end);
    }
}

impl End {
    fn from_writer(result: io::Result<()>) -> Self {
        // The writer returns `Ok` only after the reader has dropped its sender.
        Self::Write(result.err().unwrap_or_else(|| io::ErrorKind::BrokenPipe.into()))
    }
}

fn ended(peering: &Peering, node: NodeId, from: IpAddr, end: &End) {
    match end {
        End::Read(ReadError::Frame(error)) => peering.warn_throttled(from, "frame", error),
        End::Read(ReadError::Closed | ReadError::Io(_)) | End::Write(_) => peering.lost(node),
        End::Certificate(refusal) => peering.on_certificate_invalid(node, refusal),
        End::Panic => tracing::error!(node, "peer connection: {end}"),
        End::Stopping | End::Replaced | End::JoinedCluster => {}
    }
    tracing::debug!(node, %from, "peer connection ended: {end}");
}

struct Dispatcher {
    service: Arc<dyn PeerService>,
    from: NodeId,
    lane: PeerLane,
    /// Limits requests in flight. Each holds its permits until its response is written.
    capacity: Arc<Semaphore>,
    tasks: JoinSet<()>,
}

/// A response that is waiting to be written, with its request's permits.
struct Outgoing {
    frame: Frame,
    _share: OwnedSemaphorePermit,
}

impl Dispatcher {
    async fn take_requests(&mut self, mut reader: FrameReader, responses: UnboundedSender<Outgoing>) -> End {
        loop {
            let frame = tokio::select! {
                Some(ended) = self.tasks.join_next() => match ended {
                    Ok(()) => continue,
                    Err(_) => return End::Panic,
                },
                frame = reader.next() => frame,
            };
            match frame {
                Ok(frame) if frame.role == FrameRole::Request => self.take(frame, &responses).await,
                Ok(_) => return End::Read(ReadError::Frame(FrameError::Direction)),
                Err(error) => return End::Read(error),
            }
        }
    }

    /// Hands one request to the service once there is room for it.
    async fn take(&mut self, request: Frame, responses: &UnboundedSender<Outgoing>) {
        let share = self.capacity.clone().acquire_many_owned(weight(&request)).await;
        let share = share.expect("the semaphore is never closed");
        let (id, kind, lane) = (request.id, request.kind, self.lane);
        // The inquiry lane allows only introductions.
        let is_allowed = |call: &CallKind| lane != PeerLane::Inquiry || *call == CallKind::Introduce;
        let Some(call) = kind_from_number(kind).filter(is_allowed) else {
            let frame = failure(id, kind, format!("request kind {kind} is unknown to this node"));
            let _ = responses.send(Outgoing { frame, _share: share }); // The writer has ended with the connection.
            return;
        };
        let mut serving = self.service.serve(self.from, call, request.body);
        if let Some(body) = poll_once(&mut serving).await {
            let _ = responses.send(Outgoing { frame: response(id, kind, lane, body), _share: share });
            return;
        }
        let responses = responses.clone();
        self.tasks.spawn(async move {
            let frame = response(id, kind, lane, serving.await);
            let _ = responses.send(Outgoing { frame, _share: share });
        });
    }

    async fn finish(&mut self) {
        while self.tasks.join_next().await.is_some() {}
    }
}

/// The number of permits that a request takes.
fn weight(request: &Frame) -> u32 {
    let pieces = 1 + request.body.len() / IN_FLIGHT_PIECE;
    u32::try_from(pieces).expect("the reader has checked the length of the body")
}

/// Polls a future once on the current task, so that requests start in the order in which they arrived.
///
/// Disables tokio's cooperative budget, which could make the future yield before it starts.
async fn poll_once(serving: &mut BoxFuture<'static, Bytes>) -> Option<Bytes> {
    let first = poll_fn(|context| match serving.as_mut().poll(context) {
        Poll::Ready(body) => Poll::Ready(Some(body)),
        Poll::Pending => Poll::Ready(None),
    });
    unconstrained(first).await
}

fn response(id: u64, kind: u8, lane: PeerLane, body: Bytes) -> Frame {
    let (len, len_max) = (body.len(), body_len_max(lane));
    if len > len_max {
        return failure(id, kind, format!("a response of {len} bytes is over the limit of {len_max}"));
    }
    Frame { id, kind, role: FrameRole::Response, body }
}

fn failure(id: u64, kind: u8, text: String) -> Frame {
    Frame { id, kind, role: FrameRole::Failure, body: text.into() }
}

/// Writes replies in batches until the channel closes.
async fn write_responses(
    mut responses: UnboundedReceiver<Outgoing>,
    mut half: WriteHalf,
    stats: &LaneStats,
) -> io::Result<()> {
    let (mut out, mut batch) = (BytesMut::new(), Vec::new());
    while let Some(first) = responses.recv().await {
        batch.push(first);
        frame::encode(&batch[0].frame, &mut out);
        while out.len() < BATCH_BYTES
            && let Ok(next) = responses.try_recv()
        {
            frame::encode(&next.frame, &mut out);
            batch.push(next);
        }
        send(&mut half, &out).await?;
        stats.frames_out.add(batch.len());
        stats.bytes_out.add(out.len());
        batch.clear();
        recycle(&mut out);
    }
    half.shutdown().await
}

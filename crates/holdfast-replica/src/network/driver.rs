//! The background task of a link, which connects, writes requests and reads responses.

use std::io;
use std::sync::Arc;

use bytes::BytesMut;

use super::dial::{Connection, DialError, dial};
use super::frame::{Frame, FrameError, FrameRole};
use super::last_known::addresses_to_dial;
use super::limits::BATCH_BYTES;
use super::link::Link;
use super::refusal::{Refusal, RefusalReason};
use super::stream::{FrameReader, ReadError};
use super::tls::{WriteHalf, send};
use crate::runtime::env::{CallError, PeerAddress};

/// Serves the link until it is closed, then fails all pending calls.
pub(super) async fn drive(link: Arc<Link>) {
    let _closing = CloseOnDrop(&link);
    while link.has_work().await {
        let dialing = async { dial(&link, &addresses_to_dial(&link).await?).await };
        match dialing.await {
            Ok(connection) => {
                let end = run_connection(&link, connection).await;
                ended(&link, &end);
            }
            Err(error) => not_connected(&link, &error),
        }
    }
}

struct CloseOnDrop<'a>(&'a Link);

impl Drop for CloseOnDrop<'_> {
    fn drop(&mut self) {
        self.0.close("the peer network has stopped");
    }
}

#[derive(Debug, thiserror::Error)]
enum End {
    #[error("{0}")]
    Read(ReadError),
    #[error("{0}")]
    Write(io::Error),
    #[error("the peer has stopped responding on this connection")]
    Silent,
    #[error("the link was closed")]
    Closed,
    #[error("this node has joined a cluster and needs a new handshake")]
    JoinedCluster,
    #[error("{}", .0.text)]
    Certificate(Refusal),
}

async fn run_connection(link: &Link, connection: Connection) -> End {
    let Connection { stream, ours, theirs } = connection;
    link.peering.lane_stats(link.lane).connects.add(1);
    link.counters.connects.add(1);
    let _connected = link.counters.connected();
    let certificate_invalid = stream.certificate_invalid();
    let (read, write) = stream.into_split();
    let reader = FrameReader::new(read, link.lane, link.peering.stats());
    tokio::select! {
        end = read_responses(link, reader) => end,
        end = write_requests(link, write) => end,
        () = link.silence() => End::Silent,
        () = link.peering.identity.needs_new_handshake(ours.cluster, theirs.cluster) => End::JoinedCluster,
        refusal = certificate_invalid => End::Certificate(refusal),
    }
}

async fn write_requests(link: &Link, mut half: WriteHalf) -> End {
    let stats = link.peering.lane_stats(link.lane);
    let mut out = BytesMut::new();
    while link.has_work().await {
        let frames = link.take_batch(&mut out);
        if let Err(error) = send(&mut half, &out).await {
            return End::Write(error);
        }
        stats.frames_out.add(frames);
        stats.bytes_out.add(out.len());
        recycle(&mut out);
    }
    End::Closed
}

/// Clears a write buffer, and frees it if it has grown large.
pub(super) fn recycle(out: &mut BytesMut) {
    if out.capacity() > 2 * BATCH_BYTES {
        *out = BytesMut::new();
    }
    out.clear();
}

async fn read_responses(link: &Link, mut reader: FrameReader) -> End {
    loop {
        let frame = match reader.next().await {
            Ok(frame) => frame,
            Err(error) => return End::Read(error),
        };
        match frame.role {
            FrameRole::Response => link.deliver(frame.id, Ok(frame.body)),
            FrameRole::Failure => link.deliver(frame.id, Err(failure(&frame))),
            FrameRole::Request => return End::Read(ReadError::Frame(FrameError::Direction)),
        }
    }
}

/// The body of a failure frame is an error message.
fn failure(frame: &Frame) -> CallError {
    CallError::NoResponse(String::from_utf8_lossy(&frame.body).into_owned())
}

fn ended(link: &Link, end: &End) {
    link.peering.lane_stats(link.lane).disconnects.add(1);
    let node = link.to.node;
    link.connection_failed(&format!("connection to node {node}: {end}"));
    match end {
        End::Read(ReadError::Frame(error)) => {
            link.peering.warn_throttled(format!("node {node}"), "frame", error)
        }
        End::Read(ReadError::Closed | ReadError::Io(_)) | End::Write(_) => link.peering.lost(node),
        // Silence does not suggest that the peer has exited, so it is not reported as lost.
        End::Silent => {
            let text = "closed a connection that delivered no responses. If this repeats, check the peer's disk, \
                and any proxy in front of its peer port";
            link.peering.warn_throttled(format!("node {node}"), "no_response", text);
        }
        End::Certificate(refusal) => link.peering.on_certificate_invalid(node, refusal),
        End::Closed | End::JoinedCluster => {}
    }
}

fn not_connected(link: &Link, error: &DialError) {
    link.peering.lane_stats(link.lane).connects_failed.add(1);
    link.counters.connects_failed.add(1);
    let PeerAddress { node, addr } = &link.to;
    link.connection_failed(&format!("connection to node {node} at {addr}: {error}"));
    let source = format!("node {node} at {addr}");
    match error {
        DialError::RefusedLocally(refusal) => link.peering.refuse(source, refusal),
        DialError::RefusedByPeer { code, text, ancestry } => {
            link.peering.warn_throttled(source, "refused_by_peer", error);
            link.peering.on_refused(*node, RefusalReason::from_number(*code), text, ancestry.as_ref());
        }
        _ if error.is_peer_down() => link.peering.lost(*node),
        _ => {}
    }
}

//! Audits grants and endings for `audit = "all"`. They come from the replicated events, because no call ends an expired
//! lease.

use std::convert::Infallible;
use std::time::Duration;

use holdfast_core::{Event, EventKind};
use holdfast_replica::requests::{Consistency, RequestError, WatchUpdate};
use holdfast_replica::start::NodeReplica;
use serde_json::json;

use super::audit::{AuditLog, Priority};

/// The pause while the node has no leader.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// A burst of events pauses after this many, so that the log's thread can keep up and other tasks can run.
const BURST_LEN: u64 = 256;
const BURST_PAUSE: Duration = Duration::from_millis(5);

/// Audits all events from the node's recovery on. It never returns.
pub(super) async fn run(replica: &NodeReplica, audit: &AuditLog) {
    replica.recovered().await;
    let mut seen = replica.read(Consistency::Stale, |table, _| table.seq()).await.ok();
    loop {
        let Err(_no_leader) = follow(replica, audit, &mut seen).await;
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

async fn follow(
    replica: &NodeReplica,
    audit: &AuditLog,
    seen: &mut Option<u64>,
) -> Result<Infallible, RequestError> {
    let mut stream = replica.watch("", *seen).await?;
    loop {
        let before = *seen.insert(stream.seq());
        match stream.next().await? {
            WatchUpdate::Events { events, seq } => {
                events.iter().for_each(|event| write(audit, event));
                if seq / BURST_LEN > before / BURST_LEN {
                    tokio::time::sleep(BURST_PAUSE).await;
                }
            }
            WatchUpdate::Reset { seq, .. } => audit.count_dropped(seq.saturating_sub(before)),
        }
    }
}

fn write(audit: &AuditLog, event: &Event) {
    if matches!(event.what, EventKind::Acquired { .. } | EventKind::Ended { .. }) {
        let fields = json!({
            "seq": event.seq,
            "lock": event.lock.as_str(),
            "fence": event.fence().map(|fence| fence.0),
            "owner": event.owner.as_str(),
            "caller": event.owner.caller(),
            "cause": event.cause().map(|cause| cause.as_str()),
            "by": event.by.as_ref().map(|by| by.by.as_str()),
        });
        audit.write(event.kind(), Priority::Low, fields);
    }
}

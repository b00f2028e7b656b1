//! The background task that copies ended holds from the replicated events to the history store.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::EVENTS_KEPT;

use crate::raft::state_machine::StateMachine;
use crate::runtime::env::Runtime;
use crate::storage::disk::blocking;
use crate::storage::history::{self, RecentEvents};
use crate::storage::space::SPACE_BYTES_MIN;
use crate::storage::stores::Storage;

const PAUSE: Duration = Duration::from_secs(1);
/// A busy table may drop an event in less than [`PAUSE`].
const BUSY_PAUSE: Duration = Duration::from_millis(100);
/// The table counts as busy after a pass with this many new events.
const BUSY_EVENTS: u64 = EVENTS_KEPT as u64 / 32;
/// Recording pauses below this much free space, so that mass releases cannot use up the reserve for renewals. The margin
/// is for the endings that the store has yet to write, and for the backlog when recording resumes.
const FREE_BYTES_MIN: u64 = SPACE_BYTES_MIN + history::BYTES_MAX as u64;

/// Runs until the node store stops.
pub(crate) async fn run<R: Runtime>(machine: StateMachine<R>, storage: Arc<Storage>, unix_ms: fn() -> u64) {
    let mut pause = PAUSE;
    let mut seen = 0;
    let mut had_room = true;
    while !storage.node_store.health().stopped {
        R::sleep(pause).await;
        let free = storage.space.free_bytes();
        let has_room = free >= FREE_BYTES_MIN;
        if had_room && !has_room {
            tracing::warn!(
                free,
                needed = FREE_BYTES_MIN,
                "lock history is not recorded until more disk space is free"
            );
        } else if has_room && !had_room {
            tracing::info!(free, "lock history is being recorded again");
        }
        had_room = has_room;
        if !has_room {
            continue;
        }
        let recent = machine.read(|state| RecentEvents::of(&state.table));
        pause = if recent.seq() >= seen + BUSY_EVENTS { BUSY_PAUSE } else { PAUSE };
        seen = recent.seq();
        let history = storage.history.clone();
        let now_ms = unix_ms();
        let recording = blocking(&storage.disk, move |_| {
            history.record(&recent, now_ms);
            Ok(())
        });
        if recording.await.is_err() {
            return; // The runtime shuts down.
        }
    }
}

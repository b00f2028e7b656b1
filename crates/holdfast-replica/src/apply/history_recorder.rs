//! The background task that copies ended holds from the replicated events to the history store.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::EVENTS_KEPT;

use crate::raft::state_machine::StateMachine;
use crate::runtime::env::Runtime;
use crate::storage::disk::blocking;
use crate::storage::history::RecentEvents;
use crate::storage::stores::Storage;

const PAUSE: Duration = Duration::from_secs(1);
/// A busy table may drop an event in less than [`PAUSE`].
const BUSY_PAUSE: Duration = Duration::from_millis(100);
/// The table counts as busy after a pass with this many new events.
const BUSY_EVENTS: u64 = EVENTS_KEPT as u64 / 32;

/// Runs until the node store stops.
pub(crate) async fn run<R: Runtime>(machine: StateMachine<R>, storage: Arc<Storage>, unix_ms: fn() -> u64) {
    let mut pause = PAUSE;
    let mut seen = 0;
    while !storage.node_store.health().stopped {
        R::sleep(pause).await;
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

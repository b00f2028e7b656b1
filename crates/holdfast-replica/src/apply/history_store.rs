//! The past of the locks beyond what is replicated: each node keeps the endings that it has seen in its own store.
//!
//! It is fed from the events, a block at a time, about once a second: off the way of any call. Nothing depends on it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::{Cause, ClusterTime, Event, EventKind, Fence, Intervention, LockName, Owner, Share};
use serde::{Deserialize, Serialize};

use crate::raft::state_machine::{MachineState, StateMachine};
use crate::runtime::env::Runtime;
use crate::storage::disk::blocking;
use crate::storage::node_store::BLOCK_LEN_MAX;
use crate::storage::stores::Storage;

const KEEP_EVERY: Duration = Duration::from_secs(1);
/// Of a block.
const FORMAT: u8 = 1;
/// About 32 MiB, or 250,000 endings of locks with usual names.
const BLOCKS_MAX: u64 = 8 * 1024;
/// Older endings are forgotten, by this node's clock on the wall.
const AGE_MAX_MS: u64 = 30 * 24 * 3_600_000;

/// A hold that has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastHold {
    /// Of its ending.
    pub seq: u64,
    /// The lock.
    pub lock: LockName,
    /// The grant's number.
    pub fence: Fence,
    /// The holder's label.
    pub owner: Owner,
    /// How much of the lock it was.
    pub share: Share,
    /// How long it lasted, in milliseconds.
    pub held_ms: u64,
    /// How it ended.
    pub cause: Cause,
    /// The operator's doing, if it was.
    pub by: Option<Intervention>,
    /// When it ended by the leader's clock on the wall, in milliseconds since 1970: for people only.
    pub unix_ms: Option<u64>,
}

impl PastHold {
    /// None if the event is no end of a hold.
    pub(crate) fn of(event: &Event, unix_ms: Option<u64>) -> Option<Self> {
        let EventKind::Ended { fence, cause, held_ms } = &event.what else { return None };
        Some(Self {
            seq: event.seq,
            lock: event.lock.clone(),
            fence: *fence,
            owner: event.owner.clone(),
            share: event.share,
            held_ms: *held_ms,
            cause: *cause,
            by: event.by.as_deref().cloned(),
            unix_ms,
        })
    }
}

/// Keeps what has ended in the node's own store.
pub(crate) async fn record<R: Runtime>(
    machine: StateMachine<R>,
    storage: Arc<Storage>,
    unix_ms: fn() -> u64,
) {
    let mut looked_at = 0;
    loop {
        R::sleep(KEEP_EVERY).await;
        let store = &*storage.node_store;
        if store.health().stopped {
            return; // It keeps nothing until the next start.
        }
        let extent = store.history_extent();
        let look = |state: &MachineState<R>| (state.table.event_history(), state.table.reopens_since());
        let (history, reopens) = machine.read(look);
        if reopens.is_some() {
            continue; // The events have not got their numbers yet.
        }
        // Where nothing ends, the last ending that is kept may lie far behind.
        let events = history.rest_after(extent.last.max(looked_at));
        looked_at = history.seq();
        let wall_clock = |event: &Event| machine.read(|state| state.table.wall_clock(event.at));
        let blocks = blocks_of(events.filter_map(|event| PastHold::of(event, wall_clock(event))));
        let excess = (extent.blocks + blocks.len() as u64).saturating_sub(BLOCKS_MAX);
        if !blocks.is_empty() {
            store.append_history(blocks);
        }
        if excess > 0 {
            store.trim_history(excess);
        }
        forget_old(&machine, unix_ms, &storage).await;
    }
}

/// A block at a time: there is always a next time.
async fn forget_old<R: Runtime>(machine: &StateMachine<R>, unix_ms: fn() -> u64, storage: &Storage) {
    let store = storage.node_store.clone();
    let oldest = blocking(&storage.disk, move |_| Ok(store.oldest_history())).await;
    let Ok(Some((_, oldest))) = oldest else { return };
    let begun = machine.read(|state| state.table.wall_clock(ClusterTime(0)));
    if are_old(&read_block(&oldest), begun, unix_ms()) {
        storage.node_store.trim_history(1);
    }
}

/// Whether all of them are to be forgotten. Of whom no time is known ended when the cluster had just `begun`, before its
/// leader had told its clock.
fn are_old(holds: &[PastHold], begun: Option<u64>, now: u64) -> bool {
    holds.iter().all(|hold| hold.unix_ms.or(begun).is_some_and(|ended| ended + AGE_MAX_MS < now))
}

/// Blocks that are as long as they may be, each with the number of its last ending.
fn blocks_of(holds: impl Iterator<Item = PastHold>) -> Vec<(u64, Bytes)> {
    let mut blocks: Vec<(u64, Vec<u8>)> = Vec::new();
    for hold in holds {
        let record = postcard::to_stdvec(&hold).expect("numbers and texts can always be written");
        match blocks.last_mut() {
            Some((number, block)) if block.len() + record.len() <= BLOCK_LEN_MAX => {
                block.extend_from_slice(&record);
                *number = hold.seq;
            }
            _ => {
                let mut block = vec![FORMAT];
                block.extend_from_slice(&record);
                blocks.push((hold.seq, block));
            }
        }
    }
    blocks.into_iter().map(|(number, block)| (number, block.into())).collect()
}

/// In the order of their endings. What cannot be read is left out: nothing depends on it.
pub(crate) fn read_block(block: &[u8]) -> Vec<PastHold> {
    let Some((&FORMAT, mut rest)) = block.split_first() else { return Vec::new() };
    let mut holds = Vec::new();
    while let Ok((hold, tail)) = postcard::take_from_bytes(rest) {
        holds.push(hold);
        rest = tail;
    }
    holds
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hold(seq: u64, name_len: usize) -> PastHold {
        PastHold {
            seq,
            lock: LockName::new(&"x".repeat(name_len)).unwrap(),
            fence: Fence(seq),
            owner: Owner::default(),
            share: Share::Exclusive,
            held_ms: 5,
            cause: Cause::Expired,
            by: None,
            unix_ms: Some(1_700_000_000_000),
        }
    }

    #[test]
    fn a_block_keeps_the_caller() {
        let owner = Owner::default().with_caller(&holdfast_core::CallerName::new("billing").unwrap());
        let blocks = blocks_of([PastHold { owner, ..hold(1, 9) }].into_iter());
        assert_eq!(read_block(&blocks[0].1)[0].owner.caller(), Some("billing"));
    }

    #[test]
    fn blocks_are_full_and_read_back() {
        let holds: Vec<_> =
            (1..=200).map(|seq| hold(seq, 20 + usize::try_from(seq % 400).unwrap())).collect();
        let blocks = blocks_of(holds.iter().cloned());
        assert!(blocks.len() > 3 && blocks.iter().all(|(_, block)| block.len() <= BLOCK_LEN_MAX));
        let read: Vec<_> = blocks.iter().flat_map(|(_, block)| read_block(block)).collect();
        assert_eq!(read, holds);
        let last_of_each =
            blocks.iter().map(|(number, block)| (*number, read_block(block).last().unwrap().seq));
        assert!(last_of_each.into_iter().all(|(number, last)| number == last));
    }

    #[test]
    fn a_hold_that_ended_before_the_wall_clock_was_known_is_forgotten_with_those_of_its_time() {
        let begun = 1_700_000_000_000;
        let holds = [PastHold { unix_ms: None, ..hold(1, 9) }, hold(2, 9)];
        assert!(!are_old(&holds, Some(begun), begun + AGE_MAX_MS));
        assert!(are_old(&holds, Some(begun), begun + AGE_MAX_MS + 1));
        assert!(!are_old(&holds, None, begun + AGE_MAX_MS + 1), "nobody knows yet");
    }

    #[test]
    fn a_block_of_another_format_is_passed_over() {
        assert_eq!(read_block(&[9, 1, 2, 3]), []);
        assert_eq!(read_block(&[]), []);
    }
}

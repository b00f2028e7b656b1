//! Writes ended holds to the node store, which keeps them longer than the replicated event history does.
//!
//! A background task writes blocks about once a second. Safety does not depend on them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::{
    Cause, ClusterTime, Event, EventKind, Fence, Intervention, LockName, Owner, Share, Slots,
};
use serde::{Deserialize, Serialize};

use crate::raft::state_machine::{MachineState, StateMachine};
use crate::runtime::env::Runtime;
use crate::storage::disk::blocking;
use crate::storage::node_store::BLOCK_LEN_MAX;
use crate::storage::stores::Storage;

const KEEP_EVERY: Duration = Duration::from_secs(1);
const FORMAT: u8 = 1;
/// From cluster version 3 on: each hold is followed by its slots.
const FORMAT_WITH_SLOTS: u8 = 2;
/// About 32 MiB, or 250,000 holds with typical names.
const BLOCKS_MAX: u64 = 8 * 1024;
/// Retention, by this node's wall clock.
const AGE_MAX_MS: u64 = 30 * 24 * 3_600_000;

/// A hold that has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastHold {
    /// The sequence number of the event that ended it.
    pub seq: u64,
    /// The lock.
    pub lock: LockName,
    /// The fence of the grant.
    pub fence: Fence,
    /// The holder's label.
    pub owner: Owner,
    /// Exclusive, shared or a number of permits.
    pub share: Share,
    /// The numbers of its permits.
    #[serde(skip)]
    pub slots: Slots,
    /// How long it lasted, in milliseconds.
    pub held_ms: u64,
    /// How it ended.
    pub cause: Cause,
    /// The operator's intervention, if it was ended by force.
    pub by: Option<Intervention>,
    /// When it ended, in Unix milliseconds by the leader's wall clock. For display only.
    pub unix_ms: Option<u64>,
}

impl PastHold {
    /// `None` unless the event ends a hold.
    pub(crate) fn of(event: &Event, unix_ms: Option<u64>) -> Option<Self> {
        let EventKind::Ended { fence, cause, held_ms } = &event.what else { return None };
        Some(Self {
            seq: event.seq,
            lock: event.lock.clone(),
            fence: *fence,
            owner: event.owner.clone(),
            share: event.share,
            slots: event.slots.clone(),
            held_ms: *held_ms,
            cause: *cause,
            by: event.by.as_deref().cloned(),
            unix_ms,
        })
    }
}

/// Appends newly ended holds to the node store and enforces its limits.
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
            return; // The store stays stopped until the next start.
        }
        let extent = store.history_extent();
        let look = |state: &MachineState<R>| (state.table.event_history(), state.table.reopens_since());
        let (history, reopens) = machine.read(look);
        if reopens.is_some() {
            continue; // A restored cluster has not renumbered its events yet.
        }
        // Skips events that earlier passes have already scanned.
        let events = history.rest_after(extent.last.max(looked_at));
        looked_at = history.seq();
        let wall_clock = |event: &Event| machine.read(|state| state.table.wall_clock(event.at));
        let endings = events.filter(|event| matches!(event.what, EventKind::Ended { .. }));
        let blocks = blocks_of(endings.filter_map(|event| PastHold::of(event, wall_clock(event))));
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

/// Removes at most one expired block per pass.
async fn forget_old<R: Runtime>(machine: &StateMachine<R>, unix_ms: fn() -> u64, storage: &Storage) {
    let store = storage.node_store.clone();
    let oldest = blocking(&storage.disk, move |_| Ok(store.oldest_history())).await;
    let Ok(Some((_, oldest))) = oldest else { return };
    let begun = machine.read(|state| state.table.wall_clock(ClusterTime(0)));
    if are_old(&read_block(&oldest), begun, unix_ms()) {
        storage.node_store.trim_history(1);
    }
}

/// Whether all holds are past retention. A hold without a time ended just after the cluster had `begun`.
fn are_old(holds: &[PastHold], begun: Option<u64>, now: u64) -> bool {
    holds.iter().all(|hold| hold.unix_ms.or(begun).is_some_and(|ended| ended + AGE_MAX_MS < now))
}

/// Packs holds into blocks, each keyed by its last sequence number.
fn blocks_of(holds: impl Iterator<Item = PastHold>) -> Vec<(u64, Bytes)> {
    let mut blocks: Vec<(u64, Vec<u8>)> = Vec::new();
    let holds: Vec<_> = holds.collect();
    let format = if holds.iter().all(|hold| hold.slots.is_empty()) { FORMAT } else { FORMAT_WITH_SLOTS };
    let mut record = Vec::new();
    for hold in holds {
        record.clear();
        record = encode_after(record, &hold);
        if format == FORMAT_WITH_SLOTS {
            // Slots with so many gaps that they would overflow a block are left out.
            let slots = Some(encode(&hold.slots)).filter(|slots| record.len() + slots.len() < BLOCK_LEN_MAX);
            record.extend(slots.unwrap_or_else(|| encode(&Slots::NONE)));
        }
        match blocks.last_mut() {
            Some((number, block)) if block.len() + record.len() <= BLOCK_LEN_MAX => {
                block.extend_from_slice(&record);
                *number = hold.seq;
            }
            _ => {
                let mut block = vec![format];
                block.extend_from_slice(&record);
                blocks.push((hold.seq, block));
            }
        }
    }
    blocks.into_iter().map(|(number, block)| (number, block.into())).collect()
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    encode_after(Vec::new(), value)
}

fn encode_after(bytes: Vec<u8>, value: &impl Serialize) -> Vec<u8> {
    postcard::to_extend(value, bytes).expect("numbers and texts can always be written")
}

/// Decodes a block, oldest hold first. Skips unreadable data.
pub(crate) fn read_block(block: &[u8]) -> Vec<PastHold> {
    let Some((&format, mut rest)) = block.split_first() else { return Vec::new() };
    let take = |bytes| match format {
        FORMAT => postcard::take_from_bytes(bytes).ok(),
        FORMAT_WITH_SLOTS => {
            let ((hold, slots), tail) = postcard::take_from_bytes::<(PastHold, Slots)>(bytes).ok()?;
            Some((PastHold { slots, ..hold }, tail))
        }
        _ => None,
    };
    let mut holds = Vec::new();
    while let Some((hold, tail)) = take(rest) {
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
            slots: Slots::NONE,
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
    fn a_block_keeps_slots_and_has_format_1_without_them() {
        let with = |slots| PastHold { slots, ..hold(2, 9) };
        let holds = [hold(1, 9), with([0, 2].into_iter().collect()), with((0..9_000).step_by(2).collect())];
        let blocks = blocks_of(holds.iter().cloned());
        assert_eq!(read_block(&blocks[0].1), [hold(1, 9), holds[1].clone(), hold(2, 9)]);
        assert_eq!(blocks_of([hold(1, 9)].into_iter())[0].1[0], FORMAT);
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
    fn a_hold_without_a_wall_clock_time_is_pruned_with_its_neighbours() {
        let begun = 1_700_000_000_000;
        let holds = [PastHold { unix_ms: None, ..hold(1, 9) }, hold(2, 9)];
        assert!(!are_old(&holds, Some(begun), begun + AGE_MAX_MS));
        assert!(are_old(&holds, Some(begun), begun + AGE_MAX_MS + 1));
        assert!(!are_old(&holds, None, begun + AGE_MAX_MS + 1), "nobody knows yet");
    }

    #[test]
    fn a_block_of_another_format_is_skipped() {
        assert_eq!(read_block(&[9, 1, 2, 3]), []);
        assert_eq!(read_block(&[]), []);
    }
}

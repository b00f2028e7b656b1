//! The format of the history store's blocks.

use bytes::Bytes;
use holdfast_core::{Cause, Fence, Intervention, LockName, Owner, Run, Share, Slots};
use serde::{Deserialize, Serialize};

pub(super) const BLOCK_LEN_MAX: usize = 4 << 10;
const FORMAT: u8 = 1;
/// From cluster version 3 on: each hold is followed by its slots.
const FORMAT_WITH_SLOTS: u8 = 2;
/// From cluster version 5 on: a block with only the horizon, the time since which every lock's newest ending is
/// retained.
const FORMAT_HORIZON: u8 = 3;
/// From cluster version 9 on: each hold is followed by whether it completed its run, and by its slots.
const FORMAT_WITH_RUNS: u8 = 4;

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
    /// Whether a `once` hold completed its run.
    #[serde(skip)]
    pub run: Option<Run>,
}

impl PastHold {
    /// About how many bytes it takes in a block.
    pub(super) fn stored_len(&self) -> u16 {
        let len = postcard::serialized_size(&(self, self.run, &self.slots));
        len.map_or(BLOCK_LEN_MAX, |len| len.min(BLOCK_LEN_MAX)) as u16
    }
}

pub(super) fn horizon_block(unix_ms: u64) -> Bytes {
    encode_after(vec![FORMAT_HORIZON], &unix_ms).into()
}

pub(super) fn read_horizon(block: &[u8]) -> Option<u64> {
    postcard::from_bytes(block.strip_prefix(&[FORMAT_HORIZON])?).ok()
}

/// Packs holds into blocks, each keyed by its last sequence number.
pub(super) fn blocks_of(holds: impl Iterator<Item = PastHold>) -> Vec<(u64, Bytes)> {
    let mut blocks: Vec<(u64, Vec<u8>)> = Vec::new();
    let holds: Vec<_> = holds.collect();
    let format = if holds.iter().any(|hold| hold.run.is_some()) {
        FORMAT_WITH_RUNS
    } else if holds.iter().any(|hold| !hold.slots.is_empty()) {
        FORMAT_WITH_SLOTS
    } else {
        FORMAT
    };
    let mut record = Vec::new();
    for hold in holds {
        record.clear();
        record = encode_after(record, &hold);
        if format == FORMAT_WITH_RUNS {
            record = encode_after(record, &hold.run);
        }
        if format != FORMAT {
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

fn encode_after(mut bytes: Vec<u8>, value: &impl Serialize) -> Vec<u8> {
    postcard::to_extend(value, &mut bytes).expect("numbers and strings can always be encoded");
    bytes
}

/// Decodes a block, oldest hold first. Skips unreadable data.
pub(super) fn read_block(block: &[u8]) -> Vec<PastHold> {
    let Some((&format, mut rest)) = block.split_first() else { return Vec::new() };
    let take = |bytes| match format {
        FORMAT => postcard::take_from_bytes(bytes).ok(),
        FORMAT_WITH_SLOTS => {
            let ((hold, slots), tail) = postcard::take_from_bytes::<(PastHold, Slots)>(bytes).ok()?;
            Some((PastHold { slots, ..hold }, tail))
        }
        FORMAT_WITH_RUNS => {
            let ((hold, run, slots), tail) =
                postcard::take_from_bytes::<(PastHold, Option<Run>, Slots)>(bytes).ok()?;
            Some((PastHold { slots, run, ..hold }, tail))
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
            run: None,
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
    fn a_block_keeps_whether_each_hold_completed_its_run() {
        let slots: Slots = [0, 2].into_iter().collect();
        let holds = [None, Some(Run::Incomplete), Some(Run::Done)].map(|run| PastHold {
            run,
            slots: slots.clone(),
            ..hold(1, 9)
        });
        let blocks = blocks_of(holds.iter().cloned());
        assert_eq!(read_block(&blocks[0].1), holds);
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
    fn a_block_of_another_format_is_skipped() {
        assert_eq!(read_block(&[9, 1, 2, 3]), []);
        assert_eq!(read_block(&[]), []);
    }
}

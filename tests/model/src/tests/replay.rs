//! Replicas: one from the start, one that replays the bytes of the log and ends leases in steps of one, one that comes in
//! with a snapshot.

use holdfast_core::{
    Applied, Batch, BatchEncoder, ClusterVersion, EncodedOp, LockTable, SnapshotReader, VersionRange,
};
use proptest::prelude::*;
use proptest::test_runner::TestCaseError;

use crate::rules::Model;
use crate::tests::script::Script;

pub(crate) fn run(script: &Script) -> Result<(), TestCaseError> {
    let (mut first, mut replayed, mut model) = (LockTable::default(), LockTable::default(), Model::default());
    let mut restored = None;
    for (number, step) in script.steps.iter().enumerate() {
        let batch = step.batch(&model);
        model.apply(&batch);
        let applied = first.apply(&batch);

        let again = apply_in_steps(&mut replayed, &through_bytes(&batch)?);
        prop_assert_eq!(&again.outcomes, &applied.outcomes);
        prop_assert_eq!(&again.events, &applied.events);
        prop_assert_eq!(replayed.digest(), first.digest());

        if let Some(restored) = &mut restored {
            let again = LockTable::apply(restored, &batch);
            prop_assert_eq!(&again.outcomes, &applied.outcomes, "restored, step {}", number);
            prop_assert_eq!(&again.events, &applied.events, "restored, step {}", number);
            prop_assert_eq!(restored.digest(), first.digest(), "restored, step {}", number);
            if !model.has_waiter_behind_key() {
                prop_assert_eq!(restored.next_due(), first.next_due(), "restored, step {}", number);
            }
            prop_assert!(restored.usages().eq(first.usages()), "restored, step {}", number);
            prop_assert_eq!(restored.counts(), first.counts(), "restored, step {}", number);
        }
        if number == script.snapshot_after {
            restored = Some(restore(&first, number + 1));
        }
    }
    Ok(())
}

fn apply_in_steps(table: &mut LockTable, batch: &Batch) -> Applied {
    let Some(mut steps) = table.apply_in_steps(batch, 1) else { return table.apply(batch) };
    while steps.step() {}
    let (after, applied) = steps.finish(batch);
    *table = after;
    applied
}

/// What a follower reads from the log.
fn through_bytes(batch: &Batch) -> Result<Batch, TestCaseError> {
    let mut encoder = BatchEncoder::new(batch.now);
    for op in &batch.ops {
        let encoded = EncodedOp::new(op);
        let decoded = encoded.decode();
        prop_assert_eq!(decoded.as_ref(), Ok(op));
        encoder.push(&encoded);
    }
    let decoded = Batch::decode(&encoder.finish());
    prop_assert_eq!(decoded.as_ref(), Ok(batch));
    Ok(batch.clone())
}

/// Through the bytes of a snapshot that arrives in pieces of some length.
fn restore(table: &LockTable, piece_len: usize) -> LockTable {
    let mut view = table.snapshot();
    let all = VersionRange { oldest: ClusterVersion::FIRST, newest: ClusterVersion(u16::MAX) };
    let mut reader = SnapshotReader::supporting(all);
    while let Some(piece) = view.next_piece() {
        piece.chunks(piece_len).for_each(|part| reader.push(part).unwrap());
    }
    reader.finish().unwrap()
}

//! Compares three replicas: one applies batches directly, one replays the encoded log, and one restores a snapshot.
//! After each entry, the first replica's derived state must also equal what a restore would rebuild.

use holdfast_core::{
    Batch, BatchEncoder, ClusterVersion, CommandOutput, EncodedOp, LockTable, Outcome, SnapshotReader,
    VersionRange,
};
use proptest::prelude::*;
use proptest::test_runner::TestCaseError;

use crate::tests::script::Script;

/// A small `expiries_max` leaves deadlines overdue, as a mass expiry does.
pub(crate) fn run(script: &Script, expiries_max: u64) -> Result<(), TestCaseError> {
    let (mut first, mut model) = script.start();
    let (mut replayed, mut restored) = (first.clone(), None);
    for (number, step) in script.steps.iter().enumerate() {
        let batch = step.batch(&model);
        model.apply(&batch);
        let applied = first.apply_with_bound(&batch, expiries_max);
        prop_assert!(
            !applied.outcomes.iter().any(is_overdue_grant),
            "step {}: {:?}",
            number,
            applied.outcomes
        );
        if first.version() >= ClusterVersion::CONSISTENT_GRANT_ORDER {
            first
                .check_derived_state()
                .map_err(|found| TestCaseError::fail(format!("step {number}: {found}")))?;
        }

        let again = replayed.apply_with_bound(&through_bytes(&batch)?, expiries_max);
        prop_assert_eq!(&again.outcomes, &applied.outcomes);
        prop_assert_eq!(&again.events, &applied.events);
        prop_assert_eq!(replayed.digest(), first.digest());

        if let Some(restored) = &mut restored {
            let again = LockTable::apply_with_bound(restored, &batch, expiries_max);
            prop_assert_eq!(&again.outcomes, &applied.outcomes, "restored, step {}", number);
            prop_assert_eq!(&again.events, &applied.events, "restored, step {}", number);
            prop_assert_eq!(restored.digest(), first.digest(), "restored, step {}", number);
            if first.key_usage().keys == 0 {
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

fn is_overdue_grant(outcome: &Outcome) -> bool {
    matches!(outcome, Ok(CommandOutput::Granted(grant)) if grant.expires_in_ms == 0)
}

/// Round-trips a batch through its log encoding.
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

/// Round-trips the state through a snapshot that arrives in chunks.
fn restore(table: &LockTable, piece_len: usize) -> LockTable {
    let mut view = table.snapshot();
    let all = VersionRange { oldest: ClusterVersion::FIRST, newest: ClusterVersion(u16::MAX) };
    let mut reader = SnapshotReader::supporting(all);
    while let Some(piece) = view.next_piece() {
        piece.chunks(piece_len).for_each(|part| reader.push(part).unwrap());
    }
    reader.finish().unwrap()
}

//! Compares the lock table's results for an entry with the model's predictions.

use holdfast_core::{Batch, Event, LockName, Op, Outcome, Rejection};

use crate::rules::Model;

impl Model {
    /// Applies an entry, and describes the first difference from these outcomes and events.
    pub fn expect(&mut self, batch: &Batch, outcomes: &[Outcome], events: &[Event]) -> Result<(), String> {
        let (expected_outcomes, expected_events) = self.apply(batch);
        if outcomes.len() != batch.ops.len() {
            return Err(format!("{} commands have {} outcomes", batch.ops.len(), outcomes.len()));
        }
        for ((op, outcome), expected) in batch.ops.iter().zip(outcomes).zip(&expected_outcomes) {
            if !is_same_outcome(op, outcome, expected) {
                return Err(format!(
                    "the outcome is {outcome:?}, and the model has {expected:?}, for {op:?}"
                ));
            }
        }
        for at in 0..events.len().max(expected_events.len()) {
            let event = events.get(at).map(with_caller);
            let expected = expected_events.get(at).map(with_caller);
            if event != expected {
                return Err(format!("event {at} is {event:?}, and the model has {expected:?}"));
            }
        }
        Ok(())
    }
}

/// Pairs an event with its caller, because comparing owners only compares their labels.
fn with_caller(event: &Event) -> (&Event, Option<&str>) {
    (event, event.owner.caller())
}

/// The model only detects a cycle. The table may report any cycle that starts with a requested lock.
fn is_same_outcome(op: &Op, outcome: &Outcome, expected: &Outcome) -> bool {
    match (outcome, expected) {
        (Err(Rejection::Deadlock { cycle }), Err(Rejection::Deadlock { .. })) => {
            cycle.len() > 1 && requests(op, &cycle[0])
        }
        _ => outcome == expected,
    }
}

fn requests(op: &Op, name: &LockName) -> bool {
    match op.without_caller() {
        Op::Acquire(acquire) | Op::AcquireShare(acquire, _) | Op::AcquireInSession(acquire, ..) => {
            acquire.lock == *name
        }
        Op::AcquireWithOptions(attempt) | Op::AcquireRun(attempt, _) => attempt.acquire.lock == *name,
        Op::AcquireMany(acquire) => acquire.items.iter().any(|item| item.part.lock == *name),
        _ => false,
    }
}

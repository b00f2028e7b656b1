//! Measures the memory of a held lock.

use super::Fixture;
use crate::markdown::number;
use crate::outcome::{Bound, Outcome};
use crate::variant::RunError;

const LOCKS: usize = 1_000_000;

pub(super) async fn run(fixture: &Fixture) -> Result<Vec<Outcome>, RunError> {
    let report = fixture.fill(LOCKS).await?;
    Ok(vec![Outcome {
        what: format!("{} locks, one a call", number(report.locks as f64)),
        value: report.bytes_per_lock() as f64,
        unit: "bytes each".into(),
        bound: Bound::AtMost(344.0),
    }])
}

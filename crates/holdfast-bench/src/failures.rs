//! Counts failed requests.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::target::TargetError;

/// The failed requests of a measurement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failures {
    /// How many of each kind.
    pub by_kind: BTreeMap<String, u64>,
    /// The message of the first failure.
    pub first: Option<String>,
}

impl Failures {
    /// The total over all kinds.
    pub fn count(&self) -> u64 {
        self.by_kind.values().sum()
    }

    /// Records a failure.
    pub fn count_one(&mut self, error: &TargetError) {
        *self.by_kind.entry(error.kind().to_owned()).or_default() += 1;
        self.first.get_or_insert_with(|| error.to_string());
    }

    /// Adds the counts of `others`.
    pub fn add(&mut self, others: &Self) {
        for (kind, count) in &others.by_kind {
            *self.by_kind.entry(kind.clone()).or_default() += count;
        }
        self.first = self.first.take().or_else(|| others.first.clone());
    }
}

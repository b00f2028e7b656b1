//! Whether a goal is reached.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A goal with its measured value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Outcome {
    pub(crate) what: String,
    pub(crate) value: f64,
    /// What the value counts, or what it is a multiple of; empty if it is a plain ratio.
    pub(crate) unit: String,
    pub(crate) bound: Bound,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Bound {
    AtLeast(f64),
    AtMost(f64),
}

impl Outcome {
    pub(crate) fn is_reached(&self) -> bool {
        match self.bound {
            Bound::AtLeast(least) => self.value >= least,
            Bound::AtMost(most) => self.value <= most,
        }
    }

    /// The rounded value with its unit.
    pub(crate) fn shown(&self) -> String {
        let digits = if self.value < 100.0 && (self.value.fract() != 0.0 || self.unit.starts_with('×')) {
            2
        } else {
            0
        };
        format!("{:.digits$} {}", self.value, self.unit).trim_end().to_owned()
    }
}

impl fmt::Display for Bound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AtLeast(least) => write!(f, "at least {least}"),
            Self::AtMost(most) => write!(f, "at most {most}"),
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = if self.is_reached() { "reached" } else { "MISSED" };
        write!(f, "{verdict:<7}  {}: {} ({} is the goal)", self.what, self.shown(), self.bound)
    }
}

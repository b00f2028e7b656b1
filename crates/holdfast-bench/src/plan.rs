//! What is measured, and for how long.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// What each client does in its loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Workload {
    /// Like `Pairs` with one client: the latency without load.
    Single,
    /// Acquires and releases a lock that nobody else wants. One operation is a pair.
    Pairs,
    /// Waits for the one lock that all want, and gives it back at once. One operation is a hand-over.
    Hot,
    /// Holds a lock of its own and renews it.
    Renew,
    /// Holds a lock of its own and asks who holds it. The answer has to be linearizable.
    Reads,
    /// Acquires a lock of its own, three times renews it and asks who holds it, and releases it. One operation is all of that.
    Mix,
}

impl Workload {
    /// All workloads, the lightest first.
    pub const ALL: [Self; 6] = [Self::Single, Self::Pairs, Self::Hot, Self::Renew, Self::Reads, Self::Mix];

    /// The name on the command line and in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Single => "single",
            Self::Pairs => "pairs",
            Self::Hot => "hot",
            Self::Renew => "renew",
            Self::Reads => "reads",
            Self::Mix => "mix",
        }
    }

    /// What its rate counts.
    pub fn unit(self) -> &'static str {
        match self {
            Self::Single | Self::Pairs => "pairs",
            Self::Hot => "hand-overs",
            Self::Renew => "renewals",
            Self::Reads => "reads",
            Self::Mix => "lives",
        }
    }

    /// The number of clients that the workload uses, given the requested number.
    pub fn clients(self, asked: usize) -> usize {
        match self {
            Self::Single => 1,
            Self::Pairs | Self::Hot | Self::Renew | Self::Reads | Self::Mix => asked,
        }
    }
}

impl fmt::Display for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// One measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// What each client does.
    pub workload: Workload,
    /// How many of them.
    pub clients: usize,
    /// The total rate of an open loop, in operations a second. `None` is a closed loop.
    pub rate: Option<u32>,
    /// The duration of the warm-up.
    #[serde(rename = "warm_up_ms", with = "crate::millis")]
    pub warm_up: Duration,
    /// The duration of the measured phase.
    #[serde(rename = "measured_ms", with = "crate::millis")]
    pub measured: Duration,
}

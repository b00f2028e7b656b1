//! Errors from starting a system or running a measurement.

use holdfast_bench::TargetError;

use crate::system::System;

/// Why a measurement failed. It is only ever reported.
pub(crate) type RunError = Box<dyn std::error::Error>;

/// Why a system failed to start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StartError {
    #[error("cannot {0}: {1}")]
    Io(String, std::io::Error),
    #[error("{} does not grant locks after {seconds} s: {last}", system.title())]
    NotReady { system: System, seconds: u64, last: TargetError },
    #[error("process {number} has exited; its log ends with: {log}")]
    Exited { number: usize, log: String },
}

impl StartError {
    /// Returns a `map_err` adapter that records `what` as the failed operation.
    pub(crate) fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        |error| Self::Io(what, error)
    }
}

//! Why a demo cannot go on.

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

/// An error that aborts a demo. A failed check is not one.
#[derive(Debug, thiserror::Error)]
pub enum DemoError {
    /// A program could not be started.
    #[error("{} could not be started: {source}", .program.display())]
    NotStarted {
        /// What was to be started.
        program: OsString,
        /// Why not.
        source: io::Error,
    },
    /// The program that serves the cluster is not where cargo puts it.
    #[error("there is no {}: build the whole workspace first (cargo build --workspace)", .0.display())]
    NoProgram(PathBuf),
    /// An expected event timed out.
    #[error("{name} did not {what} within {} s", .timeout.as_secs_f64())]
    Timeout {
        /// Who.
        name: String,
        /// What, as a verb.
        what: String,
        /// How long it was waited for.
        timeout: Duration,
    },
    /// A worker ended before it did what it had to do.
    #[error("{name} had ended before it could {what}")]
    Ended {
        /// Who.
        name: String,
        /// What, as a verb.
        what: &'static str,
    },
    /// The workers exited without an expected line.
    #[error("{names} ended without saying \"{words}\"")]
    MissingLine {
        /// Who.
        names: String,
        /// How the line had to begin.
        words: String,
    },
    /// An IO error.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// An error specific to the example.
    #[error("{0}")]
    Other(String),
}

impl DemoError {
    /// Wraps an error specific to the example.
    pub fn other(error: impl std::fmt::Display) -> Self {
        Self::Other(error.to_string())
    }
}

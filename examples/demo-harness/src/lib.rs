//! The harness of the demos: worker processes, their output and the checks.
//!
//! Holdfast's users do not need it. A demo opens a [`Harness`], starts [`Worker`]s, waits for their output, checks it
//! and prints a verdict.

mod cluster;
mod credentials;
mod error;
mod harness;
mod pause;
mod run;
mod signals;
mod transcript;
mod worker;

pub use cluster::{Cluster, ClusterArgs};
pub use credentials::CredentialArgs;
pub use error::DemoError;
pub use harness::{Harness, OutputLine, TIMEOUT};
pub use pause::stop_here;
pub use run::run_demo;
pub use signals::shutdown_signal;
pub use transcript::Transcript;
pub use worker::Worker;

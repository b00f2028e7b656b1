//! Client histories of a lock service, and a checker of its guarantees.
//!
//! A history is JSON lines ([`mod@format`], docs/internals/history-format.md). The checks depend only on the service's
//! guarantees, read no clock and do no IO. They are sound: a correct history never fails. The verdict lists the checks
//! that were skipped.

mod attempt;
mod checks;
mod conditions;
mod describe;
pub mod format;
mod history;
mod holds;
mod html_report;
mod lease;
mod outages;
mod outcome;
mod read;
mod redis_locks;
mod request;
mod share;
mod timeline;
mod verdict;
mod write;

pub use checks::check;
pub use history::{Condition, History, HistoryError, Operation};
pub use html_report::html_report;
pub use outages::Outage;
pub use outcome::{Code, Holder, Outcome, Refusal, Success};
pub use read::read;
pub use request::{HoldOptions, Request};
pub use share::Mode;
pub use timeline::Timeline;
pub use verdict::{Check, Counts, SkippedCheck, Verdict, Violation};
pub use write::Writer;

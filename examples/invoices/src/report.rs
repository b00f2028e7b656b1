//! The lines that an instance prints.

#![expect(clippy::print_stdout, reason = "the output is the report of the run")]

use std::fmt;
use std::time::Duration;

use holdfast_client::api::HeldBy;
use holdfast_client::{AlreadyDone, ReleaseError};

use crate::store::{Invoice, Written};

/// The first word of the line printed after acquiring the lock.
pub const HOLDS: &str = "acquired";
/// … when it leaves the run to another instance.
pub const SKIPS: &str = "skipping";
/// … when it pauses between checking the lock and writing.
pub const PAUSES: &str = "pausing";
/// … when its work is done.
pub const RAN: &str = "finished";
/// … when the store refused its write.
pub const REFUSED: &str = "rejected";

/// One line.
#[derive(Debug)]
pub enum Report<'a> {
    /// This instance acquired the lock.
    Holds {
        /// The lock.
        lock: &'a str,
        /// The fencing token.
        fence: u64,
        /// The TTL of the lease.
        ttl: Duration,
    },
    /// Another instance has the lock.
    Skips {
        /// The lock.
        lock: &'a str,
        /// The current holder, if the cluster reported it.
        holder: Option<&'a HeldBy>,
    },
    /// Another instance has completed the scheduled run.
    AlreadyDone(&'a AlreadyDone),
    /// The instance has checked its lease and is about to pause.
    Pauses {
        /// Whose invoice comes next.
        customer: i64,
        /// The minimum time left on the lease.
        left: Duration,
    },
    /// The database accepted a write.
    Wrote(&'a Invoice, Written),
    /// The database rejected a write because its fence is stale.
    Refused {
        /// The invoice's customer, or `None` if the start of the run was rejected.
        customer: Option<i64>,
        /// The writer's fence.
        fence: u64,
        /// The highest fence that the database has seen.
        newest: u64,
    },
    /// The run is complete.
    Ran {
        /// Invoices that it wrote.
        new: u32,
        /// Invoices that were there already.
        already: u32,
    },
    /// The work is done, but the release was not confirmed.
    NotReleased(&'a ReleaseError),
}

impl Report<'_> {
    /// Prints the line.
    pub fn print(&self) {
        println!("{self}");
    }
}

impl fmt::Display for Report<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Holds { lock, fence, ttl } => {
                let (ttl_s, third_s) = (ttl.as_secs_f64(), ttl.as_secs_f64() / 3.0);
                write!(
                    f,
                    "{HOLDS} {lock} with fence {fence} (TTL {ttl_s:.1} s, renewed every {third_s:.1} s)"
                )
            }
            Self::Skips { lock, holder: Some(HeldBy { owner, fence, .. }) } => {
                write!(f, "{SKIPS} this run: {lock} is held by {owner} with fence {fence}")
            }
            Self::Skips { lock, holder: None } => write!(f, "{SKIPS} this run: {lock} is held"),
            Self::AlreadyDone(run) => write!(f, "{SKIPS} this run: {} has already completed it", run.owner),
            Self::Pauses { customer, left } => write!(
                f,
                "{PAUSES} just before the write for customer {customer}, with {:.2} s left on the lease",
                left.as_secs_f64()
            ),
            Self::Wrote(Invoice { customer, fence, .. }, Written::New) => {
                write!(f, "wrote the invoice for customer {customer} with fence {fence}")
            }
            Self::Wrote(Invoice { customer, .. }, Written::Already) => {
                write!(f, "customer {customer} already has an invoice")
            }
            Self::Refused { customer: Some(customer), fence, newest } => write!(
                f,
                "{REFUSED} by the database: the invoice for customer {customer} has stale fence {fence} \
                 (highest seen: {newest})"
            ),
            Self::Refused { customer: None, fence, newest } => {
                write!(
                    f,
                    "{REFUSED} by the database: this run has stale fence {fence} (highest seen: {newest})"
                )
            }
            Self::Ran { new, already } => {
                write!(f, "{RAN} invoicing: {new} written, {already} already existed")
            }
            Self::NotReleased(error) => write!(f, "could not release the lock: {error}"),
        }
    }
}

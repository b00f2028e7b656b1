//! Deterministic simulation testing: complete replicas run on one thread, with a seeded scheduler and a simulated
//! network, disk and clock.
//!
//! The replicas run production code, and this crate implements the environment that `holdfast_replica::runtime::env`
//! defines. A seed determines a plan of workloads and faults. After the faults heal, the invariants are checked against
//! the clients' history and the applied log. The same plan must always produce a byte-identical trace, so that a
//! failure can be replayed and shrunk.

mod attempt;
mod clients;
mod cluster;
pub mod coverage;
#[cfg(test)]
mod directed;
mod disk;
#[cfg(test)]
mod distance;
mod executor;
#[cfg(test)]
mod fast_elections;
mod faults;
mod history;
mod invariants;
mod job;
mod journal;
mod key_history;
mod lock_kind;
mod network;
mod operator;
mod partitions;
mod plan;
#[cfg(test)]
mod preferred_leader;
#[cfg(test)]
mod rollbacks;
mod run;
mod runtime;
#[cfg(test)]
mod scenario;
mod shrink;
mod situations;
#[cfg(test)]
mod slow_followers;
mod triggers;
mod upstream;
mod usage;
#[cfg(test)]
mod waiters_and_snapshots;
mod wall_clocks;
mod watchers;
mod workload;

pub use self::executor::Trace;
pub use self::invariants::Violation;
pub use self::plan::{Plan, Profile, Reduction, Step};
pub use self::run::{Report, Totals, simulate};
pub use self::shrink::{Shrunk, shrink};

/// Enables the named bug for runs on this thread. Returns false if no bug has that name.
#[cfg(feature = "planted-bugs")]
pub fn plant(name: &str) -> bool {
    use holdfast_core::planted::Bug;

    let bug = Bug::ALL.into_iter().find(|bug| format!("{bug:?}") == name);
    holdfast_core::planted::plant(bug);
    bug.is_some()
}

/// No bug can be planted in this build.
#[cfg(not(feature = "planted-bugs"))]
pub fn plant(_: &str) -> bool {
    false
}

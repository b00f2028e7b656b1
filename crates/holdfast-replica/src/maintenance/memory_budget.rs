//! Keeps the lock table within the memory of the smallest voter.
//!
//! Every node holds the same table, so all nodes would run out of memory together. Each node therefore compares the
//! table's estimated size with a budget before it proposes a command that adds state. This is not a replicated rule: a
//! committed command is always applied, and a table of any size is loaded.
//!
//! Nodes ask the voters for their budgets, because clients could otherwise fill a small node through a large one. The
//! same reports carry the table's size, because a follower that lags behind still forwards commands.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_core::Growth;
use openraft_rt::Instant as _;

use crate::apply::effects::Effects;
use crate::leader::reports::Reports;
use crate::propose::error::RequestError;
use crate::runtime::env::{NodeId, Runtime};
use crate::runtime::local_node::LocalNode;

const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// A voter's report applies for this long, so that a busy voter stays protected if it misses a few requests.
const REPORT_TTL: Duration = Duration::from_secs(10);
const WARNING_PERCENT: u64 = 80;
const HOLDER_ALLOWANCE: Allowance = Allowance { budget_divisor: 32, bytes_min: 1 << 20 };
/// This is the larger one, so that other writes cannot use up the room for releases.
const RELEASE_ALLOWANCE: Allowance = Allowance { budget_divisor: 8, bytes_min: 8 << 20 };

/// The budget that this node enforces.
pub(crate) struct MemoryBudget {
    node: Arc<LocalNode>,
    effects: Arc<Effects>,
    reported: Mutex<Reported>,
    headroom: Headroom,
}

/// One node's budget. Budgets are ordered by size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Budget {
    pub(crate) bytes: u64,
    pub(crate) node: NodeId,
}

/// The summary of the other voters' reports.
#[derive(Clone, Copy, Default)]
struct Reported {
    smallest: Option<Budget>,
    /// The highest applied index, and the table's size at that index.
    latest: (u64, u64),
}

/// The table's size, and the smallest budget.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Usage {
    pub(crate) bytes: u64,
    pub(crate) budget: Budget,
}

impl Usage {
    pub(crate) fn is_full(self) -> bool {
        self.bytes >= self.budget.bytes
    }

    pub(crate) fn is_nearly_full(self) -> bool {
        self.bytes.saturating_mul(100) >= self.budget.bytes.saturating_mul(WARNING_PERCENT)
    }
}

impl MemoryBudget {
    pub(crate) fn new(node: Arc<LocalNode>, effects: Arc<Effects>) -> Self {
        Self { node, effects, reported: Mutex::default(), headroom: Headroom::new() }
    }

    /// Returns `None` if neither this node nor a responding voter has a budget.
    pub(crate) fn usage(&self) -> Option<Usage> {
        let Reported { smallest, latest: (index, reported_bytes) } =
            *self.reported.lock().expect("the mutex is not poisoned");
        let own = self.node.table_bytes_max.get().map(|bytes| Budget { bytes, node: self.node.id });
        let budget = own.into_iter().chain(smallest).min()?;
        let bytes = self.effects.table_bytes.load(Ordering::Relaxed);
        let is_outdated = reported_bytes > bytes && index > self.effects.progress.get().position.index;
        Some(Usage { bytes: if is_outdated { reported_bytes } else { bytes }, budget })
    }

    /// Rejects a command for which the table has no room. `growth` is called only if the table is full.
    pub(crate) fn check(&self, growth: impl FnOnce() -> Growth) -> Result<(), RequestError> {
        let Some(usage) = self.usage().filter(|usage| usage.is_full()) else {
            self.headroom.reset();
            return Ok(());
        };
        match growth() {
            Growth::None => Ok(()),
            Growth::ForRelease if self.headroom.admit(usage, RELEASE_ALLOWANCE) => Ok(()),
            Growth::ForHolder if self.headroom.admit(usage, HOLDER_ALLOWANCE) => Ok(()),
            Growth::ForRelease | Growth::ForHolder | Growth::NewState => {
                Err(RequestError::TableFull { node: usage.budget.node, budget_bytes: usage.budget.bytes })
            }
        }
    }

    /// Keeps the other voters' reports up to date. Older releases report no budget.
    pub(crate) async fn follow_voters<R: Runtime>(self: Arc<Self>, reports: Arc<Reports<R>>) {
        let mut known = BTreeMap::new();
        loop {
            let voters = reports.consensus.membership().voters();
            let mut peers = reports.consensus.others();
            peers.retain(|peer| voters.contains(&peer.node));
            let responses = join_all(peers.iter().map(|peer| reports.of(peer))).await;
            let now = R::Instant::now();
            known.extend(
                peers.iter().zip(responses).filter_map(|(peer, report)| Some((peer.node, (now, report?)))),
            );
            known.retain(|node, (at, _)| voters.contains(node) && now < *at + REPORT_TTL);
            let budgets = known.iter().filter_map(|(node, (_, report))| {
                Some(Budget { bytes: report.table?.bytes_max?, node: *node })
            });
            let sizes =
                known.values().filter_map(|(_, report)| Some((report.applied_index, report.table?.bytes)));
            *self.reported.lock().expect("the mutex is not poisoned") =
                Reported { smallest: budgets.min(), latest: sizes.max().unwrap_or_default() };
            // A new node learns its peers within moments, and must not serve for long without their budgets.
            R::sleep(if voters.is_empty() { REFRESH_INTERVAL / 10 } else { REFRESH_INTERVAL }).await;
        }
    }
}

/// The room for existing holders in a full table.
///
/// It starts at the smallest size at which a holder found the table full. If it started at the budget, a table that is
/// far over its budget after an upgrade would have none.
struct Headroom {
    start_bytes: AtomicU64,
}

/// How far one kind of command may grow a full table.
#[derive(Clone, Copy)]
struct Allowance {
    budget_divisor: u64,
    bytes_min: u64,
}

impl Headroom {
    fn new() -> Self {
        Self { start_bytes: u64::MAX.into() }
    }

    fn reset(&self) {
        self.start_bytes.store(u64::MAX, Ordering::Relaxed);
    }

    fn admit(&self, Usage { bytes, budget }: Usage, allowance: Allowance) -> bool {
        let used = bytes.saturating_sub(self.start_bytes.fetch_min(bytes, Ordering::Relaxed));
        used < (budget.bytes / allowance.budget_divisor).max(allowance.bytes_min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holders_have_bounded_headroom_however_far_the_table_is_over_its_budget() {
        let headroom = Headroom::new();
        let admit = |mib: u64| {
            headroom.admit(
                Usage { bytes: mib << 20, budget: Budget { bytes: 128 << 20, node: 1 } },
                HOLDER_ALLOWANCE,
            )
        };
        assert_eq!([300, 303, 304].map(admit), [true, true, false]);
        assert_eq!([128, 131, 132].map(admit), [true, true, false]);
    }
}

//! Cluster versions, which let old and new binaries work in one cluster.
//!
//! A binary supports a [`VersionRange`]. The cluster is at one replicated [`ClusterVersion`], which is raised once every
//! member supports the next one and never goes back. A new command, record or rule is used only from its version on.
//! Until then each member can return to its previous binary.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The version of a cluster's formats and rules, from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterVersion(pub u16);

impl ClusterVersion {
    /// The oldest version.
    pub const FIRST: Self = Self(1);
    /// Adds the access policy, callers and their quotas, reporting of revoked holds in session renewals, and restarting an
    /// attempt whose grant was abandoned.
    pub const SECOND: Self = Self(2);
    /// Adds the slots of permits, the key space, the prefixes that a cluster owns, and tokens in the access policy.
    pub const THIRD: Self = Self(3);
    /// Bounds the expiries of one entry. Adds corrections of the Unix time, the bytes of each caller's keys, and copies of keys.
    pub const FOURTH: Self = Self(4);
    /// Adds records of a take-over from Redis and of how far back a node's history reaches.
    pub const FIFTH: Self = Self(5);
    /// Grants locks in the same order on every replica after a multi-lock waiter has retried at another node.
    pub const SIXTH: Self = Self(6);
    /// Adds the command that clears a completed run, and lets a proclamation claim a multi-lock grant.
    pub const SEVENTH: Self = Self(7);
    /// Lets a slow run dismiss its standbys, and leaves campaigns out of deadlock detection.
    pub const EIGHTH: Self = Self(8);
    /// Begins the period of a `once` job with its first call, and reports whether a hold completed its run.
    pub const NINTH: Self = Self(9);
}

/// The version that introduced each feature. Use these names to check whether a cluster has the feature.
impl ClusterVersion {
    /// The access policy, and callers with their quotas.
    pub const ACCESS_CONTROL: Self = Self::SECOND;
    /// A session's renewal reports its revoked holds.
    pub const REVOKED_HOLD_REPORTS: Self = Self::SECOND;
    /// An attempt whose grant was abandoned can start again with the same token.
    pub const RESTART_AFTER_ABANDON: Self = Self::SECOND;

    /// The permits of a semaphore have slot numbers.
    pub const SLOTS: Self = Self::THIRD;
    /// Redis keys and transactions.
    pub const KEY_SPACE: Self = Self::THIRD;
    /// A cluster can be restricted to some prefixes of lock names.
    pub const OWNED_PREFIXES: Self = Self::THIRD;
    /// The statistics of the last hour are replicated.
    pub const REPLICATED_ACTIVITY: Self = Self::THIRD;
    /// An operator can end a session.
    pub const FORCE_END_SESSION: Self = Self::THIRD;
    /// Every member responds to queries from the service layer of its peers.
    pub const PEER_QUERIES: Self = Self::THIRD;

    /// One log entry processes a bounded number of deadlines.
    pub const BOUNDED_EXPIRY: Self = Self::FOURTH;
    /// The Unix time of the key space follows the wall clocks of a quorum.
    pub const QUORUM_TIME: Self = Self::FOURTH;
    /// A key can expire at a Unix time.
    pub const ABSOLUTE_EXPIRY: Self = Self::FOURTH;
    /// A transaction can copy a key.
    pub const KEY_COPIES: Self = Self::FOURTH;
    /// Keys count towards their caller's quota.
    pub const KEY_QUOTAS: Self = Self::FOURTH;
    /// The migration from Redis.
    pub const REDIS_MIGRATION: Self = Self::FOURTH;
    /// The leader transfers leadership to a voter with a higher priority.
    pub const LEADER_PRIORITIES: Self = Self::FOURTH;
    /// Every member responds to queries about its Redis subscriptions.
    pub const PUBSUB_QUERIES: Self = Self::FOURTH;

    /// A migration from Redis records the keys that it copied, where it wrote, and which cluster confirmed it.
    pub const MIGRATION_RECORDS: Self = Self::FIFTH;
    /// A node records how far back its lock history reaches.
    pub const HISTORY_HORIZON: Self = Self::FIFTH;

    /// The order of grants does not depend on whether a replica has loaded a snapshot.
    pub const CONSISTENT_GRANT_ORDER: Self = Self::SIXTH;

    /// An operator can clear a completed run.
    pub const CLEAR_RUN: Self = Self::SEVENTH;
    /// A proclamation at any lock of a multi-lock grant claims the whole grant, as a renewal does.
    pub const PROCLAIM_CLAIMS_ALL_LOCKS: Self = Self::SEVENTH;

    /// A run dismisses its standbys even if it completes after its period, and the table remembers their tokens.
    pub const DISMISSALS: Self = Self::EIGHTH;
    /// A campaign has its own command, and deadlock detection ignores its wait.
    pub const CAMPAIGNS: Self = Self::EIGHTH;

    /// A `once` request can say when its call began, and the event that ends a `once` hold says whether it completed its run.
    pub const CALL_TIMES: Self = Self::NINTH;
}

impl Default for ClusterVersion {
    fn default() -> Self {
        Self::FIRST
    }
}

impl fmt::Display for ClusterVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The cluster versions that a binary supports: all from the oldest to the newest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionRange {
    /// The oldest supported version.
    pub oldest: ClusterVersion,
    /// The newest supported version.
    pub newest: ClusterVersion,
}

impl VersionRange {
    /// The versions that this binary supports.
    pub const SUPPORTED: Self = Self { oldest: ClusterVersion::FIRST, newest: ClusterVersion::NINTH };

    /// Whether the range includes this version.
    pub fn contains(self, version: ClusterVersion) -> bool {
        (self.oldest..=self.newest).contains(&version)
    }

    /// The highest version in both ranges, or `None` if they do not overlap.
    pub fn common(self, other: Self) -> Option<ClusterVersion> {
        let chosen = self.newest.min(other.newest);
        (self.contains(chosen) && other.contains(chosen)).then_some(chosen)
    }
}

impl Default for VersionRange {
    fn default() -> Self {
        Self::SUPPORTED
    }
}

impl fmt::Display for VersionRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.oldest == self.newest {
            true => write!(f, "version {}", self.oldest),
            false => write!(f, "versions {} to {}", self.oldest, self.newest),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(oldest: u16, newest: u16) -> VersionRange {
        VersionRange { oldest: ClusterVersion(oldest), newest: ClusterVersion(newest) }
    }

    #[test]
    fn the_common_version_is_the_highest_that_both_have() {
        let numbers = || 0..6_u16;
        for (a, b) in numbers().flat_map(|a| numbers().map(move |b| (a, b))) {
            for (c, d) in numbers().flat_map(|c| numbers().map(move |d| (c, d))) {
                let highest = (a..=b).rev().find(|version| (c..=d).contains(version));
                assert_eq!(
                    range(a, b).common(range(c, d)),
                    highest.map(ClusterVersion),
                    "{a}..={b} {c}..={d}"
                );
            }
        }
    }
}

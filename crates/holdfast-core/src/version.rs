//! Versions of what the members of a cluster say to each other and write down, so that old and new programs can be
//! members of one cluster.
//!
//! A program speaks a [`VersionRange`]. The cluster is at one [`ClusterVersion`], which is replicated, rises by
//! [`Op::RaiseVersion`] once every member speaks the next one, and never goes back. Whatever a version has brought (a
//! command, a record, a rule) is written and used from that version on only: until then each member can go back to the
//! program that it had before.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::command::Op;
use crate::outcome::{Answer, Outcome};
use crate::table::LockTable;

/// What a cluster works by: from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterVersion(pub u16);

impl ClusterVersion {
    /// What a cluster is born with.
    pub const FIRST: Self = Self(1);
    /// Only for tests, which need something that comes after what there is.
    #[cfg(feature = "next-version")]
    pub const NEXT: Self = Self(2);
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

/// The cluster versions that a program speaks: all from the oldest to the newest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionRange {
    /// The lowest.
    pub oldest: ClusterVersion,
    /// The highest.
    pub newest: ClusterVersion,
}

impl VersionRange {
    /// What this program speaks.
    #[cfg(not(feature = "next-version"))]
    pub const HERE: Self = Self { oldest: ClusterVersion::FIRST, newest: ClusterVersion::FIRST };
    /// What this program speaks.
    #[cfg(feature = "next-version")]
    pub const HERE: Self = Self { oldest: ClusterVersion::FIRST, newest: ClusterVersion::NEXT };

    /// Whether it has this version.
    pub fn contains(self, version: ClusterVersion) -> bool {
        (self.oldest..=self.newest).contains(&version)
    }

    /// The highest version that both have; none if they have none in common.
    pub fn common(self, other: Self) -> Option<ClusterVersion> {
        let chosen = self.newest.min(other.newest);
        (self.contains(chosen) && other.contains(chosen)).then_some(chosen)
    }
}

impl Default for VersionRange {
    fn default() -> Self {
        Self::HERE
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

impl Op {
    /// The version that has brought the operation, with everything that is in this one: it gets into the log from that
    /// version on.
    ///
    /// Whoever adds a variant, here or to what operations are made of, says here since when.
    pub fn since(&self) -> ClusterVersion {
        match self {
            Self::Acquire(_)
            | Self::Renew { .. }
            | Self::Release { .. }
            | Self::Abandon { .. }
            | Self::Unclaim { .. }
            | Self::NodeHeartbeat { .. }
            | Self::Register { .. }
            | Self::Found { .. }
            | Self::AcquireShare(..)
            | Self::SetLimit { .. }
            | Self::Proclaim { .. }
            | Self::HandOver { .. }
            | Self::AcquireMany(_)
            | Self::RenewMany { .. }
            | Self::ReleaseMany { .. }
            | Self::AcquireInSession(..)
            | Self::OpenSession { .. }
            | Self::RenewSession(_)
            | Self::EndSession(_)
            | Self::ForceRelease { .. }
            | Self::ForceLeave { .. }
            | Self::TellWallClock { .. }
            | Self::AcquireWithOptions(_)
            | Self::ReleaseDone { .. }
            | Self::RaiseVersion { .. }
            | Self::Reopen { .. } => ClusterVersion::FIRST,
            #[cfg(feature = "next-version")]
            Self::Mark => ClusterVersion::NEXT,
        }
    }
}

impl LockTable {
    /// The version that the cluster is at.
    pub fn version(&self) -> ClusterVersion {
        self.version
    }

    /// It never goes back: a leader that says less is a late one.
    pub(crate) fn raise_version(&mut self, to: ClusterVersion) -> Outcome {
        self.version = self.version.max(to);
        Ok(Answer::Done)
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

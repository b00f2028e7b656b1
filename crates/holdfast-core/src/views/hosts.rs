//! The hosts whose holds are overdue or have expired.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::values::host::host_of;
use crate::views::timeline::RANKED_MAX;

/// The maximum number of distinct hosts in one lock report.
const HOSTS_MAX: usize = 10_000;

/// The overdue and the expired holds of one host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostRow {
    /// See [`host_of`].
    pub host: String,
    /// Its holds whose renewal is overdue.
    pub overdue: u64,
    /// The time until the host's last overdue hold expires.
    pub expires_in_ms: Option<u64>,
    /// The first lock with one of those holds, by name.
    pub first_overdue_lock: Option<String>,
    /// The number of locks whose latest expiry in the last hour was a hold of this host.
    pub lost: u64,
    /// The time since the latest of those losses.
    pub lost_ms_ago: Option<u64>,
    /// The first of those locks, by name.
    pub first_lost_lock: Option<String>,
}

/// Sums up holds by host. The locks must be added in the order of their names.
#[derive(Default)]
pub(super) struct Hosts<'a>(BTreeMap<&'a str, HostRow>);

impl<'a> Hosts<'a> {
    pub(super) fn add_overdue(&mut self, label: &'a str, lock: &str, left_ms: u64) {
        if let Some(row) = self.row(label) {
            row.overdue += 1;
            row.first_overdue_lock.get_or_insert_with(|| lock.into());
            row.expires_in_ms = row.expires_in_ms.max(Some(left_ms));
        }
    }

    pub(super) fn add_lost(&mut self, label: &'a str, lock: &str, age_ms: u64) {
        if let Some(row) = self.row(label) {
            row.lost += 1;
            row.first_lost_lock.get_or_insert_with(|| lock.into());
            row.lost_ms_ago = Some(row.lost_ms_ago.map_or(age_ms, |latest| latest.min(age_ms)));
        }
    }

    fn row(&mut self, label: &'a str) -> Option<&mut HostRow> {
        let host = host_of(label);
        if self.0.len() == HOSTS_MAX {
            return self.0.get_mut(host);
        }
        let new = || HostRow { host: host.into(), ..HostRow::default() };
        Some(self.0.entry(host).or_insert_with(new))
    }

    /// Returns the worst hosts and the total number of hosts.
    pub(super) fn finish(self) -> (Vec<HostRow>, u64) {
        let mut rows: Vec<_> = self.0.into_values().collect();
        let total = rows.len() as u64;
        rows.sort_by_key(|row| Reverse((row.overdue, row.lost)));
        rows.truncate(RANKED_MAX);
        (rows, total)
    }
}

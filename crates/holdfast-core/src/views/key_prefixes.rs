//! Counts the keys of the Redis port by the segments of their names.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::activity::recent::first_segment;
use crate::views::filter::NameRange;
use crate::views::scan::LockScan;
use crate::views::timeline::RANKED_MAX;

/// The maximum number of distinct prefixes that are counted.
const PREFIXES_MAX: usize = 10_000;

/// The keys below one prefix.
#[derive(Debug, Default)]
pub struct KeyPrefixes {
    /// The totals for all keys under the prefix.
    pub totals: KeyTotals,
    /// The child prefixes that use the most bytes.
    pub largest: Vec<(String, KeyTotals)>,
}

/// Totals for a group of keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyTotals {
    /// The number of keys.
    pub keys: u64,
    /// The number of keys acquired as locks.
    pub taken: u64,
    /// The number of keys without a TTL.
    pub never_expiring: u64,
    /// The bytes counted towards the size limit of the key space.
    pub bytes: u64,
}

impl LockScan {
    /// Visits the keys of all databases, and counts those in the ranges by the segment that follows `parent`.
    pub fn key_prefixes(&self, ranges: &[NameRange], parent: &str) -> KeyPrefixes {
        let mut totals = KeyTotals::default();
        let mut children = BTreeMap::<String, KeyTotals>::new();
        for (key, entry) in &self.keys {
            let name = String::from_utf8_lossy(key.name());
            if !ranges.iter().any(|range| range.contains(&name)) {
                continue;
            }
            let add = |totals: &mut KeyTotals| {
                totals.keys += 1;
                totals.taken += u64::from(entry.redis_lock.is_some());
                totals.never_expiring += u64::from(entry.deadline().is_none());
                totals.bytes += entry.cost(key);
            };
            add(&mut totals);
            let Some(segment) = name.strip_prefix(parent).and_then(first_segment) else { continue };
            let child = &name[..parent.len() + segment.len()];
            if let Some(known) = children.get_mut(child) {
                add(known);
            } else if children.len() < PREFIXES_MAX {
                add(children.entry(child.into()).or_default());
            }
        }
        let mut largest: Vec<_> = children.into_iter().collect();
        largest.sort_by_key(|(_, totals)| Reverse(totals.bytes));
        largest.truncate(RANKED_MAX);
        KeyPrefixes { totals, largest }
    }
}

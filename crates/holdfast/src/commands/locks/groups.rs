//! Finds the largest groups in a long list, such as the owners with the most holds.
//!
//! The number of groups is bounded, because a command may run in the container of a node that is short of memory.

use std::cmp::Reverse;
use std::collections::BTreeMap;

/// A tally for each group. Beyond `MAX` groups, the smaller half is forgotten, so a count can be too low.
#[derive(Default)]
pub(super) struct Groups<T, const MAX: usize> {
    tallies: BTreeMap<String, T>,
    /// Whether any group was forgotten.
    pub(super) is_truncated: bool,
}

/// What is counted for one group.
pub(super) trait Tally: Default {
    /// The number by which groups are ranked.
    fn total(&self) -> u64;
}

impl Tally for u64 {
    fn total(&self) -> u64 {
        *self
    }
}

impl<T: Tally, const MAX: usize> Groups<T, MAX> {
    pub(super) fn entry(&mut self, group: &str) -> &mut T {
        if self.tallies.len() == MAX && !self.tallies.contains_key(group) {
            let mut all: Vec<_> = std::mem::take(&mut self.tallies).into_iter().collect();
            all.sort_by_key(|(_, tally)| Reverse(tally.total()));
            self.tallies.extend(all.into_iter().take(MAX / 2));
            self.is_truncated = true;
        }
        self.tallies.entry(group.into()).or_default()
    }

    /// All groups, largest first. Groups of the same size are sorted by name.
    pub(super) fn largest(&self) -> impl Iterator<Item = (&str, &T)> {
        let mut all: Vec<_> = self.tallies.iter().map(|(group, tally)| (group.as_str(), tally)).collect();
        all.sort_by_key(|(_, tally)| Reverse(tally.total()));
        all.into_iter()
    }
}

/// The start of a name, up to and including the first separator after `parent`.
pub(super) fn next_prefix<'a>(name: &'a str, parent: &str) -> Option<&'a str> {
    let end = name.strip_prefix(parent)?.find(['/', ':', '-', '_', '.'])?;
    Some(&name[..=parent.len() + end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_group_is_found_among_more_groups_than_are_kept() {
        let mut groups = Groups::<u64, 100>::default();
        for number in 0..200 {
            *groups.entry(&number.to_string()) += 1;
            if number >= 100 {
                *groups.entry("leak") += 1;
            }
        }
        assert!(groups.is_truncated && groups.tallies.len() <= 100);
        assert_eq!(groups.largest().next(), Some(("leak", &100)));
    }
}

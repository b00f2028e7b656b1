//! The names that a cluster owns, when several clusters divide the names by prefix.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::values::text::{LockName, NameError, check_text};

/// The prefixes of the cluster, with their revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnedPrefixes {
    /// Rises by one with each change. At 0 the cluster owns every name.
    pub revision: u64,
    /// The prefixes.
    pub prefixes: Prefixes,
}

/// The names that a cluster owns. The longest matching prefix wins, and a name that matches no prefix is foreign.
///
/// The default owns every name. Clones share their memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Entries", into = "Entries")]
pub struct Prefixes(Arc<[(Prefix, Ownership)]>);

type Entries = Vec<(Prefix, Ownership)>;

/// Whether the names with a prefix belong to this cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ownership {
    /// The names belong to this cluster.
    Own,
    /// The names do not belong to this cluster.
    Foreign,
}

/// Why prefixes cannot be combined.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PrefixesError {
    /// Over [`Prefixes::COUNT_MAX`] or [`Prefixes::BYTES_MAX`].
    #[error("may have at most {} prefixes, with {} bytes in total", Prefixes::COUNT_MAX, Prefixes::BYTES_MAX)]
    TooMany,
    /// The same prefix is owned and foreign.
    #[error("must not include \"{0}\", which is also an exception")]
    Contradiction(Prefix),
}

impl Prefixes {
    /// The maximum number of prefixes, including exceptions.
    pub const COUNT_MAX: usize = 1_000;
    /// The maximum total size of all prefixes, in bytes.
    pub const BYTES_MAX: usize = 24 * 1024;

    /// Checks the limits. The order of the entries, and repeated ones, make no difference.
    pub fn new(entries: impl IntoIterator<Item = (Prefix, Ownership)>) -> Result<Self, PrefixesError> {
        let mut sorted = BTreeMap::new();
        for (prefix, ownership) in entries {
            if sorted.insert(prefix.clone(), ownership).is_some_and(|former| former != ownership) {
                return Err(PrefixesError::Contradiction(prefix));
            }
        }
        let bytes: usize = sorted.keys().map(|prefix| prefix.0.len()).sum();
        if sorted.len() > Self::COUNT_MAX || bytes > Self::BYTES_MAX {
            return Err(PrefixesError::TooMany);
        }
        Ok(Self(sorted.into_iter().collect()))
    }

    /// Whether the cluster may grant this name.
    pub fn owns(&self, name: impl AsRef<[u8]>) -> bool {
        self.owned_prefix_of(name.as_ref()).is_some()
    }

    /// The owned prefixes or the exceptions, in order.
    pub fn listed(&self, ownership: Ownership) -> impl Iterator<Item = &Prefix> {
        self.0.iter().filter(move |(_, of)| *of == ownership).map(|(prefix, _)| prefix)
    }

    /// The same prefixes, but every name that starts with `prefix` has this ownership.
    pub fn with(&self, prefix: &Prefix, ownership: Ownership) -> Result<Self, PrefixesError> {
        let others =
            Self(self.0.iter().filter(|(other, _)| !other.0.starts_with(&prefix.0)).cloned().collect());
        match others.owns(&prefix.0) == (ownership == Ownership::Own) {
            true => Ok(others),
            false => Self::new(others.0.iter().cloned().chain([(prefix.clone(), ownership)])),
        }
    }

    /// The foreign names of a sorted collection that start with `prefix`. `first_from` returns the collection's first
    /// name from a bound on. Owned names are skipped range by range, so their number does not matter.
    pub(crate) fn foreign_names(
        &self,
        prefix: &str,
        first_from: impl Fn(Bound<&str>) -> Option<LockName>,
    ) -> impl Iterator<Item = LockName> {
        let mut from = Bound::Included(prefix.to_owned());
        std::iter::from_fn(move || {
            loop {
                let name = first_from(from.as_ref().map(String::as_str));
                let name = name.filter(|name| name.as_str().starts_with(prefix))?;
                let Some(owned) = self.owned_prefix_of(name.as_str().as_bytes()) else {
                    from = Bound::Excluded(name.to_string());
                    return Some(name);
                };
                from = self.end_of_owned_range(owned, name.as_str());
            }
        })
    }

    /// A bound after `name`, up to which all names are owned through the same prefix.
    fn end_of_owned_range(&self, owned: &Prefix, name: &str) -> Bound<String> {
        let next_entry = self.0.get(self.0.partition_point(|(prefix, _)| prefix.as_str() <= name));
        let end = format!("{}{}", owned.0, char::MAX);
        match next_entry.map_or(end.as_str(), |(next, _)| next.as_str().min(&end)) {
            end if end > name => Bound::Included(end.to_owned()),
            _ => Bound::Excluded(name.to_owned()),
        }
    }

    /// The longest matching prefix, if the cluster owns it.
    fn owned_prefix_of(&self, mut name: &[u8]) -> Option<&Prefix> {
        loop {
            let (prefix, ownership) =
                self.0[..self.0.partition_point(|(prefix, _)| prefix.0.as_bytes() <= name)].last()?;
            let common = prefix.0.bytes().zip(name).take_while(|(a, b)| a == *b).count();
            if common == prefix.0.len() {
                return (*ownership == Ownership::Own).then_some(prefix);
            }
            // A prefix of the name sorts before this entry, so it is a prefix of what the two have in common.
            name = &name[..common];
        }
    }
}

impl Default for Prefixes {
    fn default() -> Self {
        Self(Arc::new([(Prefix::default(), Ownership::Own)]))
    }
}

impl TryFrom<Entries> for Prefixes {
    type Error = PrefixesError;

    fn try_from(entries: Entries) -> Result<Self, PrefixesError> {
        Self::new(entries)
    }
}

impl From<Prefixes> for Entries {
    fn from(prefixes: Prefixes) -> Self {
        prefixes.0.to_vec()
    }
}

/// A lock name prefix, written with a trailing `*`. The default, `*`, matches every name.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Prefix(String);

impl Prefix {
    /// Parses a prefix with an optional trailing `*`. Rejects an empty string, so that an unset variable does not match every
    /// name.
    pub fn parse(text: &str) -> Result<Self, NameError> {
        if text == "*" {
            return Ok(Self::default());
        }
        let prefix = text.strip_suffix('*').unwrap_or(text);
        check_text(prefix, LockName::LEN_MAX)?;
        Ok(Self(prefix.into()))
    }

    /// The prefix without its `*`.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Prefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}*", self.0)
    }
}

impl TryFrom<String> for Prefix {
    type Error = NameError;

    fn try_from(text: String) -> Result<Self, NameError> {
        Self::parse(&text)
    }
}

impl From<Prefix> for String {
    fn from(prefix: Prefix) -> Self {
        prefix.to_string()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const PREFIXES: [&str; 6] = ["", "a", "ab", "aba", "b", "bé"];

    /// Every lock name made of one to three of the characters in `parts`.
    fn names() -> BTreeSet<LockName> {
        let parts = ["", "a", "b", "é", "ê", "\u{10ffff}"];
        let texts = (0..216).map(|n| [parts[n % 6], parts[n / 6 % 6], parts[n / 36]].concat());
        texts.filter_map(|text| LockName::new(&text).ok()).collect()
    }

    /// Every way in which each of `PREFIXES` is absent, owned or foreign.
    fn tables() -> impl Iterator<Item = Prefixes> {
        let choices = [None, Some(Ownership::Own), Some(Ownership::Foreign)];
        (0..729_usize).map(move |n| {
            let entry =
                |(at, text): (u32, &str)| Some((Prefix(text.into()), choices[n / 3_usize.pow(at) % 3]?));
            Prefixes::new((0..).zip(PREFIXES).filter_map(entry)).unwrap()
        })
    }

    #[test]
    fn the_longest_prefix_decides_and_a_scan_finds_exactly_the_foreign_names() {
        let names = names();
        for table in tables() {
            let is_foreign = |name: &&LockName| {
                let longest = table.0.iter().rfind(|(prefix, _)| name.as_str().starts_with(&prefix.0));
                longest.is_none_or(|(_, ownership)| *ownership == Ownership::Foreign)
            };
            let first_from =
                |from: Bound<&str>| names.range::<str, _>((from, Bound::Unbounded)).next().cloned();
            for prefix in ["", "a"] {
                let within = names.iter().filter(|name| name.as_str().starts_with(prefix));
                assert!(
                    table.foreign_names(prefix, first_from).eq(within.filter(is_foreign).cloned()),
                    "{table:?}"
                );
            }
        }
    }

    #[test]
    fn a_change_of_one_prefix_leaves_all_other_names_as_they_were() {
        let names = names();
        for (table, ownership) in
            tables().flat_map(|table| [(table.clone(), Ownership::Own), (table, Ownership::Foreign)])
        {
            let changed = table.with(&Prefix("ab".into()), ownership).unwrap();
            for name in names.iter().map(LockName::as_str) {
                let expected =
                    if name.starts_with("ab") { ownership == Ownership::Own } else { table.owns(name) };
                assert_eq!(changed.owns(name), expected, "{name} in {table:?}");
            }
        }
    }

    #[test]
    fn contradictory_empty_or_too_many_prefixes_are_rejected() {
        let prefix = |text: &str| Prefix::parse(text).unwrap();
        let both = [(prefix("a/"), Ownership::Own), (prefix("a/*"), Ownership::Foreign)];
        assert_eq!(Prefixes::new(both), Err(PrefixesError::Contradiction(prefix("a/"))));
        assert_eq!(Prefix::parse(""), Err(NameError::Empty));
        for (count, width) in [(Prefixes::COUNT_MAX + 1, 4), (49, 512)] {
            let entries = (0..count).map(|n| (prefix(&format!("{n:width$}")), Ownership::Own));
            assert_eq!(Prefixes::new(entries), Err(PrefixesError::TooMany));
        }
    }
}

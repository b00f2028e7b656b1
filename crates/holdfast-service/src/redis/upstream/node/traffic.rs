//! Records the names of forwarded keys. To save memory, only a few examples of similar names such as `order:17` are kept.

use std::collections::{BTreeSet, HashMap};

use holdfast_core::keys::{Blob, Key};
use holdfast_core::upstream::{TRAFFIC_NAMES_MAX, Traffic, UNSUPPORTED_MAX};

/// The maximum number of distinct words tracked after one prefix. Numbers have the same limit.
const BRANCHES_MAX: usize = 32;
/// How many leading segments of a name are compared, indexed by how full the name list is, in eighths.
const DEPTHS: [usize; 8] = [24, 16, 5, 3, 2, 2, 1, 1];
const NAMES_PER_COMMIT: usize = 256;

#[derive(Default)]
pub(crate) struct Notes {
    /// Traffic that has not been committed yet.
    pub(super) pending: Traffic,
    /// The prefixes of known names, each with counts of the words and the numbers seen after it.
    tree: HashMap<Vec<u8>, [usize; 2]>,
    unsupported: BTreeSet<String>,
    committed_names: usize,
}

impl Notes {
    pub(crate) fn add_name(&mut self, name: &[u8]) {
        let name = &name[..name.len().min(Key::LEN_MAX)];
        // Leave room for the other members, which may each have as many pending names.
        let used = self.committed_names + 4 * self.pending.names.len();
        let depth = DEPTHS.get(used * DEPTHS.len() / TRAFFIC_NAMES_MAX).unwrap_or(&1);
        if self.insert(name, *depth) {
            self.pending.names.insert(Blob::new(name));
        }
    }

    pub(crate) fn add_unsupported(&mut self, what: &str) {
        let what = format!("{what:.200}");
        if self.unsupported.len() < UNSUPPORTED_MAX && self.unsupported.insert(what.clone()) {
            self.pending.unsupported.insert(what);
        }
    }

    /// Drops the notes of earlier generations.
    pub(super) fn begin_generation(&mut self, generation: u64) {
        if generation > self.pending.generation {
            *self = Self { pending: Traffic { generation, ..Traffic::default() }, ..Self::default() };
        }
    }

    /// Merges in the committed names. Starts over if an operator has cleared the traffic records.
    pub(crate) fn follow(&mut self, committed: &Traffic) {
        self.begin_generation(committed.generation);
        if committed.generation == self.pending.generation && committed.names.len() > self.committed_names {
            self.committed_names = committed.names.len();
            for name in &committed.names {
                self.insert(name, DEPTHS[0]);
            }
        }
    }

    pub(super) fn next_commit(&self) -> Option<Traffic> {
        let Traffic { generation, names, unsupported, .. } = &self.pending;
        (!names.is_empty() || !unsupported.is_empty()).then(|| Traffic {
            generation: *generation,
            names: names.iter().take(NAMES_PER_COMMIT).cloned().collect(),
            unsupported: unsupported.clone(),
            direct_writes: BTreeSet::new(),
        })
    }

    pub(super) fn mark_committed(&mut self, traffic: &Traffic) {
        if traffic.generation == self.pending.generation {
            self.pending.names.retain(|name| !traffic.names.contains(name));
            self.pending.unsupported.retain(|what| !traffic.unsupported.contains(what));
        }
    }

    /// Returns whether the name differs from the known ones in its first segments.
    fn insert(&mut self, name: &[u8], depth: usize) -> bool {
        let known = self.tree.len();
        let mut prefix = Vec::new();
        for segment in segments(name).take(depth) {
            let mut longer = [&prefix, segment].concat();
            if !self.tree.contains_key(&longer) {
                let is_number = segment.iter().any(u8::is_ascii_digit);
                let branches = &mut self.tree.entry(prefix.clone()).or_default()[usize::from(is_number)];
                *branches += 1;
                if *branches > BRANCHES_MAX {
                    longer = [&prefix[..], if is_number { b"#" } else { b"*" }].concat();
                }
                self.tree.entry(longer.clone()).or_default();
            }
            prefix = longer;
        }
        self.tree.len() > known
    }
}

/// Splits after punctuation, and between a word and its number, as in `tenant17`. A hexadecimal number stays whole.
fn segments(name: &[u8]) -> impl Iterator<Item = &[u8]> {
    let split = name.split_inclusive(u8::is_ascii_punctuation).flat_map(|segment| {
        let letters = segment.iter().position(u8::is_ascii_digit).unwrap_or(0);
        let is_word = !segment[..letters].iter().all(u8::is_ascii_hexdigit);
        <[_; 2]>::from(segment.split_at(if is_word { letters } else { 0 }))
    });
    split.filter(|segment| !segment.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unusual_name_is_kept_among_many_similar_names() {
        let mut notes = Notes::default();
        for order in 0..20_000 {
            notes.add_name(format!("app:order:{order}:lock").as_bytes());
        }
        for odd in ["app:cache:1", "app:order:all", "app:order:19999:fence", "app:order:s3:lock"] {
            notes.add_name(odd.as_bytes());
            assert!(notes.pending.names.contains(odd.as_bytes()), "{odd}");
        }
        assert!(notes.pending.names.len() < 50);
    }

    #[test]
    fn a_new_generation_keeps_traffic_recorded_before_the_node_applies_it() {
        let mut notes = Notes::default();
        notes.add_unsupported("before");
        notes.begin_generation(1);
        notes.add_unsupported("after");
        for generation in [0, 1] {
            notes.follow(&Traffic { generation, ..Traffic::default() });
        }
        assert_eq!(notes.pending.unsupported, ["after".to_owned()].into());
    }
}

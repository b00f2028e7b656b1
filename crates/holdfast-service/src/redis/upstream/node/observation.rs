//! Records what the forwarded commands do, while a take-over looks for writes that pass the nodes by.
//!
//! A forgotten instance often uses the same names as the others. So the node reads each key before and after its
//! command, and remembers the values that it has made.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use crate::redis::upstream::server::{Digest, Evidence, Write};

/// Only so many segments of a name are searched for the key that it is derived from.
const SEGMENTS_MAX: usize = 16;
/// A key with a shorter TTL may expire before the watcher has seen it.
const SHORT_TTL: Duration = Duration::from_secs(2);

pub(crate) struct Observation {
    until: Instant,
    /// How often each fact was noted, by its hash, because names would take ten times the memory.
    facts: HashMap<u64, u64>,
    hasher: RandomState,
}

#[derive(Hash)]
enum Fact<'a> {
    /// A command may have written this key.
    Written(&'a [u8]),
    /// A command has given it the value with this hash, or has renewed that.
    Made(&'a [u8], i64),
    /// Commands may have given it any value.
    Unverified(&'a [u8]),
    /// A script may have written keys whose names contain this one.
    Stem(&'a [u8]),
}

impl Observation {
    pub(super) fn new() -> Self {
        Self { until: Instant::now(), facts: HashMap::new(), hasher: RandomState::new() }
    }

    pub(super) fn last_for(&mut self, span: Duration) {
        self.until = self.until.max(Instant::now() + span);
    }

    pub(super) fn has_ended(&self) -> bool {
        self.until < Instant::now()
    }

    /// Records a key's state before and after a command.
    pub(crate) fn add_change(&mut self, name: &[u8], before: Option<Digest>, after: Option<Digest>) {
        self.add(&Fact::Written(name));
        let ttl = |digest: &Digest| digest.ttl.unwrap_or(Duration::MAX);
        let is_new = |after: &Digest| {
            before.is_none_or(|before| before.hash != after.hash || ttl(&before) < ttl(after))
        };
        if let Some(after) = after.filter(is_new) {
            self.add(&Fact::Made(name, after.hash));
            if ttl(&after) < SHORT_TTL {
                self.add(&Fact::Written(name));
            }
        }
    }

    pub(crate) fn add_unverified(&mut self, name: &[u8]) {
        self.add(&Fact::Unverified(name));
    }

    pub(crate) fn add_stems(&mut self, names: &[Bytes]) {
        for name in names {
            self.add(&Fact::Stem(name));
        }
    }

    /// How many such writes this node's commands may have made.
    pub(super) fn explains(&self, Write { name, evidence }: &Write) -> u64 {
        if self.count(&Fact::Unverified(name)) > 0 || self.is_derived(name) {
            return u64::MAX;
        }
        match evidence {
            Evidence::Value { hash: Some(hash), .. } => self.count(&Fact::Made(name, *hash)),
            Evidence::Value { hash: None, .. } | Evidence::Deleted | Evidence::Reports(_) => {
                self.count(&Fact::Written(name))
            }
        }
    }

    /// Whether a part of the name, between punctuation, is a key of a script that builds names.
    fn is_derived(&self, name: &[u8]) -> bool {
        let marks: Vec<_> =
            (0..name.len()).filter(|at| name[*at].is_ascii_punctuation()).take(SEGMENTS_MAX).collect();
        let mut starts = marks.iter().map(|at| at + 1).chain([0]);
        starts.any(|start| {
            let mut parts = marks.iter().copied().chain([name.len()]).filter_map(|end| name.get(start..end));
            parts.any(|part| part != name && self.count(&Fact::Stem(part)) > 0)
        })
    }

    fn add(&mut self, fact: &Fact<'_>) {
        *self.facts.entry(self.hasher.hash_one(fact)).or_default() += 1;
    }

    fn count(&self, fact: &Fact<'_>) -> u64 {
        self.facts.get(&self.hasher.hash_one(fact)).copied().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn held(hash: i64, ttl_ms: u64) -> Option<Digest> {
        Some(Digest { hash, ttl: Some(Duration::from_millis(ttl_ms)), is_list: false })
    }

    fn write(name: &str, hash: i64) -> Write {
        Write { name: name.into(), evidence: Evidence::Value { db: 0, hash: Some(hash) } }
    }

    #[test]
    fn a_take_and_a_renewal_explain_a_value_and_a_refused_take_does_not() {
        let mut observation = Observation::new();
        observation.add_change(b"job", None, held(1, 900));
        observation.add_change(b"job", held(2, 300), held(2, 900));
        observation.add_change(b"job", held(3, 900), held(3, 899));
        assert_eq!([1, 2, 3].map(|hash| observation.explains(&write("job", hash)) > 0), [true, true, false]);
    }

    #[test]
    fn a_script_explains_the_names_that_it_may_derive_from_its_key() {
        let mut observation = Observation::new();
        observation.add_stems(&["lock:1".into()]);
        let names = ["{lock:1}:timeout", "lock:1:fence", "lock:12", "lock:1"];
        assert_eq!(names.map(|name| observation.explains(&write(name, 1)) > 0), [true, true, false, false]);
    }
}

//! Records the effects of forwarded commands while a take-over looks for writes that bypass the nodes.
//!
//! A client that still uses the old address often uses the same key names as migrated clients. The node therefore
//! reads each key before and after a forwarded command, and records the values that the command wrote.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use tokio::time::Instant;

use crate::redis::upstream::server::{Digest, Evidence, Write};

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
    /// A command set the key to the value with this hash, or extended that value's TTL.
    Made(&'a [u8], i64),
    /// Commands may have set the key to any value.
    Unverified(&'a [u8]),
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
            // Count a second write, because the upstream also reports the key's expiry or eviction.
            self.add(&Fact::Written(name));
        }
    }

    pub(crate) fn add_unverified(&mut self, name: &[u8]) {
        self.add(&Fact::Unverified(name));
    }

    /// How many such writes this node's commands may have made.
    pub(super) fn explains(&self, Write { name, evidence }: &Write) -> u64 {
        if self.count(&Fact::Unverified(name)) > 0 {
            return u64::MAX;
        }
        match evidence {
            Evidence::Value { hash: Some(hash), .. } => self.count(&Fact::Made(name, *hash)),
            Evidence::Value { hash: None, .. } | Evidence::Deleted | Evidence::Reports(_) => {
                self.count(&Fact::Written(name))
            }
        }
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
    fn an_acquire_or_renewal_explains_an_upstream_write_and_a_refused_acquire_does_not() {
        let mut observation = Observation::new();
        observation.add_change(b"job", None, held(1, 900));
        observation.add_change(b"job", held(2, 300), held(2, 900));
        observation.add_change(b"job", held(3, 900), held(3, 899));
        assert_eq!([1, 2, 3].map(|hash| observation.explains(&write("job", hash)) > 0), [true, true, false]);
    }
}

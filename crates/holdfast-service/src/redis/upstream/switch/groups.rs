//! Groups keys by what a switch does with them, with counts and examples.

use std::collections::BTreeMap;

use holdfast_api::KeyGroup;

use crate::redis::upstream::server::{Content, RemoteKey, printable};

const EXAMPLES_MAX: usize = 5;

/// Key counts and examples, grouped by action, database, and whether the keys have a TTL.
#[derive(Default)]
pub(super) struct Groups(BTreeMap<(&'static str, u32, bool), KeyGroup>);

impl Groups {
    pub(super) fn add(&mut self, action: &'static str, key: &RemoteKey, content: &Content) {
        let has_ttl = content.ttl_ms.is_some();
        let group =
            self.0.entry((action, key.db, has_ttl)).or_insert_with(|| KeyGroup::new(action, key.db, has_ttl));
        group.count += 1;
        if group.examples.len() < EXAMPLES_MAX {
            group.examples.push(printable(&key.name));
        }
    }

    pub(super) fn into_list(self) -> Vec<KeyGroup> {
        self.0.into_values().collect()
    }
}

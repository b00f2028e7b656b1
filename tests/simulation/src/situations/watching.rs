//! Rare situations of watchers.

use std::collections::BTreeSet;

use crate::coverage::saw;
use crate::journal::Journal;
use crate::watchers::{Connected, Received, Watching};

pub(crate) fn note(journal: &Journal, watchers: &[Watching]) {
    // The last event of each entry. A watcher that resumes after any other event resumes in the middle of an entry.
    let ends: BTreeSet<u64> =
        journal.entries.values().filter_map(|entry| Some(entry.events.last()?.seq)).collect();
    for watching in watchers {
        let mut told = watching.connections.iter().filter(|connected| !connected.told.is_empty());
        let Some(mut former) = told.next() else { continue };
        for connected in told {
            note_connected(journal, &ends, former, connected);
            former = connected;
        }
    }
}

fn note_connected(journal: &Journal, ends: &BTreeSet<u64>, former: &Connected, connected: &Connected) {
    if connected.node != former.node {
        saw("a watcher resumed at another node");
    }
    if connected.since > 0 && !ends.contains(&connected.since) {
        saw("a watcher resumed within an entry");
    }
    let Some(Received::Events { events, .. }) = connected.told.first() else { return };
    let first = events.first().map(|event| event.seq);
    let entry = journal.events().find(|(_, event)| Some(event.seq) == first).map(|(entry, _)| entry);
    if entry.is_some_and(|entry| entry.first_at < connected.begun) {
        saw("a watcher got the events that it had missed");
    }
}

//! Every entry has the outcomes and the events that the model predicts.

use holdfast_model::Model;

use super::Violation;
use crate::journal::Journal;

const NAME: &str = "the rules do what the model does";

pub(crate) fn check(journal: &Journal) -> Option<Violation> {
    let mut model = Model::founded_as(&journal.founding, journal.nodes.iter().copied());
    for entry in journal.entries.values() {
        let Some(batch) = &entry.batch else { continue };
        if let Err(difference) = model.expect(batch, &entry.outcomes, &entry.events) {
            return Some(Violation::in_entry(NAME, entry, difference));
        }
    }
    None
}

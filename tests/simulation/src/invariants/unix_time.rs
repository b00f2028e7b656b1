//! The Unix time that key space clients read never goes backwards, across nodes and leader changes.

use super::Violation;
use crate::key_history::{KeyRecord, KeyResult};

const NAME: &str = "the time never goes back";

pub(crate) fn check(records: &[KeyRecord]) -> Option<Violation> {
    let time_of = |record| match record {
        &KeyRecord { result: KeyResult::UnixMs(ms), invoked, returned, .. } => Some((ms, invoked, returned)),
        _ => None,
    };
    let reads: Vec<_> = records.iter().filter_map(time_of).collect();
    reads.iter().find_map(|(ms, invoked, seen_at)| {
        let (higher, _, returned) =
            reads.iter().find(|(other, _, returned)| returned < invoked && other > ms)?;
        let what = format!("{higher} is read until {returned} ns, and {ms} from {invoked} ns");
        Some(Violation::new(NAME, what).at(*seen_at))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key_history::KeyAction;

    #[test]
    fn a_clock_that_goes_backwards_is_found_unless_the_reads_overlap() {
        let read = |ms, invoked| KeyRecord {
            action: KeyAction::ReadTime,
            invoked,
            returned: invoked + 2,
            result: KeyResult::UnixMs(ms),
        };
        assert!(check(&[read(10, 0), read(9, 1), read(10, 5)]).is_none());
        assert!(check(&[read(10, 0), read(9, 3)]).is_some());
    }
}

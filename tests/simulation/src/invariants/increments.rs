//! Each increment counts once or not at all, and counts and reads agree with the order of real time.

use std::collections::BTreeSet;

use super::Violation;
use crate::key_history::{KeyAction, KeyRecord, KeyResult};

const NAME: &str = "increments count once, in the order of real time";

pub(crate) fn check(records: &[KeyRecord]) -> Vec<Violation> {
    let lists = || records.iter().filter_map(list_of);
    let longest = lists().max_by_key(|list| list.len()).unwrap_or_default();
    let mut found = Vec::new();
    if lists().any(|list| !longest.starts_with(list)) {
        found.push("two reads have different increments".to_owned());
    }
    let mut counted = BTreeSet::new();
    found.extend(
        longest.iter().filter(|token| !counted.insert(*token)).map(|token| format!("{token} counts twice")),
    );
    let counts: Vec<_> = records.iter().filter_map(|record| Some((record, count_of(record)?))).collect();
    for (record, count) in &counts {
        let earlier = counts.iter().filter(|(other, _)| other.returned < record.invoked);
        let least =
            earlier.map(|(_, count)| *count).max().unwrap_or(0) + usize::from(list_of(record).is_none());
        if *count < least {
            found.push(format!(
                "{:?} at {} ns gives {count}, not at least {least}",
                record.action, record.invoked
            ));
        }
    }
    for record in records {
        let KeyAction::Increment { token } = &record.action else { continue };
        match record.result {
            KeyResult::Count(count) if longest.get(count - 1).is_some_and(|other| other != token) => {
                found.push(format!("{token} got {count}, which is the number of another"));
            }
            KeyResult::NotDone if counted.contains(token) => {
                found.push(format!("{token} was refused, and counts"))
            }
            _ => {}
        }
    }
    found.into_iter().map(|what| Violation::new(NAME, what)).collect()
}

fn list_of(record: &KeyRecord) -> Option<&[String]> {
    match &record.result {
        KeyResult::Increments(list) => Some(list),
        _ => None,
    }
}

fn count_of(record: &KeyRecord) -> Option<usize> {
    match record.result {
        KeyResult::Count(count) => Some(count),
        _ => list_of(record).map(<[_]>::len),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(result: KeyResult, list: &[&str]) -> usize {
        let action = KeyAction::Increment { token: "a".into() };
        let read = KeyResult::Increments(list.iter().map(ToString::to_string).collect());
        let increment = KeyRecord { action, invoked: 0, returned: 1, result };
        check(&[
            increment,
            KeyRecord { action: KeyAction::ReadIncrements, invoked: 2, returned: 3, result: read },
        ])
        .len()
    }

    #[test]
    fn an_increment_that_is_lost_doubled_misplaced_or_denied_is_found() {
        assert_eq!(findings(KeyResult::Count(1), &["a"]), 0);
        assert_eq!(findings(KeyResult::Count(1), &[]), 1);
        assert_eq!(findings(KeyResult::Count(2), &["a", "a"]), 1);
        assert_eq!(findings(KeyResult::Count(1), &["b", "a"]), 1);
        assert_eq!(findings(KeyResult::NotDone, &["a"]), 1);
    }
}

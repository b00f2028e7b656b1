//! Decides what a hand-back does with one key. It overwrites or deletes only what the cluster has changed.

use std::cmp::Ordering;

use holdfast_api::upstream::{HandBackRequest, MissingKeys};
use holdfast_core::upstream::Fingerprint;
use holdfast_redis::parse_integer;

use crate::redis::upstream::server::{Content, DEADLINE_TOLERANCE_MS};

/// One key in both stores.
pub(super) struct Case<'a> {
    pub(super) past: Past,
    pub(super) own: Option<&'a Content>,
    pub(super) theirs: Option<&'a Content>,
    /// Whether the cluster's key is a take with a TTL.
    pub(super) is_hold: bool,
    /// The upstream's time after its key was read.
    pub(super) now_unix_ms: u64,
    /// Whether the upstream has restarted or was replaced since the take-over.
    pub(super) is_other_server: bool,
    pub(super) request: &'a HandBackRequest,
}

/// What the cluster has done with a key since the take-over.
#[derive(Clone, Copy)]
pub(super) enum Past {
    /// It has copied this, and has not changed it.
    Unchanged(Fingerprint),
    /// It has changed the key. The take-over or an aborted hand-back has left this at the upstream.
    Changed(Option<Fingerprint>),
    /// It has created the key, which no take-over has covered.
    NotTakenOver,
    /// The take-over has no record.
    Unknown {
        /// Whether a leader has seen a program write the key at the upstream.
        is_stray: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// The upstream stays as it is.
    Leave,
    /// The upstream gets the cluster's key, or loses its own if the cluster has none.
    Replace,
    Refuse(Obstacle),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Obstacle {
    ChangedInBoth,
    NotTakenOver,
    Missing,
    CounterFell,
    WouldOverwrite,
    WouldDelete,
}

impl Case<'_> {
    pub(super) fn decide(&self) -> Decision {
        match (self.own, self.theirs) {
            (None, None) => Decision::Leave,
            (Some(own), None) => self.only_in_cluster(own),
            (None, Some(theirs)) => self.only_at_upstream(theirs),
            (Some(own), Some(theirs)) => self.in_both(own, theirs),
        }
    }

    fn only_in_cluster(&self, own: &Content) -> Decision {
        let has_expired = |before: Fingerprint| {
            before.expires_unix_ms.is_some_and(|at| at <= self.now_unix_ms + DEADLINE_TOLERANCE_MS)
        };
        match self.past {
            Past::Changed(None) | Past::NotTakenOver => Decision::Replace,
            Past::Changed(Some(before)) if has_expired(before) => Decision::Replace,
            Past::Unchanged(before) if has_expired(before) && !self.request.new_redis => Decision::Leave,
            Past::Changed(_) | Past::Unknown { .. } if self.is_hold || own.count().is_some() => {
                Decision::Replace
            }
            Past::Unknown { .. } if self.request.overwrite && self.request.missing.is_none() => {
                Decision::Replace
            }
            Past::Unchanged(_) | Past::Changed(_) | Past::Unknown { .. } => match self.request.missing {
                Some(MissingKeys::Drop) => Decision::Leave,
                Some(MissingKeys::Write) => Decision::Replace,
                None if self.request.new_redis => Decision::Replace,
                Some(_) | None => Decision::Refuse(Obstacle::Missing),
            },
        }
    }

    fn only_at_upstream(&self, theirs: &Content) -> Decision {
        match self.past {
            Past::Changed(Some(before)) if theirs.is_still(&before) => Decision::Replace,
            Past::Changed(Some(_)) if theirs.ttl_ms.is_none() && theirs.count().is_none() => {
                Decision::Refuse(Obstacle::ChangedInBoth)
            }
            Past::Unknown { is_stray: false } => self.if_confirmed(Obstacle::WouldDelete),
            Past::Unchanged(_) | Past::Changed(_) | Past::NotTakenOver | Past::Unknown { is_stray: true } => {
                Decision::Leave
            }
        }
    }

    fn in_both(&self, own: &Content, theirs: &Content) -> Decision {
        match self.past {
            Past::NotTakenOver => Decision::Refuse(Obstacle::NotTakenOver),
            Past::Unchanged(before) if theirs.is_still(&before) => Decision::Leave,
            Past::Changed(Some(before)) if theirs.is_still(&before) => Decision::Replace,
            Past::Unchanged(_) | Past::Changed(_) if self.request.new_redis && self.is_other_server => {
                self.as_hold_or_counter(own, theirs).unwrap_or(self.if_confirmed(Obstacle::WouldOverwrite))
            }
            Past::Unchanged(_) if self.is_other_server && has_fallen(own, theirs) => {
                Decision::Refuse(Obstacle::CounterFell)
            }
            Past::Unchanged(_) => Decision::Leave,
            Past::Changed(_) => {
                self.as_hold_or_counter(own, theirs).unwrap_or(Decision::Refuse(Obstacle::ChangedInBoth))
            }
            Past::Unknown { .. } => match self.as_hold_or_counter(own, theirs) {
                // Without a record, a higher number at the upstream may be the one that the take-over has copied.
                Some(Decision::Leave) if matches!(self.past, Past::Unknown { is_stray: true }) => {
                    Decision::Leave
                }
                Some(decision)
                    if own.digest() == theirs.digest() && own.ttl_ms.is_some() == theirs.ttl_ms.is_some() =>
                {
                    decision
                }
                _ => self.if_confirmed(Obstacle::WouldOverwrite),
            },
        }
    }

    /// The higher counter wins, the longer TTL of the same value, and of two holders the cluster's. None for other keys.
    fn as_hold_or_counter(&self, own: &Content, theirs: &Content) -> Option<Decision> {
        let end = |content: &Content| content.expires_unix_ms().unwrap_or(u64::MAX);
        let is_theirs_newer = if own.digest() == theirs.digest() {
            end(theirs) >= end(own)
        } else if let (Some(own), Some(theirs)) = (own.count(), theirs.count()) {
            theirs > own
        } else if self.is_hold && theirs.ttl_ms.is_some() && own.kind == theirs.kind {
            is_entered_more_often(own, theirs)
        } else {
            return None;
        };
        Some(if is_theirs_newer { Decision::Leave } else { Decision::Replace })
    }

    fn if_confirmed(&self, otherwise: Obstacle) -> Decision {
        if self.request.overwrite { Decision::Replace } else { Decision::Refuse(otherwise) }
    }
}

fn has_fallen(own: &Content, theirs: &Content) -> bool {
    own.ttl_ms.is_none() && own.count().zip(theirs.count()).is_some_and(|(own, theirs)| theirs < own)
}

/// A reentrant lock is a hash with a count for each holder.
fn is_entered_more_often(own: &Content, theirs: &Content) -> bool {
    let order = |own: &[u8], theirs: &[u8]| Some(parse_integer(theirs)?.cmp(&parse_integer(own)?));
    let mut fields = own.sorted_elements().into_iter().zip(theirs.sorted_elements());
    own.kind == "hash"
        && own.items.len() == theirs.items.len()
        && fields.all(|(own, theirs)| {
            own == theirs || own[0] == theirs[0] && order(&own[1], &theirs[1]) == Some(Ordering::Greater)
        })
}

#[cfg(test)]
mod tests {
    use holdfast_core::keys::Value;

    use super::Decision::{Leave, Refuse, Replace};
    use super::*;

    const STATES: [&str; 8] = ["", "paid", "unpaid", "5", "7", "a@500", "a@9000", "b@9000"];

    /// A string, with its deadline after an `@`.
    fn content(text: &str) -> Option<Content> {
        let (value, deadline) = text.split_once('@').unwrap_or((text, ""));
        (!text.is_empty()).then(|| Content::of(&Value::String(value.into()), deadline.parse().ok(), 0))
    }

    fn changed(original: &str) -> Past {
        Past::Changed(content(original).map(|content| content.fingerprint()))
    }

    fn unchanged(original: &str) -> Past {
        Past::Unchanged(content(original).unwrap().fingerprint())
    }

    fn decide(past: Past, own: &str, theirs: &str, request: &HandBackRequest) -> Decision {
        let is_hold = own.contains('@');
        let own = content(own);
        let theirs = content(theirs);
        Case {
            past,
            own: own.as_ref(),
            theirs: theirs.as_ref(),
            is_hold,
            now_unix_ms: 1_000,
            is_other_server: true,
            request,
        }
        .decide()
    }

    #[test]
    fn no_option_overwrites_or_deletes_a_key_that_the_cluster_has_not_changed() {
        let request = HandBackRequest {
            overwrite: true,
            missing: Some(MissingKeys::Write),
            ..HandBackRequest::default()
        };
        for original in &STATES[1..] {
            for theirs in &STATES[1..] {
                assert_ne!(decide(unchanged(original), original, theirs, &request), Replace);
                assert_eq!(decide(unchanged(original), "", theirs, &request), Leave);
            }
        }
    }

    #[test]
    fn a_change_of_the_cluster_alone_is_always_written() {
        for original in STATES {
            for own in STATES.into_iter().filter(|own| *own != original) {
                assert_eq!(decide(changed(original), own, original, &HandBackRequest::default()), Replace);
            }
        }
    }

    #[test]
    fn holds_and_counters_are_merged_and_other_differences_are_refused() {
        let unknown = Past::Unknown { is_stray: false };
        for (past, own, theirs, expected) in [
            (changed("1"), "5", "7", Leave),
            (changed("1"), "7", "5", Replace),
            (changed("1"), "7", "", Replace),
            (changed("a@2000"), "", "a@9000", Leave),
            (changed("a@2000"), "a@5000", "a@9000", Leave),
            (changed("a@2000"), "a@9000", "a@5000", Replace),
            (changed(""), "a@5000", "b@9000", Replace),
            (changed(""), "a@5000", "paid", Refuse(Obstacle::ChangedInBoth)),
            (changed("unpaid"), "sent", "paid", Refuse(Obstacle::ChangedInBoth)),
            (changed("unpaid"), "", "paid", Refuse(Obstacle::ChangedInBoth)),
            (changed("unpaid"), "sent", "", Refuse(Obstacle::Missing)),
            (unchanged("7"), "7", "", Refuse(Obstacle::Missing)),
            (unchanged("7"), "7", "5", Refuse(Obstacle::CounterFell)),
            (unchanged("a@9000"), "a@9000", "", Refuse(Obstacle::Missing)),
            (unchanged("a@500"), "a@9000", "", Leave),
            (Past::NotTakenOver, "7", "5", Refuse(Obstacle::NotTakenOver)),
            (unknown, "paid", "paid", Leave),
            (unknown, "unpaid", "paid", Refuse(Obstacle::WouldOverwrite)),
            (unknown, "5", "7", Refuse(Obstacle::WouldOverwrite)),
            (unknown, "", "paid", Refuse(Obstacle::WouldDelete)),
            (unknown, "unpaid", "", Refuse(Obstacle::Missing)),
            (Past::Unknown { is_stray: true }, "5", "7", Leave),
        ] {
            assert_eq!(
                decide(past, own, theirs, &HandBackRequest::default()),
                expected,
                "{own:?}, {theirs:?}"
            );
        }
    }
}

//! Decides what a hand-back does with one key.
//!
//! Either store may have changed the key since the take-over, so this is a three-way merge against the fingerprint
//! recorded then. By default, only keys that the cluster changed are overwritten or deleted. A conflict that the rules
//! for locks and counters cannot resolve blocks the hand-back until the operator resolves it.

use holdfast_api::{HandBackRequest, MissingKeys};
use holdfast_core::upstream::Fingerprint;
use holdfast_redis::parse_integer;

use crate::redis::upstream::server::{Content, DEADLINE_TOLERANCE_MS};

/// One key in both stores.
pub(super) struct Case<'a> {
    pub(super) history: KeyHistory,
    pub(super) own: Option<&'a Content>,
    pub(super) theirs: Option<&'a Content>,
    /// Whether the cluster's key is a Redis lock with a TTL.
    pub(super) is_hold: bool,
    /// Whether that lock was copied by the take-over rather than acquired by a client.
    pub(super) is_copied: bool,
    /// The upstream's time after its key was read.
    pub(super) now_unix_ms: u64,
    /// Whether the upstream has restarted or was replaced since the take-over.
    pub(super) is_other_server: bool,
    /// Whether a take-over recorded the keys that it copied. Without a record, a restart cannot be detected.
    pub(super) has_record: bool,
    pub(super) request: &'a HandBackRequest,
}

/// What the cluster has done with a key since the take-over.
#[derive(Clone, Copy)]
pub(super) enum KeyHistory {
    /// The take-over copied the key with this fingerprint, and the cluster has not changed it since.
    Unchanged(Fingerprint),
    /// The cluster changed the key. Holds the upstream's fingerprint as of the take-over or an aborted hand-back,
    /// or `None` if the key was absent there.
    Changed(Option<Fingerprint>),
    /// The cluster created the key outside the take-over's patterns or databases.
    NotTakenOver,
    /// The key's history is unknown, because the take-over kept no record.
    Unknown {
        /// Whether a leader detected a client writing the key directly to the upstream.
        is_direct_write: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// The upstream stays as it is.
    Leave,
    /// Write the cluster's key to the upstream, or delete the upstream's key if the cluster has none.
    Replace,
    Refuse(Obstacle),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Obstacle {
    ChangedInBoth,
    NumberChangedInBoth,
    NotTakenOver,
    Missing,
    ChangedAndMissing,
    MayBeStale,
    DiffersAtNewServer,
    WouldLower,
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
        let request = self.request;
        match self.history {
            KeyHistory::Changed(None) | KeyHistory::NotTakenOver => Decision::Replace,
            _ if self.writes_all() => Decision::Replace,
            KeyHistory::Changed(Some(before)) if self.has_expired(before) => Decision::Replace,
            KeyHistory::Unchanged(before) if self.has_expired(before) => Decision::Leave,
            _ if matches!(request.missing, Some(MissingKeys::Write)) => Decision::Replace,
            KeyHistory::Unchanged(_) if matches!(request.missing, Some(MissingKeys::Drop)) => Decision::Leave,
            KeyHistory::Unchanged(_) => Decision::Refuse(Obstacle::Missing),
            KeyHistory::Changed(_) if self.is_hold || own.count().is_some() => Decision::Replace,
            KeyHistory::Unknown { .. } if self.is_hold && !self.is_copied => Decision::Replace,
            KeyHistory::Unknown { .. } if request.overwrite && request.missing.is_none() => Decision::Replace,
            KeyHistory::Changed(_) | KeyHistory::Unknown { .. } => {
                Decision::Refuse(Obstacle::ChangedAndMissing)
            }
        }
    }

    fn only_at_upstream(&self, theirs: &Content) -> Decision {
        match self.history {
            KeyHistory::Changed(Some(before)) if theirs.is_still(&before) => Decision::Replace,
            KeyHistory::Changed(Some(_)) if theirs.ttl_ms.is_none() && theirs.count().is_none() => {
                Decision::Refuse(Obstacle::ChangedInBoth)
            }
            // A take-over rejects unsupported types and sizes, so a client must have written this key later.
            KeyHistory::Unknown { .. } if theirs.items.is_empty() => Decision::Leave,
            KeyHistory::Unknown { is_direct_write: false } => self.if_confirmed(Obstacle::WouldDelete),
            KeyHistory::Unchanged(_)
            | KeyHistory::Changed(_)
            | KeyHistory::NotTakenOver
            | KeyHistory::Unknown { is_direct_write: true } => Decision::Leave,
        }
    }

    fn in_both(&self, own: &Content, theirs: &Content) -> Decision {
        match self.history {
            KeyHistory::NotTakenOver if self.request.overwrite || is_alike(own, theirs) => {
                self.as_hold_or_counter(own, theirs).unwrap_or(Decision::Replace)
            }
            KeyHistory::NotTakenOver => Decision::Refuse(Obstacle::NotTakenOver),
            KeyHistory::Unchanged(before) if theirs.is_still(&before) => Decision::Leave,
            KeyHistory::Unchanged(before) => self.changed_at_upstream(before, own, theirs),
            KeyHistory::Changed(Some(before)) if theirs.is_still(&before) => Decision::Replace,
            KeyHistory::Changed(Some(before)) if own.ttl_ms.is_none() && own.is_still(&before) => {
                // The cluster's writes cancel out, as with a semaphore. An upstream restart may still have restored
                // stale permits.
                if self.is_other_server && self.are_conflicting_numbers(own, theirs) {
                    return Decision::Refuse(Obstacle::NumberChangedInBoth);
                }
                self.changed_at_upstream(before, own, theirs)
            }
            KeyHistory::Changed(_) if self.are_conflicting_numbers(own, theirs) => {
                Decision::Refuse(Obstacle::NumberChangedInBoth)
            }
            KeyHistory::Changed(_) if self.writes_all() && self.is_other_server => self
                .as_hold_or_counter(own, theirs)
                .unwrap_or(self.if_confirmed(Obstacle::DiffersAtNewServer)),
            KeyHistory::Changed(_) => {
                self.as_hold_or_counter(own, theirs).unwrap_or(Decision::Refuse(Obstacle::ChangedInBoth))
            }
            KeyHistory::Unknown { .. } => match self.as_hold_or_counter(own, theirs) {
                // Without a record, a higher number at the upstream may be the one that the take-over has copied.
                Some(Decision::Leave)
                    if matches!(self.history, KeyHistory::Unknown { is_direct_write: true }) =>
                {
                    Decision::Leave
                }
                Some(decision) if is_alike(own, theirs) => decision,
                _ if own.count().is_some() && own.count() < theirs.count() => {
                    self.if_confirmed(Obstacle::WouldLower)
                }
                _ => self.if_confirmed(Obstacle::WouldOverwrite),
            },
        }
    }

    /// Handles a key that changed only at the upstream. After a restart or failover, that value may be stale rather than newer.
    fn changed_at_upstream(&self, before: Fingerprint, own: &Content, theirs: &Content) -> Decision {
        if !self.is_other_server {
            return Decision::Leave;
        }
        if self.writes_all() {
            return match self.as_hold_or_counter(own, theirs) {
                Some(Decision::Leave) => Decision::Leave,
                _ => self.if_confirmed(Obstacle::DiffersAtNewServer),
            };
        }
        let ends_earlier = theirs.expires_unix_ms().is_some_and(|at| Some(at) < before.expires_unix_ms);
        let has_lost_hold = self.is_hold && (ends_earlier || own.digest() != theirs.digest());
        if !self.has_expired(before) && (has_lost_hold || has_fallen(own, theirs)) {
            Decision::Refuse(Obstacle::MayBeStale)
        } else {
            Decision::Leave
        }
    }

    /// Whether the operator must confirm that the higher number wins, which is right for a fence counter but not for a
    /// stock. A number that is lower at a restarted upstream needs no confirmation, because lost writes explain it.
    fn are_conflicting_numbers(&self, own: &Content, theirs: &Content) -> bool {
        if self.request.overwrite
            || self.request.new_redis
            || !self.has_record
            || self.look_like_holds(own, theirs)
        {
            return false;
        }
        let (Some(own), Some(theirs)) = (own.count(), theirs.count()) else { return false };
        theirs > own || (theirs < own && !self.is_other_server)
    }

    fn look_like_holds(&self, own: &Content, theirs: &Content) -> bool {
        self.is_hold && theirs.ttl_ms.is_some() && own.kind == theirs.kind
    }

    /// Prefers the higher counter, the longer TTL for equal values, or the cluster's holder. `None` for other keys.
    fn as_hold_or_counter(&self, own: &Content, theirs: &Content) -> Option<Decision> {
        let end = |content: &Content| content.expires_unix_ms().unwrap_or(u64::MAX);
        let is_theirs_newer = if own.digest() == theirs.digest() {
            end(theirs) >= end(own)
        } else if self.look_like_holds(own, theirs) {
            is_entered_more_often(own, theirs)
                .or_else(|| self.are_two_holders(own, theirs).then_some(false))?
        } else {
            theirs.count()? > own.count()?
        };
        Some(if is_theirs_newer { Decision::Leave } else { Decision::Replace })
    }

    /// Whether two different values with a TTL could belong to two holders of the same lock.
    fn are_two_holders(&self, own: &Content, theirs: &Content) -> bool {
        // A copied hold keeps a new holder out of at least one store until its deadline.
        let was_free = match self.history {
            KeyHistory::Changed(Some(before)) | KeyHistory::Unchanged(before) => {
                self.has_expired(before) || theirs.digest() == before.digest
            }
            KeyHistory::Changed(None) | KeyHistory::NotTakenOver | KeyHistory::Unknown { .. } => true,
        };
        let may_be_counter = self.is_copied && own.count().is_some();
        was_free && !may_be_counter && theirs.sorted_elements().len() == 1
    }

    /// Whether to treat the upstream as a new, empty server. `--missing drop` declares that it has the previous server's data.
    fn writes_all(&self) -> bool {
        self.request.new_redis && !matches!(self.request.missing, Some(MissingKeys::Drop))
    }

    fn has_expired(&self, before: Fingerprint) -> bool {
        before.expires_unix_ms.is_some_and(|at| at <= self.now_unix_ms + DEADLINE_TOLERANCE_MS)
    }

    fn if_confirmed(&self, otherwise: Obstacle) -> Decision {
        if self.request.overwrite { Decision::Replace } else { Decision::Refuse(otherwise) }
    }
}

fn is_alike(own: &Content, theirs: &Content) -> bool {
    own.digest() == theirs.digest() && own.ttl_ms.is_some() == theirs.ttl_ms.is_some()
}

/// Whether a number is lower at the upstream. A missing hash field counts as 0, as for `HINCRBY`.
fn has_fallen(own: &Content, theirs: &Content) -> bool {
    let is_lower =
        |own: Option<i64>, theirs: Option<i64>| own.zip(theirs).is_some_and(|(own, theirs)| theirs < own);
    if own.kind != "hash" || theirs.kind != "hash" {
        return is_lower(own.count(), theirs.count());
    }
    let fields = theirs.sorted_elements();
    own.items.as_chunks::<2>().0.iter().any(|pair| {
        let found = fields.binary_search_by(|field| field[0].cmp(&pair[0]));
        is_lower(parse_integer(&pair[1]), found.map_or(Some(0), |at| parse_integer(&fields[at][1])))
    })
}

/// Whether the upstream has the higher count for a reentrant lock, which is a hash with one count per holder.
/// Returns `None` unless the two hashes differ in exactly one count.
fn is_entered_more_often(own: &Content, theirs: &Content) -> Option<bool> {
    if own.kind != "hash" || own.items.len() != theirs.items.len() {
        return None;
    }
    let fields = own.sorted_elements().into_iter().zip(theirs.sorted_elements());
    let mut differing = fields.filter(|(own, theirs)| own != theirs);
    let (own, theirs) = differing.next()?;
    if own[0] != theirs[0] || differing.next().is_some() {
        return None;
    }
    Some(parse_integer(&theirs[1])? > parse_integer(&own[1])?)
}

#[cfg(test)]
mod tests {
    use holdfast_core::keys::Value;

    use super::Decision::{Leave, Refuse, Replace};
    use super::*;

    const STATES: [&str; 8] = ["", "paid", "unpaid", "5", "7", "a@500", "a@9000", "b@9000"];

    /// A string or a hash such as `a=1,b=2`, with its deadline after an `@`. A `stream` has no items, as the upstream reads it.
    fn content(text: &str) -> Option<Content> {
        let (value, deadline) = text.split_once('@').unwrap_or((text, ""));
        let mut content = Content::of(&Value::String(value.into()), deadline.parse().ok(), 0);
        if value.contains('=') {
            content.kind = "hash".into();
            content.items = value.split(['=', ',']).map(|item| bytes::Bytes::from(item.to_owned())).collect();
        }
        if value == "stream" {
            content.kind = "stream".into();
            content.items.clear();
        }
        (!text.is_empty()).then_some(content)
    }

    fn changed(original: &str) -> KeyHistory {
        KeyHistory::Changed(content(original).map(|content| content.fingerprint()))
    }

    fn unchanged(original: &str) -> KeyHistory {
        KeyHistory::Unchanged(content(original).unwrap().fingerprint())
    }

    /// What the take-over's record says about the upstream.
    #[derive(Clone, Copy, Debug, PartialEq)]
    enum Redis {
        Same,
        Restarted,
        Unrecorded,
    }

    fn decide(history: KeyHistory, own: &str, theirs: &str, request: &HandBackRequest) -> Decision {
        decide_at(Redis::Restarted, history, own, theirs, request)
    }

    fn decide_at(
        redis: Redis,
        history: KeyHistory,
        own: &str,
        theirs: &str,
        request: &HandBackRequest,
    ) -> Decision {
        let is_hold = own.contains('@');
        let own = content(own);
        let theirs = content(theirs);
        Case {
            history,
            own: own.as_ref(),
            theirs: theirs.as_ref(),
            is_hold,
            is_copied: !matches!(history, KeyHistory::Changed(None)),
            now_unix_ms: 1_000,
            is_other_server: redis == Redis::Restarted,
            has_record: redis != Redis::Unrecorded,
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
    fn a_hand_back_writes_a_key_that_only_the_cluster_changed() {
        for original in STATES {
            for own in STATES.into_iter().filter(|own| *own != original) {
                assert_eq!(decide(changed(original), own, original, &HandBackRequest::default()), Replace);
            }
        }
    }

    #[test]
    fn each_hand_back_option_permits_only_its_own_kind_of_data_loss() {
        let new_redis = HandBackRequest { new_redis: true, ..HandBackRequest::default() };
        let confirmed = HandBackRequest { new_redis: true, overwrite: true, ..HandBackRequest::default() };
        let successor = HandBackRequest {
            new_redis: true,
            missing: Some(MissingKeys::Drop),
            ..HandBackRequest::default()
        };
        for (own, theirs) in [("10", "3"), ("a@9000", "b@9000"), ("unpaid", "paid")] {
            assert_eq!(decide(unchanged(own), own, theirs, &new_redis), Refuse(Obstacle::DiffersAtNewServer));
            assert_eq!(decide(unchanged(own), own, theirs, &confirmed), Replace);
            assert_eq!(decide(KeyHistory::NotTakenOver, own, theirs, &confirmed), Replace);
            assert_ne!(decide(unchanged(own), own, theirs, &successor), Replace);
            assert_eq!(decide(unchanged(own), own, "", &successor), Leave);
        }
        assert_eq!(decide(changed("a"), "b", "", &successor), Refuse(Obstacle::ChangedAndMissing));
        assert_eq!(decide(KeyHistory::Unknown { is_direct_write: false }, "", "stream", &confirmed), Leave);
    }

    #[test]
    fn a_number_that_both_stores_changed_needs_confirmation_unless_a_restart_lowered_it() {
        let plain = HandBackRequest::default();
        let overwrite = HandBackRequest { overwrite: true, ..HandBackRequest::default() };
        let new_redis = HandBackRequest { new_redis: true, ..HandBackRequest::default() };
        let successor = HandBackRequest { missing: Some(MissingKeys::Drop), ..new_redis.clone() };
        let refused = Refuse(Obstacle::NumberChangedInBoth);
        for (redis, original, own, theirs, unconfirmed, confirmed) in [
            (Redis::Same, "100", "99", "70", refused, Replace),
            (Redis::Same, "100", "70", "99", refused, Leave),
            (Redis::Same, "100", "99", "70@9000", refused, Replace),
            (Redis::Same, "", "2", "1", refused, Replace),
            (Redis::Same, "100", "69", "69", Leave, Leave),
            (Redis::Same, "100", "99", "100", Replace, Replace),
            (Redis::Same, "3", "3", "5", Leave, Leave),
            (Redis::Same, "", "1111@9000", "2222@9000", Replace, Replace),
            (Redis::Restarted, "3", "2", "5", refused, Leave),
            (Redis::Restarted, "3", "3", "5", refused, Leave),
            (Redis::Restarted, "41", "42", "10", Replace, Replace),
            (Redis::Unrecorded, "1", "5", "7", Leave, Leave),
            (Redis::Unrecorded, "1", "7", "5", Replace, Replace),
        ] {
            let decisions = [&plain, &overwrite, &new_redis, &successor]
                .map(|request| decide_at(redis, changed(original), own, theirs, request));
            assert_eq!(
                decisions,
                [unconfirmed, confirmed, confirmed, confirmed],
                "{redis:?}, {own}, {theirs}"
            );
        }
    }

    #[test]
    fn holds_and_counters_are_merged_and_other_differences_are_refused() {
        let unknown = KeyHistory::Unknown { is_direct_write: false };
        for (history, own, theirs, expected) in [
            (changed("1"), "7", "", Replace),
            (changed("a@2000"), "", "a@9000", Leave),
            (changed("a@2000"), "a@5000", "a@9000", Leave),
            (changed("a@2000"), "a@9000", "a@5000", Replace),
            (changed(""), "a@5000", "b@9000", Replace),
            (changed(""), "a@5000", "paid", Refuse(Obstacle::ChangedInBoth)),
            (changed("unpaid"), "sent", "paid", Refuse(Obstacle::ChangedInBoth)),
            (changed("unpaid"), "", "paid", Refuse(Obstacle::ChangedInBoth)),
            (changed("unpaid"), "sent", "", Refuse(Obstacle::ChangedAndMissing)),
            (unchanged("7"), "7", "", Refuse(Obstacle::Missing)),
            (unchanged("7"), "7", "5", Refuse(Obstacle::MayBeStale)),
            (unchanged("41@9000"), "41@9000", "10@9000", Refuse(Obstacle::MayBeStale)),
            (unchanged("a=41"), "a=41", "a=10", Refuse(Obstacle::MayBeStale)),
            (unchanged("a=41"), "a=41", "a=42", Leave),
            (unchanged("a@9000"), "a@9000", "b@9000", Refuse(Obstacle::MayBeStale)),
            (unchanged("a@9000"), "a@9000", "a@5000", Refuse(Obstacle::MayBeStale)),
            (changed("a=1@500"), "a=1,b=1@9000", "a=1,c=1@9000", Refuse(Obstacle::ChangedInBoth)),
            (changed("a=1@5000"), "a=1@9000", "a=2@9000", Leave),
            (changed("a@5000"), "a@9000", "b@9000", Refuse(Obstacle::ChangedInBoth)),
            (changed("a@500"), "a@9000", "b@9000", Replace),
            (changed("5@500"), "5@9000", "7@9000", Refuse(Obstacle::ChangedInBoth)),
            (changed(""), "1111@9000", "2222@9000", Replace),
            (changed("unpaid"), "unpaid", "paid", Leave),
            (KeyHistory::NotTakenOver, "7", "7", Leave),
            (unchanged("a@9000"), "a@9000", "", Refuse(Obstacle::Missing)),
            (unchanged("a@500"), "a@9000", "", Leave),
            (KeyHistory::NotTakenOver, "7", "5", Refuse(Obstacle::NotTakenOver)),
            (unknown, "paid", "paid", Leave),
            (unknown, "unpaid", "paid", Refuse(Obstacle::WouldOverwrite)),
            (unknown, "5", "7", Refuse(Obstacle::WouldLower)),
            (unknown, "7", "5", Refuse(Obstacle::WouldOverwrite)),
            (unknown, "", "paid", Refuse(Obstacle::WouldDelete)),
            (unknown, "unpaid", "", Refuse(Obstacle::ChangedAndMissing)),
            (unknown, "7", "", Refuse(Obstacle::ChangedAndMissing)),
            (unknown, "a@9000", "", Refuse(Obstacle::ChangedAndMissing)),
            (KeyHistory::Unknown { is_direct_write: true }, "5", "7", Leave),
        ] {
            assert_eq!(
                decide(history, own, theirs, &HandBackRequest::default()),
                expected,
                "{own:?}, {theirs:?}"
            );
        }
    }
}

//! The lines of a history (docs/internals/history-format.md).

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::outcome::Outcome;
use crate::request::Request;

/// The format version that this crate writes. It also reads all earlier ones.
pub const VERSION: u32 = 6;

/// The first line of a history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Header {
    /// The format version.
    #[serde(rename = "holdfast_history")]
    pub version: u32,
    /// The name of the clock that all timestamps come from, or null if each process has its own clock. Histories with the same
    /// clock can be compared.
    pub clock: Option<String>,
    /// The maximum drift between the leaders' clocks and the history's clock, in parts per million.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub clock_error_ppm: u32,
    /// A free-form description.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub about: String,
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}

impl Header {
    /// Creates a header for processes that share the named clock.
    pub fn of_one_clock(name: impl Into<String>) -> Self {
        Self { version: VERSION, clock: Some(name.into()), clock_error_ppm: 0, about: String::new() }
    }

    /// Creates a header for processes whose clocks cannot be compared.
    pub fn of_many_clocks() -> Self {
        Self { version: VERSION, clock: None, clock_error_ppm: 0, about: String::new() }
    }
}

/// A line of the history after the header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Entry {
    /// A client is about to send a request.
    Invoke(Invoke),
    /// A client has received the response, or has stopped waiting for it. An invocation without one has an unknown outcome.
    Complete(Complete),
    /// A fault or its effects begin.
    Fault(Mark),
    /// All faults have ended, and a leader is available.
    Healthy(Mark),
    /// A comment, which the checks ignore.
    Note(Mark),
}

/// A client is about to send a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Invoke {
    /// The operation's id, unique in the file.
    pub id: u64,
    /// The client. All its times come from one clock.
    pub process: Arc<str>,
    /// The process's monotonic time, in nanoseconds, before the request was sent.
    pub at_ns: u64,
    /// The node that the request was sent to.
    pub node: Arc<str>,
    /// The request.
    pub request: Request,
}

/// A client has received the response, or has stopped waiting for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Complete {
    /// The id of the invocation.
    pub id: u64,
    /// The process's monotonic time, in nanoseconds, after the response arrived.
    pub at_ns: u64,
    /// The result.
    pub outcome: Outcome,
}

/// An event that belongs to no client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mark {
    /// The time on the history's shared clock, in nanoseconds.
    pub at_ns: u64,
    /// What happened.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub text: String,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outcome::{Code, Holder, Refusal, Success};
    use crate::request::HoldOptions;
    use crate::share::Mode;

    fn as_json(entry: &Entry) -> String {
        serde_json::to_string(entry).unwrap()
    }

    #[test]
    fn the_documented_lines_match_the_format() {
        let document = include_str!("../../../docs/internals/history-format.md");
        let acquire = Request::Acquire {
            lock: "db".into(),
            attempt: "c1-7".into(),
            owner: "c1-7".into(),
            ttl_ms: 1_000,
            wait_ms: 0,
            mode: Mode::Exclusive,
            limit: None,
            permits: None,
            options: HoldOptions::default(),
        };
        let shared = Request::Acquire {
            lock: "report".into(),
            attempt: "c1-8".into(),
            owner: "c1-8".into(),
            ttl_ms: 1_000,
            wait_ms: 500,
            mode: Mode::Shared,
            limit: None,
            permits: None,
            options: HoldOptions::default(),
        };
        let permits = Request::Acquire {
            lock: "imports".into(),
            attempt: "c1-9".into(),
            owner: "c1-9".into(),
            ttl_ms: 1_000,
            wait_ms: 500,
            mode: Mode::Exclusive,
            limit: Some(5),
            permits: Some(2),
            options: HoldOptions { delay_ms: Some(200), ..HoldOptions::default() },
        };
        let (process, node): (Arc<str>, Arc<str>) = ("c1".into(), "http://10.0.0.1:7101".into());
        let complete = |outcome| Entry::Complete(Complete { id: 1, at_ns: 2_100_000, outcome });
        let granted = Success::Granted { fence: 42, ttl_ms: 1_000, expires_in_ms: 1_000, slots: vec![] };
        let in_slots = Success::Granted { fence: 42, ttl_ms: 1_000, expires_in_ms: 1_000, slots: vec![0, 2] };
        let (mode, permits_of_one) = (Mode::Exclusive, Some(2));
        let holder = Holder {
            owner: "c2-3".into(),
            fence: 41,
            expires_in_ms: 310,
            mode,
            permits: None,
            slots: vec![],
        };
        let reader = Holder { mode: Mode::Shared, ..holder.clone() };
        let worker = Holder { permits: permits_of_one, slots: vec![1, 3], ..holder.clone() };
        let held = Refusal { holder: Some(holder.clone()), ..Code::Held.into() };
        let conflict = Refusal { limit: Some(8), ..Code::LimitConflict.into() };
        let seen = |holder, queue: &[&str]| {
            let queue = queue.iter().map(|owner| (*owner).into()).collect();
            complete(Outcome::Ok(Success::Seen { holders: vec![holder], queue }))
        };
        let invoke = |request| {
            let (process, node) = (process.clone(), node.clone());
            Entry::Invoke(Invoke { id: 1, process, at_ns: 1_000_000, node, request })
        };
        let over_redis = |request| {
            let (process, node) = ("c9".into(), "redis://10.0.0.1:6379".into());
            Entry::Invoke(Invoke { id: 1, process, at_ns: 1_000_000, node, request })
        };
        for entry in [
            invoke(acquire),
            invoke(shared),
            invoke(permits),
            invoke(Request::Limit { lock: "imports".into(), limit: 8 }),
            invoke(Request::Force { lock: "db".into(), fence: 41 }),
            over_redis(Request::Take {
                lock: "db".into(),
                attempt: "c9-1".into(),
                owner: "c9-1".into(),
                ttl_ms: 1_000,
            }),
            over_redis(Request::Extend { lock: "db".into(), attempt: "c9-1".into(), ttl_ms: 1_000 }),
            over_redis(Request::Delete { lock: "db".into(), attempt: "c9-1".into() }),
            complete(Outcome::Ok(Success::Done)),
            complete(Outcome::Ok(granted)),
            complete(Outcome::Ok(in_slots)),
            seen(holder, &["c3-1"]),
            seen(reader, &[]),
            seen(worker, &[]),
            complete(Outcome::Ok(Success::Limited { limit: 8 })),
            complete(Outcome::Ok(Success::Forced { fence: 41 })),
            complete(Outcome::Refused(conflict)),
            complete(Outcome::Ok(Success::Released { fence: Some(42) })),
            complete(Outcome::Refused(held)),
            complete(Outcome::Unknown { why: "the connection was closed".into() }),
            Entry::Fault(Mark { at_ns: 5_000_000, text: "node 2 is cut off".into() }),
        ] {
            assert!(
                document.contains(&as_json(&entry)),
                "docs/internals/history-format.md lacks {}",
                as_json(&entry)
            );
            assert_eq!(serde_json::from_str::<Entry>(&as_json(&entry)).unwrap(), entry);
        }
    }

    #[test]
    fn holders_can_be_copied_from_the_responses_of_the_api() {
        let parse = |json| serde_json::from_str::<Outcome>(json).unwrap();
        assert_eq!(
            parse(
                r#"{"refused":{"code":"held","holder":{"owner":"a","caller":"app","fence":1,"expires_in_ms":5}}}"#
            ),
            parse(r#"{"refused":{"code":"held","holder":{"owner":"a","fence":1,"expires_in_ms":5}}}"#),
        );
        assert_eq!(
            parse(
                r#"{"ok":{"seen":{"holders":[{"owner":"a","caller":"app","fence":1,"ttl_ms":9,"expires_in_ms":5,"held_ms":4,
                "mode":"exclusive","permits":1,"slots":[0],"session":"7","metadata":{},"max_left_ms":8,"releasing":true}]}}}"#
            ),
            parse(
                r#"{"ok":{"seen":{"holders":[{"owner":"a","fence":1,"expires_in_ms":5,"permits":1,"slots":[0]}]}}}"#
            ),
        );
    }

    #[test]
    fn unknown_kinds_and_fields_are_refused_by_name() {
        for (line, name) in [
            (r#"{"event":{"seq":1}}"#, "event"),
            (
                r#"{"invoke":{"id":1,"process":"a","at_ns":1,"node":"n","request":{"campaign":{}}}}"#,
                "campaign",
            ),
            (
                r#"{"invoke":{"id":1,"process":"a","at_ns":1,"node":"n","request":{"read":{"lock":"a","mode":1}}}}"#,
                "mode",
            ),
            (r#"{"complete":{"id":1,"at_ns":1,"outcome":{"refused":{"code":"revoked"}}}}"#, "revoked"),
            (r#"{"complete":{"id":1,"at_ns":1,"outcome":{"ok":{"granted":{"token":"secret"}}}}}"#, "token"),
        ] {
            let error = serde_json::from_str::<Entry>(line).unwrap_err().to_string();
            assert!(error.contains(&format!("`{name}`")), "{error}");
        }
    }
}

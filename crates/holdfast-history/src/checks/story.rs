//! A builder of histories for tests. Times are in milliseconds.

use std::ops::Range;
use std::sync::Arc;

use crate::checks::check;
use crate::format::{Complete, Entry, Header, Invoke, Mark};
use crate::history::History;
use crate::outcome::{Holder, Outcome, Refusal, Success};
use crate::request::Request;
use crate::share::{Mode, Share};
use crate::verdict::{Check, Verdict};

/// The share of a shared (read) lock.
pub(crate) const SHARED: Share = Share::Shared;

/// A history under construction. Calls default to the lock `db` and the node `n1`.
pub(crate) struct Story {
    header: Header,
    entries: Vec<Entry>,
    next_id: u64,
}

impl Default for Story {
    fn default() -> Self {
        Self { header: Header::of_one_clock("test"), entries: Vec::new(), next_id: 1 }
    }
}

/// Overrides the defaults for the next call.
pub(crate) struct CallBuilder<'s> {
    story: &'s mut Story,
    lock: Arc<str>,
    node: Arc<str>,
}

/// A recorded invocation whose outcome the test has yet to supply.
pub(crate) struct PendingCall<'s> {
    story: &'s mut Story,
    completed_ms: u64,
    attempt: Arc<str>,
}

impl Story {
    pub(crate) fn with_clock_error_ppm(mut self, ppm: u32) -> Self {
        self.header.clock_error_ppm = ppm;
        self
    }

    pub(crate) fn without_one_clock(mut self) -> Self {
        self.header.clock = None;
        self
    }

    pub(crate) fn fault(&mut self, at_ms: u64) {
        self.entries.push(Entry::Fault(mark(at_ms)));
    }

    pub(crate) fn healthy(&mut self, at_ms: u64) {
        self.entries.push(Entry::Healthy(mark(at_ms)));
    }

    pub(crate) fn at(&mut self, lock: &str) -> CallBuilder<'_> {
        CallBuilder { story: self, lock: lock.into(), node: "n1".into() }
    }

    pub(crate) fn through(&mut self, node: &str) -> CallBuilder<'_> {
        CallBuilder { story: self, lock: "db".into(), node: node.into() }
    }

    pub(crate) fn acquires(&mut self, attempt: &str, during: Range<u64>, ttl_ms: u64) -> PendingCall<'_> {
        self.at("db").acquires(attempt, during, ttl_ms)
    }

    pub(crate) fn waits(
        &mut self,
        attempt: &str,
        during: Range<u64>,
        ttl_ms: u64,
        wait_ms: u64,
    ) -> PendingCall<'_> {
        self.at("db").waits(attempt, during, ttl_ms, wait_ms)
    }

    pub(crate) fn reader(&mut self, attempt: &str, during: Range<u64>, ttl_ms: u64) -> PendingCall<'_> {
        self.at("db").takes((Mode::Shared, None), attempt, during, ttl_ms, 0)
    }

    /// Records an acquire of `taken` out of `limit` permits.
    pub(crate) fn takes(
        &mut self,
        (taken, limit): (u32, u32),
        attempt: &str,
        during: Range<u64>,
        ttl_ms: u64,
    ) -> PendingCall<'_> {
        self.at("db").takes_waiting((taken, limit), attempt, during, ttl_ms, 0)
    }

    pub(crate) fn limits(&mut self, during: Range<u64>, limit: u32) -> PendingCall<'_> {
        self.at("db").asks("operator", during, Request::Limit { lock: "db".into(), limit })
    }

    pub(crate) fn renews(&mut self, attempt: &str, during: Range<u64>) -> PendingCall<'_> {
        let request = Request::Renew { lock: "db".into(), attempt: attempt.into(), ttl_ms: None };
        self.at("db").asks(attempt, during, request)
    }

    pub(crate) fn renews_for(&mut self, attempt: &str, during: Range<u64>, ttl_ms: u64) -> PendingCall<'_> {
        let request = Request::Renew { lock: "db".into(), attempt: attempt.into(), ttl_ms: Some(ttl_ms) };
        self.at("db").asks(attempt, during, request)
    }

    pub(crate) fn releases(&mut self, attempt: &str, during: Range<u64>) -> PendingCall<'_> {
        let request = Request::Release { lock: "db".into(), attempt: attempt.into() };
        self.at("db").asks(attempt, during, request)
    }

    pub(crate) fn takes_key(&mut self, attempt: &str, during: Range<u64>, ttl_ms: u64) -> PendingCall<'_> {
        let request =
            Request::Take { lock: "db".into(), attempt: attempt.into(), owner: attempt.into(), ttl_ms };
        self.at("db").asks(attempt, during, request)
    }

    pub(crate) fn extends(&mut self, attempt: &str, during: Range<u64>, ttl_ms: u64) -> PendingCall<'_> {
        self.at("db").asks(
            attempt,
            during,
            Request::Extend { lock: "db".into(), attempt: attempt.into(), ttl_ms },
        )
    }

    pub(crate) fn deletes(&mut self, attempt: &str, during: Range<u64>) -> PendingCall<'_> {
        self.at("db").asks(attempt, during, Request::Delete { lock: "db".into(), attempt: attempt.into() })
    }

    pub(crate) fn forces(&mut self, during: Range<u64>, fence: u64) -> PendingCall<'_> {
        self.at("db").asks("operator", during, Request::Force { lock: "db".into(), fence })
    }

    pub(crate) fn reads(&mut self, during: Range<u64>) -> PendingCall<'_> {
        self.at("db").reads(during)
    }

    pub(crate) fn history(&self) -> History {
        History::new(self.header.clone(), self.entries.iter().cloned()).unwrap()
    }

    pub(crate) fn verdict(&self) -> Verdict {
        check(&self.history())
    }

    #[track_caller]
    pub(crate) fn assert_clean(&self) {
        let violations = self.verdict().violations;
        assert!(violations.is_empty(), "{violations:#?}");
    }

    #[track_caller]
    pub(crate) fn assert_found(&self, by: Check, words: &str) {
        let verdict = self.verdict();
        let found = verdict.of(by).any(|violation| violation.what.contains(words));
        assert!(found, "{} does not find it: {:#?}", by.name(), verdict.violations);
    }
}

impl<'s> CallBuilder<'s> {
    pub(crate) fn acquires(self, attempt: &str, during: Range<u64>, ttl_ms: u64) -> PendingCall<'s> {
        self.waits(attempt, during, ttl_ms, 0)
    }

    pub(crate) fn waits(
        self,
        attempt: &str,
        during: Range<u64>,
        ttl_ms: u64,
        wait_ms: u64,
    ) -> PendingCall<'s> {
        self.takes((Mode::Exclusive, None), attempt, during, ttl_ms, wait_ms)
    }

    pub(crate) fn takes_waiting(
        self,
        permits: (u32, u32),
        attempt: &str,
        during: Range<u64>,
        ttl_ms: u64,
        wait_ms: u64,
    ) -> PendingCall<'s> {
        self.takes((Mode::Exclusive, Some(permits)), attempt, during, ttl_ms, wait_ms)
    }

    fn takes(
        self,
        (mode, permits): (Mode, Option<(u32, u32)>),
        attempt: &str,
        during: Range<u64>,
        ttl_ms: u64,
        wait_ms: u64,
    ) -> PendingCall<'s> {
        let (lock, owner) = (self.lock.clone(), attempt.into());
        let (permits, limit) = permits.unzip();
        let name = attempt.into();
        let acquire = Request::Acquire {
            lock,
            attempt: name,
            owner,
            ttl_ms,
            wait_ms,
            mode,
            limit,
            permits,
            options: Default::default(),
        };
        self.asks(attempt, during, acquire)
    }

    pub(crate) fn reads(self, during: Range<u64>) -> PendingCall<'s> {
        let lock = self.lock.clone();
        self.asks("reader", during, Request::Read { lock })
    }

    /// Each attempt has a process of its own.
    pub(crate) fn asks(self, process: &str, during: Range<u64>, request: Request) -> PendingCall<'s> {
        let id = self.story.next_id;
        self.story.next_id += 1;
        let (process, attempt): (Arc<str>, Arc<str>) = (process.into(), process.into());
        let at_ns = ns(during.start);
        self.story.entries.push(Entry::Invoke(Invoke { id, process, at_ns, node: self.node, request }));
        PendingCall { story: self.story, completed_ms: during.end, attempt }
    }
}

impl PendingCall<'_> {
    /// Completes the call with a grant.
    pub(crate) fn granted(self, grant: impl IntoGrant) {
        self.granted_slots(grant, &[]);
    }

    pub(crate) fn granted_slots(self, grant: impl IntoGrant, slots: &[u32]) {
        let asked = self.story.entries.iter().find_map(|entry| match entry {
            Entry::Invoke(Invoke { request: Request::Acquire { attempt, ttl_ms, .. }, .. }) => {
                (*attempt == self.attempt).then_some(*ttl_ms)
            }
            _ => None,
        });
        let (fence, ttl_ms) = grant.with_ttl(asked.unwrap_or(1_000));
        self.complete_with(Outcome::Ok(Success::Granted {
            fence,
            ttl_ms,
            expires_in_ms: ttl_ms,
            slots: slots.into(),
        }));
    }

    pub(crate) fn released(self, fence: u64) {
        self.complete_with(Outcome::Ok(Success::Released { fence: Some(fence) }));
    }

    pub(crate) fn forced(self, fence: u64) {
        self.complete_with(Outcome::Ok(Success::Forced { fence }));
    }

    pub(crate) fn done(self) {
        self.complete_with(Outcome::Ok(Success::Done));
    }

    pub(crate) fn left(self) {
        self.complete_with(Outcome::Ok(Success::Released { fence: None }));
    }

    pub(crate) fn sees(self, holders: &[(&str, u64)], queue: &[&str]) {
        let holders = holders.iter().map(|(owner, fence)| holder(owner, *fence)).collect();
        let queue = queue.iter().map(|owner| (*owner).into()).collect();
        self.complete_with(Outcome::Ok(Success::Seen { holders, queue }));
    }

    pub(crate) fn sees_shares(self, holders: &[(&str, u64, Share)]) {
        self.sees_shares_and_queue(holders, &[]);
    }

    pub(crate) fn sees_shares_and_queue(self, holders: &[(&str, u64, Share)], queue: &[&str]) {
        let holders = holders.iter().map(|(owner, fence, share)| Holder {
            mode: if *share == Share::Shared { Mode::Shared } else { Mode::Exclusive },
            permits: if let Share::Permits(taken) = share { Some(*taken) } else { None },
            ..holder(owner, *fence)
        });
        let queue = queue.iter().map(|owner| (*owner).into()).collect();
        self.complete_with(Outcome::Ok(Success::Seen { holders: holders.collect(), queue }));
    }

    pub(crate) fn sees_slots(self, holders: &[(u64, &[u32])]) {
        let holders = holders.iter().map(|(fence, slots)| Holder {
            permits: u32::try_from(slots.len()).ok(),
            slots: slots.to_vec(),
            ..holder("worker", *fence)
        });
        self.complete_with(Outcome::Ok(Success::Seen { holders: holders.collect(), queue: vec![] }));
    }

    pub(crate) fn limited(self, limit: u32) {
        self.complete_with(Outcome::Ok(Success::Limited { limit }));
    }

    pub(crate) fn held_by(self, owner: &str, fence: u64) {
        let refusal = Refusal { holder: Some(holder(owner, fence)), ..crate::outcome::Code::Held.into() };
        self.complete_with(Outcome::Refused(refusal));
    }

    pub(crate) fn refused(self, code: &str) {
        let code: crate::outcome::Code = serde_json::from_value(code.into()).unwrap();
        self.complete_with(Outcome::Refused(code.into()));
    }

    pub(crate) fn unknown(self) {
        self.complete_with(Outcome::Unknown { why: String::new() });
    }

    fn complete_with(self, outcome: Outcome) {
        let (id, at_ns) = (self.story.next_id - 1, ns(self.completed_ms));
        self.story.entries.push(Entry::Complete(Complete { id, at_ns, outcome }));
    }
}

/// A fence alone, or with the TTL in force.
pub(crate) trait IntoGrant {
    fn with_ttl(self, asked_ms: u64) -> (u64, u64);
}

impl IntoGrant for u64 {
    fn with_ttl(self, asked_ms: u64) -> (u64, u64) {
        (self, asked_ms)
    }
}

impl IntoGrant for (u64, u64) {
    fn with_ttl(self, _: u64) -> (u64, u64) {
        self
    }
}

fn holder(owner: &str, fence: u64) -> Holder {
    Holder {
        owner: owner.into(),
        fence,
        expires_in_ms: 1,
        mode: Mode::Exclusive,
        permits: None,
        slots: vec![],
    }
}

fn mark(at_ms: u64) -> Mark {
    Mark { at_ns: ns(at_ms), text: String::new() }
}

fn ns(ms: u64) -> u64 {
    ms * 1_000_000
}

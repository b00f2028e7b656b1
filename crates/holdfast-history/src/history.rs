//! A parsed history: operations with their invocations and outcomes.

use std::collections::HashMap;
use std::sync::Arc;

use serde::Serialize;

use crate::format::{Complete, Entry, Header, Invoke, Mark, VERSION};
use crate::outcome::{Holder, Outcome, Success};
use crate::redis_locks;
use crate::request::Request;

/// One call of one client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Operation {
    /// The operation's id in the history file.
    pub id: u64,
    /// The client.
    pub process: Arc<str>,
    /// The node that the request was sent to.
    pub node: Arc<str>,
    /// The request.
    pub request: Request,
    /// The time just before the request was sent, in nanoseconds.
    #[serde(rename = "invoked_ns")]
    pub invoked: u64,
    /// When the response arrived, or `u64::MAX` (null in JSON) if the history ends first.
    #[serde(rename = "completed_ns", serialize_with = "null_for_never")]
    pub completed: u64,
    /// The result.
    pub outcome: Outcome,
    /// For a Redis lock operation, the lock's fence, if another response reveals it.
    #[serde(rename = "take_fence", skip_serializing_if = "Option::is_none")]
    pub redis_lock_fence: Option<u64>,
}

fn null_for_never<S: serde::Serializer>(at: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    (*at != u64::MAX).then_some(at).serialize(serializer)
}

impl Operation {
    /// The latest time at which the operation can have taken effect. Unbounded if the outcome is unknown.
    pub fn until(&self) -> u64 {
        match self.outcome {
            Outcome::Unknown { .. } => u64::MAX,
            Outcome::Ok(_) | Outcome::Refused(_) => self.completed,
        }
    }

    /// Whether the outcome is unknown.
    pub fn is_unknown(&self) -> bool {
        matches!(self.outcome, Outcome::Unknown { .. })
    }

    /// The fence and TTL of the granted lease. Returns `None` for a Redis lock whose fence is unknown.
    pub fn granted(&self) -> Option<(u64, u64)> {
        match self.outcome {
            Outcome::Ok(Success::Granted { fence, ttl_ms, .. }) => Some((fence, ttl_ms)),
            _ => self.redis_lock_fence.zip(self.leased_ms()),
        }
    }

    /// The TTL of the lease that the response confirmed.
    pub(crate) fn leased_ms(&self) -> Option<u64> {
        match (&self.outcome, &self.request) {
            (Outcome::Ok(Success::Granted { ttl_ms, .. }), _)
            | (Outcome::Ok(Success::Done), Request::Take { ttl_ms, .. } | Request::Extend { ttl_ms, .. }) => {
                Some(*ttl_ms)
            }
            _ => None,
        }
    }

    /// Whether this is a successful Redis lock operation: `Take`, `Extend` or `Delete`.
    pub(crate) fn is_done(&self) -> bool {
        self.outcome == Outcome::Ok(Success::Done)
    }

    /// The fence of the hold that this operation ended.
    pub(crate) fn fence_ended(&self) -> Option<u64> {
        match (&self.outcome, &self.request) {
            (Outcome::Ok(Success::Released { fence }), _) => *fence,
            (Outcome::Ok(Success::Forced { fence }), _) => Some(*fence),
            (Outcome::Ok(Success::Done), Request::Delete { .. }) => self.redis_lock_fence,
            _ => None,
        }
    }

    /// The holders that a read or a refusal shows.
    pub(crate) fn holders_shown(&self) -> &[Holder] {
        match &self.outcome {
            Outcome::Ok(Success::Seen { holders, .. }) => holders,
            Outcome::Refused(refusal) => refusal.holder.as_slice(),
            Outcome::Ok(_) | Outcome::Unknown { .. } => &[],
        }
    }
}

/// The health of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// A fault was active, or the cluster was still recovering from it.
    Faulty,
    /// There was no fault, and a leader was available.
    Healthy,
}

/// All calls of the clients, with their outcomes.
#[derive(Clone, Debug)]
pub struct History {
    /// The header of the first file.
    pub header: Header,
    /// The operations, sorted by invocation time.
    pub operations: Vec<Operation>,
    /// The changes of the condition, sorted by time.
    pub conditions: Vec<(u64, Condition)>,
    /// The notes, sorted by time.
    pub notes: Vec<Mark>,
}

/// Why a history is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {why}")]
pub struct HistoryError {
    /// The line, from 1.
    pub line: usize,
    /// The field, and what is wrong with it.
    pub why: String,
}

/// Pairs invocations with completions.
#[derive(Debug, Default)]
pub(crate) struct HistoryBuilder {
    open: HashMap<u64, usize>,
    operations: Vec<Operation>,
    conditions: Vec<(u64, Condition)>,
    notes: Vec<Mark>,
}

impl HistoryBuilder {
    /// Adds an entry, or says what is wrong with it.
    pub(crate) fn add(&mut self, entry: Entry) -> Result<(), String> {
        match entry {
            Entry::Invoke(invoke) => self.invoke(invoke),
            Entry::Complete(complete) => self.complete(complete),
            Entry::Fault(mark) => {
                self.conditions.push((mark.at_ns, Condition::Faulty));
                self.notes.push(mark);
                Ok(())
            }
            Entry::Healthy(mark) => {
                self.conditions.push((mark.at_ns, Condition::Healthy));
                self.notes.push(Mark { at_ns: mark.at_ns, text: format!("healthy {}", mark.text) });
                Ok(())
            }
            Entry::Note(mark) => {
                self.notes.push(mark);
                Ok(())
            }
        }
    }

    fn invoke(&mut self, invoke: Invoke) -> Result<(), String> {
        let Invoke { id, process, at_ns, node, request } = invoke;
        if self.open.insert(id, self.operations.len()).is_some() {
            return Err(format!("id: operation {id} was already invoked"));
        }
        let outcome = Outcome::Unknown { why: "no completion was recorded".into() };
        let (invoked, completed, redis_lock_fence) = (at_ns, u64::MAX, None);
        self.operations.push(Operation {
            id,
            process,
            node,
            request,
            invoked,
            completed,
            outcome,
            redis_lock_fence,
        });
        Ok(())
    }

    fn complete(&mut self, complete: Complete) -> Result<(), String> {
        let Complete { id, at_ns, outcome } = complete;
        let at = *self.open.get(&id).ok_or_else(|| format!("id: operation {id} has not been invoked"))?;
        let operation = &mut self.operations[at];
        if operation.completed != u64::MAX {
            return Err(format!("id: operation {id} was already completed"));
        }
        if at_ns < operation.invoked {
            return Err(format!("at_ns: operation {id} is completed before it was invoked"));
        }
        if !fits(&operation.request, &outcome) {
            return Err(format!("outcome: not a valid response to {}", operation.request.verb()));
        }
        operation.completed = at_ns;
        operation.outcome = outcome;
        Ok(())
    }

    pub(crate) fn finish(mut self, header: Header) -> History {
        self.operations.sort_by_key(|operation| operation.invoked);
        redis_locks::find_fences(&mut self.operations);
        self.conditions.sort_by_key(|(at, _)| *at);
        self.notes.sort_by_key(|note| note.at_ns);
        let Self { operations, conditions, notes, .. } = self;
        History { header, operations, conditions, notes }
    }
}

fn fits(request: &Request, outcome: &Outcome) -> bool {
    match (request, outcome) {
        (_, Outcome::Unknown { .. } | Outcome::Refused(_))
        | (Request::Acquire { .. } | Request::Renew { .. }, Outcome::Ok(Success::Granted { .. }))
        | (Request::Release { .. }, Outcome::Ok(Success::Released { .. }))
        | (Request::Read { .. }, Outcome::Ok(Success::Seen { .. }))
        | (Request::Limit { .. }, Outcome::Ok(Success::Limited { .. }))
        | (Request::Force { .. }, Outcome::Ok(Success::Forced { .. }))
        | (
            Request::Take { .. } | Request::Extend { .. } | Request::Delete { .. },
            Outcome::Ok(Success::Done),
        ) => true,
        (_, Outcome::Ok(_)) => false,
    }
}

impl History {
    /// Puts the entries of one history together.
    ///
    /// # Errors
    /// Fails if an entry contradicts an earlier one. Entries start at line 2, after the header.
    pub fn new(header: Header, entries: impl IntoIterator<Item = Entry>) -> Result<Self, HistoryError> {
        let mut assembly = HistoryBuilder::default();
        for (line, entry) in (2..).zip(entries) {
            assembly.add(entry).map_err(|why| HistoryError { line, why })?;
        }
        Ok(assembly.finish(header))
    }

    /// Merges the histories of one run. Their operation ids may overlap.
    ///
    /// Returns none for an empty input.
    pub fn merge(histories: impl IntoIterator<Item = Self>) -> Option<Self> {
        let mut histories = histories.into_iter();
        let mut whole = histories.next()?;
        for next in histories {
            if whole.header.clock != next.header.clock {
                whole.header.clock = None;
            }
            whole.header.clock_error_ppm = whole.header.clock_error_ppm.max(next.header.clock_error_ppm);
            whole.operations.extend(next.operations);
            whole.conditions.extend(next.conditions);
            whole.notes.extend(next.notes);
        }
        let Self { header, operations, conditions, notes } = whole;
        let whole = HistoryBuilder { open: HashMap::new(), operations, conditions, notes };
        Some(whole.finish(header))
    }

    /// Whether the times of all processes can be compared.
    pub fn has_one_clock(&self) -> bool {
        self.header.clock.is_some()
    }
}

impl Header {
    pub(crate) fn check(&self) -> Result<(), String> {
        match self.version {
            1..=VERSION => Ok(()),
            other => {
                Err(format!("holdfast_history: version {other} is not supported; expected 1 to {VERSION}"))
            }
        }
    }
}

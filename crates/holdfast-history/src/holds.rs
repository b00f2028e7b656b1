//! What a history tells about one lock: its holds, in the order of their fences, and facts about them.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use crate::attempt::{Attempt, attempts, may_force};
use crate::history::{History, Operation};
use crate::lease::Clock;
use crate::outcome::{Code, Holder, Outcome, Success};
use crate::request::Request;
use crate::share::Share;

/// A grant that appears in at least one response.
#[derive(Debug)]
pub(crate) struct Hold<'a> {
    pub(crate) fence: u64,
    /// The attempt that received the grant, if it is known and all its requests are in the view.
    pub(crate) attempt: Option<&'a str>,
    /// The hold's share of the lock, if known.
    pub(crate) share: Option<Share>,
    /// The limit that the acquire specified.
    pub(crate) limit: Option<u32>,
    /// The first completed operation that proves the grant.
    pub(crate) known_by: &'a Operation,
    /// The earliest possible time of the grant.
    pub(crate) asked: u64,
    /// The earliest possible end according to the leases and to the responses that show the hold.
    pub(crate) sure_until: EarliestEnd<'a>,
    /// The earliest possible end according to the leases alone.
    pub(crate) leased_until: EarliestEnd<'a>,
}

/// A time before which a hold cannot have ended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EarliestEnd<'a> {
    pub(crate) at: u64,
    pub(crate) proven_by: &'a Operation,
}

impl Hold<'_> {
    /// The latest possible time of the grant.
    pub(crate) fn known_at(&self) -> u64 {
        self.known_by.completed
    }

    /// Whether the two holds can coexist. An unknown share is assumed to be compatible.
    pub(crate) fn is_compatible(&self, other: &Self) -> bool {
        match (self.share, other.share) {
            (Some(one), Some(other)) => one.is_compatible(other),
            _ => true,
        }
    }

    /// The hold's number of permits, or 0 if unknown.
    pub(crate) fn permits(&self) -> u64 {
        self.share.map_or(0, Share::permits)
    }
}

/// A state that held at some moment between an operation's invocation and its completion.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fact<'a> {
    pub(crate) by: &'a Operation,
    pub(crate) what: Observed,
}

/// An observed state of a lock. The numbers are indices into the lock's holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Observed {
    /// The hold existed.
    Held(usize),
    /// The lock was free.
    Free,
    /// The hold had not started, or had ended.
    NotHeld(usize),
    /// The hold had ended.
    Ended(usize),
}

/// The holders that a read returned.
#[derive(Debug)]
pub(crate) struct Read<'a> {
    pub(crate) by: &'a Operation,
    /// Sorted indices into the lock's holds.
    pub(crate) holders: Vec<usize>,
}

/// A limit change that may have taken effect between `from` and `until`.
#[derive(Clone, Copy, Debug)]
struct LimitChange {
    from: u64,
    until: u64,
    limit: u32,
}

/// The effects of processes whose clocks cannot be compared with the view's.
#[derive(Debug, Default)]
pub(crate) struct Others<'a> {
    /// The attempts that have requests outside the view.
    attempts: HashSet<&'a str>,
    /// Limits that a client set on a lock, in the view or not.
    limits: Vec<(&'a str, u32)>,
}

/// Everything about one lock.
#[derive(Debug)]
pub(crate) struct Lock<'a> {
    pub(crate) operations: Vec<&'a Operation>,
    pub(crate) attempts: BTreeMap<&'a str, Attempt<'a>>,
    /// In the order of their fences.
    pub(crate) holds: Vec<Hold<'a>>,
    pub(crate) facts: Vec<Fact<'a>>,
    pub(crate) reads: Vec<Read<'a>>,
    /// Whether all known uses are exclusive.
    pub(crate) is_plain: bool,
    limits: Vec<LimitChange>,
}

impl<'a> Lock<'a> {
    pub(crate) fn new(operations: Vec<&'a Operation>, others: &Others<'_>, clock: Clock) -> Self {
        let attempts = attempts(&operations);
        let is_plain = operations.iter().all(|operation| is_plain(operation));
        let mut holds = holds(&operations, &attempts, &others.attempts, clock);
        for hold in holds.iter_mut().filter(|_| is_plain) {
            hold.share = Some(Share::All);
        }
        let places = holds.iter().enumerate().map(|(place, hold)| (hold.fence, place)).collect();
        let facts = operations.iter().flat_map(|operation| facts(operation, &attempts, &places)).collect();
        let reads = operations.iter().filter_map(|operation| read(operation, &places)).collect();
        let limits = limit_changes(&operations, others);
        Self { operations, attempts, holds, facts, reads, is_plain, limits }
    }

    /// The highest limit that can have applied when the hold was granted, or `None` if its requested limit is unknown.
    ///
    /// A limit stays in force as long as anybody holds the lock or waits for it, unless it is changed.
    pub(crate) fn limit_max(&self, hold: &Hold<'_>) -> Option<u64> {
        let named = hold.limit?;
        let changed = self.changes(hold.asked, hold.known_at());
        changed.chain([named]).max().map(u64::from)
    }

    /// Whether two concurrent holders may legitimately have requested different limits.
    pub(crate) fn limits_agree(&self, earlier: &Hold<'_>, later: &Hold<'_>) -> bool {
        let (Some(one), Some(other)) = (earlier.limit, later.limit) else { return true };
        let since = earlier.asked.min(later.asked);
        one == other || self.changes(since, later.known_at()).next().is_some()
    }

    /// Limits that may have been set between two moments.
    fn changes(&self, from: u64, until: u64) -> impl Iterator<Item = u32> {
        let changes = self.limits.iter().filter(move |change| change.from <= until && from <= change.until);
        changes.map(|change| change.limit)
    }

    /// The hold with this fence.
    pub(crate) fn hold(&self, fence: u64) -> Option<&Hold<'a>> {
        let place = self.holds.binary_search_by_key(&fence, |hold| hold.fence).ok()?;
        self.holds.get(place)
    }

    /// The attempt that a hold belongs to.
    pub(crate) fn attempt_of(&self, hold: &Hold<'_>) -> Option<&Attempt<'a>> {
        self.attempts.get(hold.attempt?)
    }
}

/// The fences of the holds that an operation's answer shows.
pub(crate) fn fences_seen(operation: &Operation) -> impl Iterator<Item = u64> {
    let own = operation.granted().map(|(fence, _)| fence);
    own.into_iter().chain(operation.holders_shown().iter().map(|holder| holder.fence))
}

/// The fences that this operation proves were granted.
pub(crate) fn fences_known(operation: &Operation) -> impl Iterator<Item = u64> {
    operation.fence_ended().into_iter().chain(fences_seen(operation))
}

fn is_plain(operation: &Operation) -> bool {
    let is_all = |share: Share| share == Share::All;
    match (&operation.request, &operation.outcome) {
        (Request::Limit { .. }, _) => false,
        (_, Outcome::Ok(Success::Seen { holders, .. })) => {
            holders.iter().all(|holder| is_all(holder.share()))
        }
        (request, _) => request.share().is_none_or(is_all),
    }
}

fn read<'a>(operation: &'a Operation, places: &HashMap<u64, usize>) -> Option<Read<'a>> {
    let Outcome::Ok(Success::Seen { holders, .. }) = &operation.outcome else { return None };
    let mut holders: Vec<_> = holders.iter().map(|holder| places[&holder.fence]).collect();
    holders.sort_unstable();
    Some(Read { by: operation, holders })
}

fn limit_changes(operations: &[&Operation], others: &Others<'_>) -> Vec<LimitChange> {
    let lock = operations.first().map(|operation| &**operation.request.lock());
    let by_others = others.limits.iter().filter(|(name, _)| Some(*name) == lock);
    let by_others = by_others.map(|(_, limit)| LimitChange { from: 0, until: u64::MAX, limit: *limit });
    let change = |operation: &&Operation| {
        let limit = limit_set(operation)?;
        Some(LimitChange { from: operation.invoked, until: operation.until(), limit })
    };
    by_others.chain(operations.iter().filter_map(change)).collect()
}

/// The limit that this call may have set.
fn limit_set(operation: &Operation) -> Option<u32> {
    match (&operation.request, &operation.outcome) {
        // The error may come from an internal retry, after the first attempt succeeded.
        (Request::Limit { limit, .. }, Outcome::Refused(refusal)) => {
            (refusal.code == Code::NoLimit).then_some(*limit)
        }
        (Request::Limit { limit, .. }, _) => Some(*limit),
        _ => None,
    }
}

fn holds<'a>(
    operations: &[&'a Operation],
    attempts: &BTreeMap<&'a str, Attempt<'a>>,
    foreign: &HashSet<&str>,
    clock: Clock,
) -> Vec<Hold<'a>> {
    let mut owners: HashMap<u64, Vec<&'a str>> = HashMap::new();
    for (name, attempt) in attempts {
        for fence in &attempt.fences {
            owners.entry(*fence).or_default().push(name);
        }
    }
    let mut known: BTreeMap<u64, Hold<'a>> = BTreeMap::new();
    for operation in operations {
        for fence in fences_known(operation) {
            let attempt = owners.get(&fence).filter(|names| names.len() == 1).map(|names| names[0]);
            let attempt = attempt.filter(|name| !foreign.contains(name));
            let of_attempt = attempt.map(|name| &attempts[name]);
            let hold =
                known.entry(fence).or_insert_with(|| first_known(fence, attempt, of_attempt, operation));
            if operation.completed < hold.known_by.completed {
                hold.known_by = operation;
            }
            if let (Some((_, ttl_ms)), Some(attempt)) = (operation.granted(), of_attempt) {
                let until = attempt.lease_end_min(operation, ttl_ms, clock);
                hold.leased_until = later(hold.leased_until, EarliestEnd { at: until, proven_by: operation });
            }
            if fences_seen(operation).next().is_some() {
                hold.sure_until =
                    later(hold.sure_until, EarliestEnd { at: operation.invoked, proven_by: operation });
            }
            hold.sure_until = later(hold.sure_until, hold.leased_until);
            hold.share = hold.share.or_else(|| share_seen(operation, fence));
        }
    }
    known.into_values().collect()
}

fn first_known<'a>(
    fence: u64,
    attempt: Option<&'a str>,
    of_attempt: Option<&Attempt<'a>>,
    by: &'a Operation,
) -> Hold<'a> {
    let requested_share = of_attempt.and_then(Attempt::requested_share);
    Hold {
        fence,
        attempt,
        share: requested_share.map(|(share, _)| share),
        limit: requested_share.and_then(|(_, limit)| limit),
        known_by: by,
        asked: of_attempt.and_then(Attempt::asked).unwrap_or(0),
        sure_until: EarliestEnd { at: 0, proven_by: by },
        leased_until: EarliestEnd { at: 0, proven_by: by },
    }
}

/// How much of the lock a read shows this hold to have.
pub(crate) fn share_seen(operation: &Operation, fence: u64) -> Option<Share> {
    match &operation.outcome {
        Outcome::Ok(Success::Seen { holders, .. }) => {
            holders.iter().find(|holder| holder.fence == fence).map(Holder::share)
        }
        _ => None,
    }
}

fn later<'a>(one: EarliestEnd<'a>, other: EarliestEnd<'a>) -> EarliestEnd<'a> {
    if other.at > one.at { other } else { one }
}

fn facts<'a>(
    operation: &'a Operation,
    attempts: &BTreeMap<&'a str, Attempt<'a>>,
    places: &HashMap<u64, usize>,
) -> Vec<Fact<'a>> {
    let fact = |what| Fact { by: operation, what };
    let mut facts = Vec::new();
    facts.extend(fences_seen(operation).map(|fence| fact(Observed::Held(places[&fence]))));
    facts.extend(operation.fence_ended().map(|fence| fact(Observed::Ended(places[&fence]))));
    match &operation.outcome {
        Outcome::Ok(Success::Seen { holders, .. }) if holders.is_empty() => facts.push(fact(Observed::Free)),
        Outcome::Ok(Success::Released { fence: None }) => {
            facts.extend(holds_of(operation, attempts, places).map(Observed::NotHeld).map(fact));
        }
        Outcome::Refused(refusal) if refusal.code.denies_hold() => {
            facts.extend(holds_of(operation, attempts, places).map(Observed::NotHeld).map(fact));
        }
        Outcome::Ok(_) | Outcome::Refused(_) | Outcome::Unknown { .. } => {}
    }
    facts
}

/// The indices of all known holds of the operation's attempt.
fn holds_of<'b>(
    operation: &Operation,
    attempts: &'b BTreeMap<&str, Attempt<'_>>,
    places: &'b HashMap<u64, usize>,
) -> impl Iterator<Item = usize> + 'b {
    let attempt = operation.request.attempt().and_then(|name| attempts.get(&**name));
    attempt.into_iter().flat_map(|attempt| &attempt.fences).filter_map(|fence| places.get(fence).copied())
}

/// A part of a history whose times can be compared.
#[derive(Debug)]
pub(crate) struct View<'a> {
    pub(crate) locks: Vec<Lock<'a>>,
}

impl<'a> View<'a> {
    /// One view of everything, or one for each process where their clocks cannot be compared.
    pub(crate) fn all(history: &'a History, clock: Clock) -> Vec<Self> {
        if history.has_one_clock() {
            return vec![Self::of(history.operations.iter().collect(), &Others::default(), clock)];
        }
        let limits = history.operations.iter();
        let limits = limits.filter_map(|call| Some((&**call.request.lock(), limit_set(call)?))).collect();
        let others = Others { attempts: attempts_of_several(history), limits };
        let mut processes: BTreeMap<&str, Vec<&Operation>> = BTreeMap::new();
        for operation in &history.operations {
            processes.entry(&operation.process).or_default().push(operation);
        }
        processes.into_values().map(|operations| Self::of(operations, &others, clock)).collect()
    }

    fn of(operations: Vec<&'a Operation>, others: &Others<'_>, clock: Clock) -> Self {
        let mut locks: BTreeMap<&str, Vec<&'a Operation>> = BTreeMap::new();
        for operation in operations {
            locks.entry(operation.request.lock()).or_default().push(operation);
        }
        let locks = locks.into_values().map(|operations| Lock::new(operations, others, clock)).collect();
        Self { locks }
    }
}

/// The attempts that involve several processes, including any process that force-released the hold.
pub(crate) fn attempts_of_several(history: &History) -> HashSet<&str> {
    let mut first: HashMap<&str, &str> = HashMap::new();
    let mut several = HashSet::new();
    let mut forced_by: HashMap<(&Arc<str>, u64), HashSet<&str>> = HashMap::new();
    for call in &history.operations {
        if let Some((fence, _)) = may_force(call) {
            forced_by.entry((call.request.lock(), fence)).or_default().insert(&call.process);
        }
    }
    for operation in &history.operations {
        let forced_by =
            operation.granted().and_then(|(fence, _)| forced_by.get(&(operation.request.lock(), fence)));
        if let (Some(by), Some(attempt)) = (forced_by, operation.request.attempt())
            && by.iter().any(|by| *by != &*operation.process)
        {
            several.insert(&**attempt);
        }
        let Some(attempt) = operation.request.attempt() else { continue };
        if *first.entry(attempt).or_insert(&operation.process) != &*operation.process {
            several.insert(&**attempt);
        }
    }
    several
}

//! Random transactions on the keys that have the names of the locks.

use holdfast_core::keys::{
    Author, Blob, CallId, Change, ClockReading, Condition, Effect, End, Expiry, KEY_BYTES_DEFAULT, Key,
    Proposal, Score, Step, Transaction, TransactionId,
};
use holdfast_core::upstream::{Fingerprint, Server, Transition, UpstreamChange};
use holdfast_core::{ClusterTime, Op, Owner};
use proptest::prelude::*;

use super::{LOCKS, PEOPLE, lock_name};
use crate::rules::Model;

/// A transaction that read the state before its log entry, so an earlier command in that entry can make it stale.
#[derive(Clone, Debug)]
pub(crate) struct Planned {
    person: usize,
    steps: Vec<Step>,
    reserves: bool,
    /// How far the transaction's clock reading is ahead of the last entry.
    clock_lead_ms: Option<u64>,
    /// Added to the current revision to get the transaction number. With 0, the previous number may be reused.
    number_lead: u64,
    /// The quota of the caller, from version 4 on.
    key_bytes: Option<u64>,
}

pub(super) fn call_of(person: usize) -> CallId {
    CallId { node: 1 + person as u64 % 2, boot: 1, number: person as u64 }
}

impl Planned {
    /// Picks a transition of the migration from Redis, usually one that is valid in the current phase.
    pub(super) fn transition(&self, model: &Model, choice: usize) -> Op {
        let mut all = vec![
            Transition::Decline,
            Transition::Forward(Server::default()),
            Transition::Drain(vec!["*".into()]),
            Transition::Seal,
            Transition::Import { steps: self.steps.clone(), bytes_max: KEY_BYTES_DEFAULT },
            Transition::TakeOver,
            Transition::HandBack(Server::default()),
            Transition::Abort,
            Transition::DropKeys,
        ];
        if model.version.0 >= 5 {
            let fingerprint = Fingerprint { digest: [1; 16], expires_unix_ms: None };
            let keys = self.steps.iter().filter_map(|step| step.effect.key());
            let originals = keys.map(|key| (key.clone(), fingerprint)).collect();
            all.extend([
                Transition::DrainWithRecord { patterns: vec!["*".into()], databases: None },
                Transition::ImportWithRecord {
                    steps: self.steps.clone(),
                    bytes_max: KEY_BYTES_DEFAULT,
                    originals,
                },
            ]);
        }
        if choice < 200 {
            all.extend([Transition::Prolong, Transition::Forget]);
        } else {
            all.retain(|transition| model.allows(transition));
        }
        Op::ChangeUpstream(Box::new(UpstreamChange {
            replaces: model.upstream.changes.len() as u64,
            id: self.person as u64,
            transition: all.remove(choice % all.len()),
        }))
    }

    pub(super) fn op(&self, model: &Model) -> Op {
        let condition = |key: &Key| {
            let version = model.keys.get(key).map(|stored| stored.version);
            (key.clone(), Condition { version, is_locked: version.is_none().then(|| model.is_locked(key)) })
        };
        let read = self.steps.iter().filter(|step| step.has_looked).filter_map(|step| step.effect.key());
        let clock = self.clock_lead_ms.map(|lead_ms| ClockReading {
            now: ClusterTime(model.now + lead_ms),
            epoch_unix_ms: model.epoch_at(model.now + lead_ms).unwrap_or(0),
        });
        let number = model.transactions.revision + self.number_lead;
        let transaction = Box::new(Transaction {
            id: TransactionId {
                call: call_of(self.person),
                number,
                oldest_awaited: number.saturating_sub(1),
            },
            reserves: self.reserves,
            author: Author {
                owner: Owner::new(PEOPLE[self.person]).unwrap(),
                connection: self.person as u64,
            },
            proposal: Proposal {
                conditions: read.map(condition).collect(),
                clock,
                steps: self.steps.clone(),
                bytes_max: KEY_BYTES_DEFAULT,
            },
        });
        match self.key_bytes {
            Some(key_bytes) if model.version.0 >= 4 => Op::TransactWithQuota { transaction, key_bytes },
            Some(_) | None => Op::Transact(transaction),
        }
    }
}

pub(super) fn transactions() -> impl Strategy<Value = Planned> {
    let set_with_ttl =
        (0..2_u8, 1..900_u64).prop_map(|(value, ms)| Change::Set(Blob::new(&[value]), Expiry::AfterMs(ms)));
    let copy = (0..LOCKS.len()).prop_map(|lock| Change::CopyOf(Key::of_lock(&lock_name(lock))));
    let named_deadline =
        (1..900_u64).prop_map(|after_ms| Change::Expire(Expiry::At { after_ms, unix_ms: 7 }));
    let changes = prop_oneof![5 => set_with_ttl, 4 => Just(Change::Delete), 5 => change(), 2 => copy, 1 => named_deadline];
    let write = (0..LOCKS.len(), changes)
        .prop_map(|(lock, change)| Effect::Write(Key::of_lock(&lock_name(lock)), change));
    let effect = prop_oneof![20 => write, 1 => Just(Effect::Flush(None))];
    let step =
        (effect, prop::bool::weighted(0.8)).prop_map(|(effect, has_looked)| Step { effect, has_looked });
    let steps = prop::collection::vec(step, 1..4);
    let clock_lead_ms = prop::option::weighted(0.2, 0..50_u64);
    (
        0..PEOPLE.len(),
        steps,
        prop::bool::weighted(0.2),
        clock_lead_ms,
        0..4_u64,
        prop::option::of(0..1_500_u64),
    )
        .prop_map(|(person, steps, reserves, clock_lead_ms, number_lead, key_bytes)| Planned {
            person,
            steps,
            reserves,
            clock_lead_ms,
            number_lead,
            key_bytes,
        })
}

pub(crate) fn change() -> impl Strategy<Value = Change> {
    let blob = || (0..3_u8).prop_map(|byte| Blob::new(&vec![byte; usize::from(byte) + 1]));
    let end = || prop_oneof![Just(End::Front), Just(End::Back)];
    let expiry =
        || prop_oneof![Just(Expiry::Never), Just(Expiry::Keep), (1..60_u64).prop_map(Expiry::AfterMs)];
    let score = (0..3_u8).prop_map(|score| Score::new(score.into()).unwrap());
    prop_oneof![
        1 => (blob(), expiry()).prop_map(|(value, expiry)| Change::Set(value, expiry)),
        1 => blob().prop_map(Change::SetCounter),
        2 => Just(Change::Delete),
        2 => expiry().prop_map(Change::Expire),
        4 => (blob(), blob()).prop_map(|(field, value)| Change::HashSet(field, value)),
        2 => blob().prop_map(Change::HashDelete),
        3 => blob().prop_map(Change::SetAdd),
        2 => blob().prop_map(Change::SetRemove),
        6 => (blob(), score).prop_map(|(member, score)| Change::SortedSetAdd(member, score)),
        2 => blob().prop_map(Change::SortedSetRemove),
        2 => (0..3_u32, 0..4_u32).prop_map(|(start, end)| Change::SortedSetRemoveRange { start, end }),
        12 => (end(), blob()).prop_map(|(end, element)| Change::ListPush(end, element)),
        2 => (end(), 0..3_u32).prop_map(|(end, count)| Change::ListPop(end, count)),
        3 => (end(), 0..3_u32, blob()).prop_map(|(from, count, element)| Change::ListRemove { from, count, element }),
        2 => (0..3_u32, 0..6_u32).prop_map(|(start, end)| Change::ListTrim { start, end }),
    ]
}

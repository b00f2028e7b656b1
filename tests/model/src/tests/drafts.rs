//! Committing a draft is equivalent to running its commands serially, despite stale drafts, retries, expiry and snapshots.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::keys::{
    Author, Blob, CallId, Change, Draft, Effect, Expiry, Found, KEY_BYTES_DEFAULT, Key, KeyUsage, Score,
    Transaction, TransactionId, Value, Verdict,
};
use holdfast_core::{
    Batch, ClusterTime, ClusterVersion, CommandOutput, EncodedOp, LockTable, Op, Owner, SnapshotReader,
};
use proptest::prelude::*;

use crate::rules::values::{Item, Kind, Plain};
use crate::tests::script::transactions::change;

/// Runs commands directly, without drafts.
#[derive(Clone, Debug, Default)]
struct Serial {
    values: BTreeMap<u8, Plain>,
    deadlines: BTreeMap<u8, u64>,
}

/// A key to read, and an optional change to apply to it afterwards.
type Command = (u8, Option<Change>);
/// What each command has read, and whether its change was accepted.
type Replies = Vec<(Option<Plain>, bool)>;

impl Serial {
    fn expire(&mut self, now: u64) {
        self.values.retain(|key, _| self.deadlines.get(key).is_none_or(|at| *at > now));
        self.deadlines.retain(|key, _| self.values.contains_key(key));
    }

    fn run(&mut self, commands: &[Command], now: u64) -> Replies {
        let reply = |(key, change): &Command| {
            let found = self.values.get(key).cloned();
            let is_accepted = change.as_ref().is_none_or(|change| self.change(*key, change, now));
            self.values.retain(|_, value| !value.items.is_empty());
            self.expire(now);
            (found, is_accepted)
        };
        commands.iter().map(reply).collect()
    }

    fn change(&mut self, key: u8, change: &Change, now: u64) -> bool {
        match change {
            Change::Set(_, Expiry::Never) | Change::Expire(Expiry::Never) => self.deadlines.remove(&key),
            Change::Set(_, Expiry::AfterMs(ms)) | Change::Expire(Expiry::AfterMs(ms)) => {
                self.deadlines.insert(key, now + ms)
            }
            _ => None,
        };
        let Some(value) = Plain::changed(self.values.get(&key), change) else { return false };
        self.values.insert(key, value);
        true
    }
}

pub(super) fn plain(found: Found) -> Option<Plain> {
    let Found::Value(value) = found else { return None };
    let field = |(name, value): (&Blob, &Blob)| Item { value: Some(value.clone()), ..Item::named(name) };
    let member = |(score, name): (Score, &Blob)| Item { score: Some(score), ..Item::named(name) };
    let (kind, items) = match value {
        Value::String(bytes) => (Kind::String, vec![Item::named(&bytes)]),
        Value::Hash(hash) => (Kind::Hash, hash.iter().map(field).collect()),
        Value::Set(set) => (Kind::Set, set.iter().map(Item::named).collect()),
        Value::SortedSet(set) => (Kind::SortedSet, set.iter().map(member).collect()),
        Value::List(list) => (Kind::List, list.iter().map(Item::named).collect()),
    };
    Some(Plain { kind, items })
}

fn run(draft: &mut Draft, commands: &[Command]) -> Replies {
    let reply = |(number, change): &Command| {
        let key = Key::new(number % 2, &[b'a' + number]).unwrap();
        let found = plain(draft.get(&key));
        (found, change.clone().is_none_or(|change| draft.apply(Effect::Write(key, change)).is_ok()))
    };
    commands.iter().map(reply).collect()
}

fn restored(table: &LockTable) -> LockTable {
    let (mut snapshot, mut reader) = (table.snapshot(), SnapshotReader::default());
    while let Some(piece) = snapshot.next_piece() {
        reader.push(&piece).unwrap();
    }
    reader.finish().unwrap()
}

fn op(number: u64, draft: Draft) -> Op {
    let id = TransactionId { call: CallId { node: 1, boot: 1, number }, number, oldest_awaited: 0 };
    let (author, proposal) =
        (Author { owner: Owner::default(), connection: 1 }, draft.into_proposal().unwrap());
    EncodedOp::new(&Op::Transact(Box::new(Transaction { id, reserves: false, author, proposal })))
        .decode()
        .unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, ..ProptestConfig::default() })]

    /// Each round drafts a transaction, and proposes it or one of the two before it.
    #[test]
    fn a_committed_draft_equals_its_commands_run_once_at_the_commit(
        rounds in prop::collection::vec(
            (prop::collection::vec((0..4_u8, prop::option::weighted(0.8, change())), 1..5), 0..15_u64, 0..6_usize),
            1..80,
        ),
    ) {
        let (mut table, mut model) = (LockTable::default().at_version(ClusterVersion::THIRD), Serial::default());
        let (mut drafted, mut decided, mut now) = (Vec::new(), BTreeSet::new(), 0);
        let read_all: Vec<_> = (0..4).map(|key| (key, None)).collect();
        for (number, (commands, later_ms, back)) in (0..).zip(rounds) {
            let mut draft = table.draft(ClusterTime(0), KEY_BYTES_DEFAULT);
            let replies = run(&mut draft, &commands);
            prop_assert_eq!(&replies, &model.clone().run(&commands, now));
            drafted.push((op(number, draft), commands, replies));
            let at = (drafted.len() - 1).saturating_sub(back.saturating_sub(3));
            let (op, commands, replies) = &drafted[at];
            now += later_ms;
            let is_stale = at + 1 < drafted.len() || model.deadlines.values().any(|at| *at <= now);
            model.expire(now);
            let batch = Batch { now: ClusterTime(now), ops: vec![op.clone()] };
            let (mut copy, applied) = (restored(&table), table.apply(&batch));
            prop_assert_eq!((copy.apply(&batch).events, copy.digest()), (applied.events, table.digest()));
            let is_committed = matches!(applied.outcomes[0], Ok(CommandOutput::Transacted(Verdict::Committed { .. })));
            prop_assert!(is_committed || is_stale);
            if decided.insert(at) && is_committed {
                prop_assert_eq!(&model.run(commands, now), replies);
            }
            prop_assert_eq!(run(&mut table.draft(ClusterTime(0), 0), &read_all), model.run(&read_all, now));
            prop_assert_eq!(table.next_due().map(|due| due.0), model.deadlines.values().min().copied());
            prop_assert_eq!(table.key_usage(), restored(&table).key_usage());
        }
        let mut draft = table.draft(ClusterTime(0), 0);
        draft.apply(Effect::Flush(None)).unwrap();
        table.apply(&Batch { now: ClusterTime(now), ops: vec![op(u64::MAX, draft)] });
        prop_assert_eq!(table.key_usage(), KeyUsage::default());
    }
}

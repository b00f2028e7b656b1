//! Random transactions against a plain model: stale drafts, repetitions, expiry and snapshots.

#![allow(clippy::unwrap_used, reason = "a test")]

use std::collections::{BTreeMap, BTreeSet};

use holdfast_core::keys::{
    Author, Blob, CallId, Change, Draft, Effect, End, Expiry, Found, KEY_BYTES_DEFAULT, Key, KeyUsage, Score,
    Transaction, TransactionId, Value, Verdict,
};
use holdfast_core::{
    Answer, Batch, ClusterTime, ClusterVersion, EncodedOp, LockTable, Op, Owner, SnapshotReader,
};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

/// Any value as a list of (element, number): a hash's field and value, or a member and its score.
#[derive(Clone, Debug, PartialEq)]
struct Plain {
    kind: Kind,
    items: Vec<(u8, u8)>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    String,
    Hash,
    Set,
    SortedSet,
    List,
}

#[derive(Clone, Debug, Default)]
struct Model {
    values: BTreeMap<u8, Plain>,
    deadlines: BTreeMap<u8, u64>,
}

/// Reads a key, and then changes it if it has a change.
type Command = (u8, Option<Change>);
/// What each command has read, and whether its change was accepted.
type Replies = Vec<(Option<Plain>, bool)>;

impl Model {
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
        let kind = match change {
            Change::Expire(_) => return true,
            Change::Delete | Change::Set(..) | Change::SetCounter(_) => {
                self.values.remove(&key);
                Kind::String
            }
            Change::HashSet(..) | Change::HashDelete(_) => Kind::Hash,
            Change::SetAdd(_) | Change::SetRemove(_) => Kind::Set,
            Change::SortedSetAdd(..) | Change::SortedSetRemove(_) | Change::SortedSetRemoveRange { .. } => {
                Kind::SortedSet
            }
            _ => Kind::List,
        };
        let value = self.values.entry(key).or_insert(Plain { kind, items: Vec::new() });
        if value.kind == kind {
            change_items(&mut value.items, change);
            match kind {
                Kind::Hash | Kind::Set => value.items.sort_unstable(),
                Kind::SortedSet => value.items.sort_unstable_by_key(|(member, score)| (*score, *member)),
                Kind::String | Kind::List => {}
            }
        }
        value.kind == kind
    }
}

fn change_items(items: &mut Vec<(u8, u8)>, change: &Change) {
    let len = u32::try_from(items.len()).unwrap();
    let mut put = |element: &Blob, number: Option<u8>| {
        items.retain(|(other, _)| *other != element[0]);
        items.extend(number.map(|number| (element[0], number)));
    };
    let mut indexes = 0..;
    let mut next = || indexes.next().unwrap();
    match change {
        Change::Set(element, _) | Change::SetCounter(element) | Change::SetAdd(element) => {
            put(element, Some(0))
        }
        Change::HashSet(field, value) => put(field, Some(value[0])),
        Change::SortedSetAdd(member, score) => put(member, Some(score.get() as u8)),
        Change::HashDelete(element) | Change::SetRemove(element) | Change::SortedSetRemove(element) => {
            put(element, None);
        }
        Change::ListPush(End::Front, element) => items.insert(0, (element[0], 0)),
        Change::ListPush(End::Back, element) => items.push((element[0], 0)),
        Change::SortedSetRemoveRange { start, end } => items.retain(|_| !(*start..*end).contains(&next())),
        Change::ListTrim { start, end } => items.retain(|_| (*start..*end).contains(&next())),
        Change::ListPop(End::Front, count) => items.retain(|_| next() >= *count),
        Change::ListPop(End::Back, count) => items.retain(|_| next() + count < len),
        Change::ListRemove { from, count, element } => {
            for _ in 0..*count {
                let mut equal = (0..items.len()).filter(|at| items[*at].0 == element[0]);
                let at = if *from == End::Front { equal.next() } else { equal.next_back() };
                at.map(|at| items.remove(at));
            }
        }
        Change::Delete | Change::Expire(_) => {}
    }
}

fn plain(found: Found) -> Option<Plain> {
    let Found::Value(value) = found else { return None };
    let (kind, items) = match value {
        Value::String(bytes) => (Kind::String, vec![(bytes[0], 0)]),
        Value::Hash(hash) => (Kind::Hash, hash.iter().map(|(field, value)| (field[0], value[0])).collect()),
        Value::Set(set) => (Kind::Set, set.iter().map(|member| (member[0], 0)).collect()),
        Value::SortedSet(set) => {
            (Kind::SortedSet, set.iter().map(|(score, member)| (member[0], score.get() as u8)).collect())
        }
        Value::List(list) => (Kind::List, list.iter().map(|element| (element[0], 0)).collect()),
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

fn change() -> impl Strategy<Value = Change> {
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
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 128, ..ProptestConfig::default() })]

    /// Each round drafts a transaction, and proposes it or one of the two before it.
    #[test]
    fn a_committed_draft_equals_its_commands_run_once_at_the_commit(
        rounds in prop::collection::vec(
            (prop::collection::vec((0..4_u8, prop::option::weighted(0.8, change())), 1..5), 0..15_u64, 0..6_usize),
            1..80,
        ),
    ) {
        let (mut table, mut model) = (LockTable::default().at_version(ClusterVersion::THIRD), Model::default());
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
            let is_committed = matches!(applied.outcomes[0], Ok(Answer::Transacted(Verdict::Committed { .. })));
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

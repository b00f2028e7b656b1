//! The key space's log, outcomes and snapshot in versions 3 to 5. Once released, these bytes never change.

#![allow(clippy::unwrap_used, reason = "a test")]

use holdfast_core::keys::{
    Author, CallId, Change, Draft, Effect, End, Expiry, Found, KEY_BYTES_DEFAULT, Key, Score, Step, TimeLeft,
    Transaction, TransactionId, Value,
};
use holdfast_core::upstream::{Fingerprint, Phase, Reach, Server, Traffic, Transition, UpstreamChange};
use holdfast_core::{
    Batch, BatchEncoder, Caller, CallerName, ClusterTime, ClusterVersion, EncodedOp, LockName, LockTable, Op,
    Owner, Quota, SnapshotReader,
};

const LOG: &[u8] = include_bytes!("fixtures/format-3-keys.log");
const OUTCOMES: &[u8] = include_bytes!("fixtures/format-3-keys.outcomes");
const SNAPSHOT: &[u8] = include_bytes!("fixtures/format-3-keys.snapshot");
const LOG_4: &[u8] = include_bytes!("fixtures/format-4.log");
const OUTCOMES_4: &[u8] = include_bytes!("fixtures/format-4.outcomes");
const SNAPSHOT_4: &[u8] = include_bytes!("fixtures/format-4.snapshot");
const LOG_5: &[u8] = include_bytes!("fixtures/format-5-move.log");
const OUTCOMES_5: &[u8] = include_bytes!("fixtures/format-5-move.outcomes");
const SNAPSHOT_5: &[u8] = include_bytes!("fixtures/format-5-move.snapshot");

fn empty() -> LockTable {
    LockTable::default().at_version(ClusterVersion::THIRD)
}

fn key(name: &str) -> Key {
    Key::new(0, name.as_bytes()).unwrap()
}

fn every_effect() -> Vec<Effect> {
    let score = Score::new(1.5).unwrap();
    let changes = [
        ("string", Change::Set("token".into(), Expiry::AfterMs(30_000))),
        ("string", Change::Expire(Expiry::Keep)),
        ("gone", Change::Set("a".into(), Expiry::Never)),
        ("gone", Change::Delete),
        ("counter", Change::SetCounter("7".into())),
        ("hash", Change::HashSet("a".into(), "1".into())),
        ("hash", Change::HashDelete("b".into())),
        ("set", Change::SetAdd("a".into())),
        ("set", Change::SetRemove("b".into())),
        ("sorted", Change::SortedSetAdd("a".into(), score)),
        ("sorted", Change::SortedSetRemove("b".into())),
        ("sorted", Change::SortedSetRemoveRange { start: 1, end: 2 }),
        ("list", Change::ListPush(End::Back, "a".into())),
        ("list", Change::ListPush(End::Front, "b".into())),
        ("list", Change::ListPop(End::Back, 1)),
        ("list", Change::ListRemove { from: End::Front, count: 1, element: "c".into() }),
        ("list", Change::ListTrim { start: 0, end: 1 }),
    ];
    let writes = changes.into_iter().map(|(name, change)| Effect::Write(key(name), change));
    writes
        .chain([Effect::Publish { channel: "c".into(), message: "m".into() }, Effect::Flush(Some(1))])
        .collect()
}

fn call(node: u64) -> CallId {
    CallId { node, boot: 2, number: 3 }
}

fn transaction(node: u64, mut draft: Draft, effects: Vec<Effect>) -> Box<Transaction> {
    effects.into_iter().for_each(|effect| draft.apply(effect).unwrap());
    Box::new(Transaction {
        id: TransactionId { call: call(node), number: 5, oldest_awaited: 4 },
        reserves: true,
        author: Author { owner: Owner::new("rita").unwrap(), connection: 6 },
        proposal: draft.into_proposal().unwrap(),
    })
}

/// A commit, a conflict that reserves, and a reservation that is given up.
fn history() -> Batch {
    let transact = |node, effects| {
        let mut draft = empty().draft(ClusterTime(90), KEY_BYTES_DEFAULT);
        draft.get(&key("string"));
        draft.now_unix_ms();
        Op::Transact(transaction(node, draft, effects))
    };
    let ops =
        vec![transact(1, every_effect()), transact(2, vec![]), transact(3, vec![]), Op::Unreserve(call(3))];
    Batch { now: ClusterTime(100), ops }
}

fn every_transition() -> impl Iterator<Item = Op> {
    let server = Server { id: "run".into(), addresses: ["old:6379".into()].into() };
    let steps = vec![Step { effect: every_effect().remove(0), has_looked: true }];
    let transitions = [
        Transition::Decline,
        Transition::HandBack(server.clone()),
        Transition::Forward(server),
        Transition::Drain(vec!["*".into()]),
        Transition::Seal,
        Transition::Import { steps, bytes_max: 1_000 },
        Transition::Prolong,
        Transition::Abort,
        Transition::DropKeys,
        Transition::Forget,
        Transition::Drain(vec!["lock:*".into()]),
        Transition::Seal,
        Transition::TakeOver,
    ];
    let change =
        |(replaces, transition)| Op::ChangeUpstream(Box::new(UpstreamChange { replaces, id: 9, transition }));
    let traffic = Traffic {
        generation: 1,
        names: ["lock:a".into()].into(),
        unsupported: ["XADD".into()].into(),
        direct_writes: [(1, "lock:b".into())].into(),
    };
    (0..).zip(transitions).map(change).chain([Op::NoteTraffic(Box::new(traffic))])
}

/// Covers version 4: a migration from Redis, a clock slowdown, and a caller's transaction that sets a key with an absolute
/// expiry and copies it, first over the quota and then within it.
fn history_4() -> Batch {
    let transact = |node, key_bytes| {
        let effects = vec![
            Effect::Write(
                key("named"),
                Change::Set("a".into(), Expiry::At { after_ms: 900, unix_ms: 51_000 }),
            ),
            Effect::Write(key("copy"), Change::CopyOf(key("named"))),
        ];
        let transaction = transaction(node, empty().draft(ClusterTime(90), KEY_BYTES_DEFAULT), effects);
        let caller = Caller { name: CallerName::new("billing").unwrap(), quota: Quota::default() };
        Op::AsCaller { caller, op: Box::new(Op::TransactWithQuota { transaction, key_bytes }) }
    };
    let mut ops = vec![Op::RaiseVersion { to: ClusterVersion::FOURTH }];
    ops.extend(every_transition());
    ops.extend([
        Op::SetEpoch { unix_ms: 60_000 },
        Op::SetEpoch { unix_ms: 50_000 },
        transact(1, 10),
        transact(2, 1_000),
    ]);
    Batch { now: ClusterTime(100), ops }
}

/// A take-over with a record, and a change of its key.
fn history_5() -> Batch {
    let set = || every_effect().remove(0);
    let transitions = [
        Transition::Forward(Server { id: "run".into(), addresses: ["old:6379".into()].into() }),
        Transition::DrainWithRecord { patterns: vec!["s*".into()], databases: Some([0, 3].into()) },
        Transition::Seal,
        Transition::ImportWithRecord {
            steps: vec![Step { effect: set(), has_looked: true }],
            bytes_max: 1_000,
            originals: vec![(key("string"), Fingerprint { digest: [7; 16], expires_unix_ms: Some(90_000) })],
        },
        Transition::TakeOver,
    ];
    let mut ops = vec![Op::RaiseVersion { to: ClusterVersion::FIFTH }];
    for (replaces, transition) in (0..).zip(transitions) {
        ops.push(Op::ChangeUpstream(Box::new(UpstreamChange { replaces, id: 9, transition })));
    }
    ops.push(Op::NoteReach(Box::new(Reach { databases: [3].into(), channels: ["news".into()].into() })));
    ops.push(Op::Transact(transaction(1, empty().draft(ClusterTime(90), KEY_BYTES_DEFAULT), vec![set()])));
    Batch { now: ClusterTime(100), ops }
}

/// The log, the outcomes and the snapshot.
fn written(history: &Batch) -> [Vec<u8>; 3] {
    let (mut table, mut log) = (empty(), BatchEncoder::new(history.now));
    history.ops.iter().for_each(|op| log.push(&EncodedOp::new(op)));
    let outcomes = postcard::to_vec(&table.apply(history).outcomes).unwrap();
    [log.finish(), outcomes, snapshot_of(&table)]
}

fn replayed_and_restored(log: &[u8], snapshot: &[u8]) -> [LockTable; 2] {
    let (mut replayed, mut reader) = (empty(), SnapshotReader::default());
    replayed.apply(&Batch::decode(log).unwrap());
    reader.push(snapshot).unwrap();
    [replayed, reader.finish().unwrap()]
}

fn snapshot_of(table: &LockTable) -> Vec<u8> {
    let mut snapshot = table.snapshot();
    std::iter::from_fn(|| snapshot.next_piece()).flatten().collect()
}

#[test]
fn the_key_space_is_written_byte_for_byte_as_in_its_fixtures() {
    assert_eq!(written(&history()), [LOG, OUTCOMES, SNAPSHOT]);
    assert_eq!(written(&history_4()), [LOG_4, OUTCOMES_4, SNAPSHOT_4]);
    assert_eq!(written(&history_5()), [LOG_5, OUTCOMES_5, SNAPSHOT_5]);
}

#[test]
fn version_5_keeps_the_record_of_a_take_over() {
    for table in replayed_and_restored(LOG_5, SNAPSHOT_5) {
        assert_eq!(snapshot_of(&table), SNAPSHOT_5);
        let extras = &table.upstream().extras;
        assert_eq!(extras.record.as_ref().unwrap().databases, Some([0, 3].into()));
        assert_eq!(extras.reach.channels, ["news".into()].into());
        assert!(table.originals()[&key("string")].is_changed);
    }
}

#[test]
fn version_4_keeps_the_migration_state_the_time_and_the_callers_and_deadlines_of_keys() {
    for table in replayed_and_restored(LOG_4, SNAPSHOT_4) {
        assert_eq!(snapshot_of(&table), SNAPSHOT_4);
        assert_eq!(table.upstream().phase, Phase::TakenOver);
        assert_eq!(table.upstream().traffic.names, ["lock:a".into()].into());
        let mut draft = table.draft(ClusterTime(900), KEY_BYTES_DEFAULT);
        assert_eq!(draft.now_unix_ms(), 60_800);
        assert_eq!(draft.named_deadline(&key("copy")), Some(51_000));
        assert_eq!(table.usage("billing").key_bytes, table.key_usage().bytes);
    }
}

#[test]
fn a_log_and_a_snapshot_keep_their_keys() {
    for table in replayed_and_restored(LOG, SNAPSHOT) {
        assert_eq!(snapshot_of(&table), SNAPSHOT);
        let mut draft = table.draft(table.now(), KEY_BYTES_DEFAULT);
        assert_eq!(draft.get(&key("string")), Found::Value(Value::String("token".into())));
        assert_eq!((draft.time_left(&key("string")), draft.count(0)), (TimeLeft::Ms(30_000), Ok(6)));
        assert_eq!(
            table.view(&LockName::new("string").unwrap(), table.now()).holders[0].owner.as_str(),
            "rita"
        );
    }
}

#[test]
fn a_log_with_a_corrupted_byte_never_panics_the_state_machine() {
    let positions = [LOG, LOG_4, LOG_5].into_iter().flat_map(|log| (0..log.len()).map(move |at| (log, at)));
    for (mut log, at, flip) in
        positions.flat_map(|(log, at)| [1, 2, 0x40, 0x80].map(|flip| (log.to_vec(), at, flip)))
    {
        log[at] ^= flip;
        if let Ok(batch) = Batch::decode(&log) {
            let mut table = empty();
            assert_eq!(table.apply(&batch).outcomes.len(), batch.ops.len());
        }
    }
}

//! The key space's log, outcomes and snapshot in version 3. Once released, these bytes never change.

#![allow(clippy::unwrap_used, reason = "a test")]

use holdfast_core::keys::{
    Author, CallId, Change, Effect, End, Expiry, Found, KEY_BYTES_DEFAULT, Key, Score, TimeLeft, Transaction,
    TransactionId, Value,
};
use holdfast_core::{
    Batch, BatchEncoder, ClusterTime, ClusterVersion, EncodedOp, LockName, LockTable, Op, Owner,
    SnapshotReader,
};

const LOG: &[u8] = include_bytes!("fixtures/format-3-keys.log");
const OUTCOMES: &[u8] = include_bytes!("fixtures/format-3-keys.outcomes");
const SNAPSHOT: &[u8] = include_bytes!("fixtures/format-3-keys.snapshot");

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

/// A commit, a conflict that reserves, and a reservation that is given up.
fn history() -> Batch {
    let call = |node| CallId { node, boot: 2, number: 3 };
    let transact = |node, effects: Vec<Effect>| {
        let mut draft = empty().draft(ClusterTime(90), KEY_BYTES_DEFAULT);
        draft.get(&key("string"));
        draft.now_unix_ms();
        effects.into_iter().for_each(|effect| draft.apply(effect).unwrap());
        let id = TransactionId { call: call(node), number: 5, oldest_awaited: 4 };
        let author = Author { owner: Owner::new("rita").unwrap(), connection: 6 };
        Op::Transact(Box::new(Transaction {
            id,
            reserves: true,
            author,
            proposal: draft.into_proposal().unwrap(),
        }))
    };
    let ops =
        vec![transact(1, every_effect()), transact(2, vec![]), transact(3, vec![]), Op::Unreserve(call(3))];
    Batch { now: ClusterTime(100), ops }
}

fn snapshot_of(table: &LockTable) -> Vec<u8> {
    let mut snapshot = table.snapshot();
    std::iter::from_fn(|| snapshot.next_piece()).flatten().collect()
}

#[test]
fn the_key_space_is_written_as_it_always_was() {
    let (mut table, mut log) = (empty(), BatchEncoder::new(history().now));
    history().ops.iter().for_each(|op| log.push(&EncodedOp::new(op)));
    let outcomes = postcard::to_stdvec(&table.apply(&history()).outcomes).unwrap();
    let log = log.finish();
    assert_eq!(log, LOG);
    assert_eq!(outcomes, OUTCOMES);
    assert_eq!(snapshot_of(&table), SNAPSHOT);
}

#[test]
fn a_log_and_a_snapshot_keep_their_keys() {
    let (mut replayed, mut reader) = (empty(), SnapshotReader::default());
    replayed.apply(&Batch::decode(LOG).unwrap());
    reader.push(SNAPSHOT).unwrap();
    for table in [replayed, reader.finish().unwrap()] {
        assert_eq!(snapshot_of(&table), SNAPSHOT);
        let mut draft = table.draft(table.now(), KEY_BYTES_DEFAULT);
        assert_eq!(draft.get(&key("string")), Found::Value(Value::String("token".into())));
        assert_eq!((draft.time_left(&key("string")), draft.count(0)), (TimeLeft::Ms(30_000), 6));
        assert_eq!(
            table.view(&LockName::new("string").unwrap(), table.now()).holders[0].owner.as_str(),
            "rita"
        );
    }
}

#[test]
fn a_log_with_a_damaged_byte_never_panics_the_rules() {
    for (at, flip) in (0..LOG.len()).flat_map(|at| [1, 2, 0x40, 0x80].map(|flip| (at, flip))) {
        let mut log = LOG.to_vec();
        log[at] ^= flip;
        if let Ok(batch) = Batch::decode(&log) {
            let mut table = empty();
            assert_eq!(table.apply(&batch).outcomes.len(), batch.ops.len());
        }
    }
}

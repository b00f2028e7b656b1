//! A node's side of the key space: it drafts, and proposes transactions.

use holdfast_core::keys::{
    Author, CallId, Change, Draft, Effect, Expiry, Found, KEY_BYTES_DEFAULT, Key, Refusal, Transaction,
    TransactionId, Value, Verdict,
};
use holdfast_core::{ClusterTime, CommandOutput, LockTable, Op, Owner, SnapshotReader};

use crate::scenario::Scenario;

pub(crate) fn key(name: &str) -> Key {
    Key::new(0, name.as_bytes()).unwrap()
}

pub(crate) fn write(draft: &mut Draft, name: &str, change: Change) -> Result<(), Refusal> {
    draft.apply(Effect::Write(key(name), change))
}

pub(crate) fn set(value: &str) -> Change {
    Change::Set(value.into(), Expiry::Never)
}

pub(crate) fn string(value: &str) -> Found {
    Found::Value(Value::String(value.into()))
}

/// `SET key value NX PX ttl_ms`, where the key is absent.
pub(crate) fn take(key: Key, value: &str, ttl_ms: u64) -> impl Fn(&mut Draft) {
    move |draft| {
        assert_eq!(draft.get(&key), Found::Absent);
        draft.apply(Effect::Write(key.clone(), Change::Set(value.into(), Expiry::AfterMs(ttl_ms)))).unwrap();
    }
}

/// The first try of a call. Its node is also its connection, and its owner is `redis-NODE`.
pub(crate) fn transaction(node: u64, number: u64, draft: Draft) -> Transaction {
    Transaction {
        id: TransactionId { call: CallId { node, boot: 1, number }, number, oldest_awaited: 0 },
        reserves: false,
        author: Author { owner: Owner::new(&format!("redis-{node}")).unwrap(), connection: node },
        proposal: draft.into_proposal().unwrap(),
    }
}

pub(crate) fn restored(table: &LockTable) -> LockTable {
    let (mut snapshot, mut reader) = (table.snapshot(), SnapshotReader::default());
    while let Some(piece) = snapshot.next_piece() {
        reader.push(&piece).unwrap();
    }
    reader.finish().unwrap()
}

impl Scenario {
    pub(crate) fn draft(&self) -> Draft {
        self.table.draft(ClusterTime(0), KEY_BYTES_DEFAULT)
    }

    pub(crate) fn found(&self, name: &str) -> Found {
        self.draft().get(&key(name))
    }

    /// Drafts a transaction now, without proposing it. Each has a number of its own.
    pub(crate) fn drafts(&self, node: u64, run: impl FnOnce(&mut Draft)) -> Transaction {
        let mut draft = self.draft();
        run(&mut draft);
        transaction(node, self.table.key_revision() + 1, draft)
    }

    /// Whether the transaction is committed.
    #[track_caller]
    pub(crate) fn proposes(&mut self, at_ms: u64, transaction: &Transaction) -> bool {
        match self.leader_does(at_ms, Op::Transact(Box::new(transaction.clone()))) {
            Ok(CommandOutput::Transacted(verdict)) => matches!(verdict, Verdict::Committed { .. }),
            other => panic!("no verdict: {other:?}"),
        }
    }

    #[track_caller]
    pub(crate) fn commits(&mut self, at_ms: u64, node: u64, run: impl FnOnce(&mut Draft)) {
        self.tick(at_ms);
        let transaction = self.drafts(node, run);
        assert!(self.proposes(at_ms, &transaction), "not committed");
    }

    /// Commits one change without reading the key first.
    #[track_caller]
    pub(crate) fn writes(&mut self, at_ms: u64, node: u64, name: &str, change: Change) {
        self.commits(at_ms, node, |draft| write(draft, name, change).unwrap());
    }
}

//! The state that a restore produces, and power cuts during a restore.

use std::sync::Arc;

use holdfast_core::keys::{
    Author, CallId, Change, Effect, Expiry, KEY_BYTES_DEFAULT, Key, Transaction, TransactionId,
};
use holdfast_core::{Batch, ClusterTime, ClusterVersion, Op, VersionRange};

use super::*;
use crate::start::open::DataDir;
use crate::storage::disk::MemoryDisk;
use crate::storage::identity::Identity;
use crate::storage::node_store::MemoryNodeStore;

/// Runs a future to completion on a new runtime.
fn done<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

fn initial_config() -> InitialConfig {
    InitialConfig {
        node_id: 1,
        storage_id: 7,
        cluster: ClusterId(0xfeed),
        term: 3,
        index: 42,
        members: BTreeMap::from([(1, "a:1".to_owned()), (2, "b:1".to_owned())]),
        ancestors: vec![1],
        lost: BTreeMap::new(),
    }
}

fn table() -> LockTable {
    let mut table = LockTable::default();
    let ops = vec![Op::InitClusterId { cluster: ClusterId(0xfeed) }];
    table.apply(&Batch { now: ClusterTime(0), ops });
    table
}

fn open(disk: &Arc<MemoryDisk>) -> Result<DataDir, crate::start::OpenError> {
    let store = Arc::new(MemoryNodeStore::default());
    let opened = DataDir::open::<TokioRuntime>(disk.clone(), store, 1, VersionRange::SUPPORTED);
    done(opened)
}

#[test]
fn a_restored_data_directory_continues_after_the_backup() {
    let disk = Arc::new(MemoryDisk::new());
    done(init_data_dir(disk.clone(), &initial_config(), &table())).unwrap();
    disk.crash(|_| 0);
    let directory = open(&disk).unwrap();
    assert_eq!(directory.identity.cluster_id, Some(ClusterId(0xfeed).to_string()));
    assert_eq!((directory.log.first_index(), directory.log.last().unwrap().index), (43, 42));
    assert_eq!(directory.snapshots.newest().unwrap().point().index, 42);
    let members = crate::raft::codec::members_of_meta(directory.snapshots.newest().unwrap().meta()).unwrap();
    assert_eq!(members.voters.len(), 2);
}

#[test]
fn a_power_cut_anywhere_leaves_a_whole_node_or_one_that_does_not_start() {
    let mut whole = 0;
    for steps in 0..60 {
        for kept in 0..3 {
            let disk = Arc::new(MemoryDisk::new());
            disk.stop_after(steps);
            let made = done(init_data_dir(disk.clone(), &initial_config(), &table()));
            disk.crash(|unsynced| unsynced * kept / 2);
            let left = disk.list().unwrap();
            match Identity::load(&*disk) {
                Ok(Some(_)) => {
                    whole += 1;
                    assert_eq!(open(&disk).unwrap().snapshots.newest().unwrap().point().index, 42);
                }
                Ok(None) => {
                    let nothing =
                        left.iter().all(|file| !file.starts_with("log-") && !file.starts_with("snap-"));
                    assert!(made.is_err() && nothing, "{steps} {kept} {left:?}");
                }
                Err(error) => assert!(made.is_err(), "{steps} {kept} {left:?} {error}"),
            }
        }
    }
    assert!(whole > 0);
}

#[test]
fn the_new_identity_depends_only_on_backup_members_and_holds() {
    let backup = BackupHeader {
        id: 1,
        cluster: ClusterId(2),
        applied_index: 3,
        term: 4,
        taken_unix_ms: 5,
        last_fence: 6,
        node: 7,
        version: "8".into(),
    };
    let members = initial_config().members;
    let of = |backup: &BackupHeader, members: &_| cluster_of(backup, members, RestoredHolds::Kept);
    let one = of(&backup, &members);
    assert_eq!(one, of(&backup.clone(), &members.clone()));
    assert!(one != cluster_of(&backup, &members, RestoredHolds::Dropped));
    assert!(one != of(&BackupHeader { id: 9, ..backup.clone() }, &members));
    assert!(one != of(&backup, &BTreeMap::from([(1, "a:1".to_owned())])) && one != backup.cluster);
}

/// A table whose only key is a counter that was created with `GET` and `SET`, and is therefore recorded as a Redis lock.
fn table_with_counter() -> LockTable {
    let mut table = table().at_version(ClusterVersion::KEY_SPACE);
    let (mut draft, key) = (table.draft(table.now(), KEY_BYTES_DEFAULT), Key::new(0, b"next-id").unwrap());
    draft.get(&key);
    draft.apply(Effect::Write(key, Change::Set("7".into(), Expiry::Never))).unwrap();
    let transaction = Transaction {
        id: TransactionId { call: CallId { node: 1, boot: 1, number: 1 }, number: 1, oldest_awaited: 1 },
        reserves: false,
        author: Author { owner: Owner::default(), connection: 1 },
        proposal: draft.into_proposal().unwrap(),
    };
    table.apply(&Batch { now: table.now(), ops: vec![Op::Transact(Box::new(transaction))] });
    assert_eq!((table.key_usage().redis_locks, table.counter_names().count()), (1, 1));
    table
}

fn fixture(path: &str) -> Vec<u8> {
    fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap()
}

/// Restores a table of every snapshot format, and lists the new cluster's id and digest for each.
fn restored_digests(holds: RestoredHolds) -> String {
    let (backup, ..) = read(fixture("../../tests/fixtures/version-1/backup.hfb").as_slice()).unwrap();
    let restore = |name: &str, mut table: LockTable| {
        let config = reseed::<TokioRuntime>(&mut table, &backup, 1, initial_config().members, holds).unwrap();
        format!("{name}: cluster {}, digest {:016x}\n", config.cluster, table.digest())
    };
    let formats = ["1", "2", "3", "3-keys", "3-prefixes", "4", "5-move", "6", "7", "8", "9"].map(|format| {
        let (name, mut reader) = (format!("format-{format}"), SnapshotReader::default());
        reader.push(&fixture(&format!("../holdfast-core/tests/fixtures/{name}.snapshot"))).unwrap();
        restore(&name, reader.finish().unwrap())
    });
    restore("counter", table_with_counter()) + &formats.concat()
}

/// Members with the same cluster id accept each other, so a digest may only change together with the id.
#[test]
fn every_release_restores_the_same_state_under_the_same_cluster_id() {
    let pinned =
        |mode| String::from_utf8(fixture(&format!("tests/fixtures/restored/holds-{mode}.txt"))).unwrap();
    assert_eq!(
        [RestoredHolds::Kept, RestoredHolds::Dropped].map(restored_digests),
        ["kept", "dropped"].map(pinned),
        "if a digest has changed, raise that mode's `restore_version` before you update its fixture"
    );
}

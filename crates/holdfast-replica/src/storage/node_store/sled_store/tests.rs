use std::fs;

use bytes::Bytes;

use super::*;
use crate::storage::log::LogPoint;
use crate::storage::node_store::read_high_water_mark;

fn point(index: u64) -> HighWaterMark {
    HighWaterMark::of(LogPoint { index, id: Bytes::from_static(b"id") })
}

fn entry(index: u64) -> SnapshotEntry {
    SnapshotEntry { file: format!("snap-{index}"), index, bytes: 5, created_ms: 6 }
}

/// A data directory whose store has a high-water mark and one snapshot.
fn filled() -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    let store = SledNodeStore::open(directory.path()).unwrap();
    store.set_high_water_mark(point(7));
    store.add_snapshot(entry(3));
    store.add_snapshot(entry(5));
    store.remove_snapshot("snap-3");
    assert_eq!(store.high_water_mark(), Some(point(7)));
    directory
}

#[test]
fn a_closed_store_has_written_everything_and_writes_no_more() {
    let directory = tempfile::tempdir().unwrap();
    let store = SledNodeStore::open(directory.path()).unwrap();
    store.set_high_water_mark(point(7));
    store.close();
    store.set_high_water_mark(point(8));
    drop(store);
    assert_eq!(SledNodeStore::open(directory.path()).unwrap().high_water_mark(), Some(point(7)));
}

#[test]
fn the_stores_content_survives_a_reopen() {
    let directory = filled();
    let store = SledNodeStore::open(directory.path()).unwrap();
    assert_eq!((store.high_water_mark(), store.snapshots()), (Some(point(7)), vec![entry(5)]));
    assert_eq!(store.health(), NodeStoreHealth::default());
}

#[test]
fn a_damaged_store_is_replaced_and_the_high_water_mark_survives() {
    let directory = filled();
    for entry in fs::read_dir(directory.path().join("node-store")).unwrap().flatten() {
        if entry.file_type().unwrap().is_file() {
            let mut bytes = fs::read(entry.path()).unwrap();
            bytes.iter_mut().for_each(|byte| *byte ^= 0x5a);
            fs::write(entry.path(), bytes).unwrap();
        }
    }

    let store = SledNodeStore::open(directory.path()).unwrap();
    assert_eq!((store.high_water_mark(), store.snapshots()), (Some(point(7)), vec![]));
    assert_eq!(store.health(), NodeStoreHealth { set_aside: 1, stopped: false });
    assert!(directory.path().join("node-store.damaged-1").is_dir());
    store.set_high_water_mark(point(9));
    drop(store);
    let store = SledNodeStore::open(directory.path()).unwrap();
    let health = NodeStoreHealth { set_aside: 1, stopped: false };
    assert_eq!((store.high_water_mark(), store.health()), (Some(point(9)), health));
}

#[test]
fn inspection_returns_the_newer_mark_and_changes_nothing() {
    let directory = filled();
    let mark = directory.path().join("witness.hf");
    let marked = fs::read(&mark).unwrap();
    SledNodeStore::open(directory.path()).unwrap().set_high_water_mark(point(9));
    fs::write(&mark, marked).unwrap(); // An older version does not update this file.
    let files = || {
        fs::read_dir(directory.path().join("node-store")).unwrap().flatten().filter(|e| e.path().is_file())
    };
    let content =
        || files().map(|file| (file.file_name(), fs::read(file.path()).unwrap())).collect::<Vec<_>>();
    let before = content();
    assert_eq!(read_high_water_mark(directory.path()), Some(point(9)));
    assert!(content() == before, "the store was changed");
    assert_eq!(SledNodeStore::open(directory.path()).unwrap().high_water_mark(), Some(point(9)));
    fs::remove_dir_all(directory.path().join("node-store")).unwrap();
    assert_eq!(read_high_water_mark(directory.path()), Some(point(7)));
}

#[test]
fn a_store_that_sled_finds_empty_but_once_had_content_is_damaged() {
    let directory = filled();
    fs::write(directory.path().join("node-store").join("db"), b"").unwrap();
    let store = SledNodeStore::open(directory.path()).unwrap();
    assert_eq!(store.health(), NodeStoreHealth { set_aside: 1, stopped: false });
}

#[test]
fn a_half_written_sled_file_does_not_prevent_opening() {
    let directory = filled();
    fs::write(directory.path().join("node-store").join("snap.0000000000000009.generating"), b"half").unwrap();
    let store = SledNodeStore::open(directory.path()).unwrap();
    assert_eq!(store.high_water_mark(), Some(point(7)));
}

#[test]
fn opening_waits_for_the_lock_of_a_closing_store() {
    let directory = filled();
    let file = fs::File::open(directory.path().join("node-store").join("db")).unwrap();
    file.lock().unwrap();
    let (tell, opened) = channel();
    let path = directory.path().to_owned();
    thread::spawn(move || tell.send(SledNodeStore::open(&path).unwrap()));
    assert!(opened.recv_timeout(Duration::from_millis(200)).is_err(), "it is locked");
    file.unlock().unwrap();
    let store = opened.recv().unwrap();
    assert_eq!((store.high_water_mark(), store.health()), (Some(point(7)), NodeStoreHealth::default()));
}

#[test]
fn a_node_runs_without_a_store_that_cannot_be_opened() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("node-store"), b"a file where a folder should be").unwrap();
    let store = SledNodeStore::open(directory.path()).unwrap();
    assert!(store.health().stopped);
    store.set_high_water_mark(point(9));
    assert_eq!(store.high_water_mark(), Some(point(9)), "it still remembers while it runs");
}

#[test]
fn history_changes_are_readable_immediately_and_after_a_reopen() {
    let directory = tempfile::tempdir().unwrap();
    let block = |byte: u8| Some(Bytes::from(vec![byte; 100]));
    let all = |store: &SledNodeStore| -> Vec<_> {
        store.history_blocks().into_iter().map(|number| (number, store.history_block(number))).collect()
    };
    let store = SledNodeStore::open(directory.path()).unwrap();
    store.write_history([(10, block(1)), (20, block(2)), (30, block(3))].into());
    drop(store);
    let store = SledNodeStore::open(directory.path()).unwrap();
    store.write_history([(10, None), (30, block(4)), (40, block(5))].into());
    store.write_history([(40, block(6))].into());
    let expected = [(20, block(2)), (30, block(4)), (40, block(6))];
    assert_eq!(all(&store), expected);
    assert_eq!(store.history_block(10), None);
    drop(store);
    assert_eq!(all(&SledNodeStore::open(directory.path()).unwrap()), expected);
}

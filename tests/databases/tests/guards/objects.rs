//! Tests `guards/object-write`.

use std::fs;
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

use crate::object_store::{ObjectStore, S3Permissions};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../guards/object-write");
const CURLRC: &str = "aws-sigv4 = \"aws:amz:eu-west-1:s3\"\nuser = \"test:test\"\n";
const WRITTEN: Option<i32> = Some(0);
const FAILED: Option<i32> = Some(1);
const USAGE: Option<i32> = Some(64);
const STALE: Option<i32> = Some(76);

/// Starts a write of one holder.
fn start(store: &ObjectStore, fence: &str, content: &str) -> Writer {
    let directory = TempDir::new().unwrap();
    let file = directory.path().join("content");
    fs::write(&file, content).unwrap();
    fs::write(directory.path().join(".curlrc"), CURLRC).unwrap();
    let mut command = Command::new(SCRIPT);
    command.arg(store.url("report")).arg(fence).arg(file).stdin(Stdio::null());
    command.env("no_proxy", "*").env("CURL_HOME", directory.path());
    Writer { script: command.spawn().unwrap(), _directory: directory }
}

/// The running script and its input files.
struct Writer {
    script: Child,
    _directory: TempDir,
}

impl Writer {
    fn end(mut self) -> Option<i32> {
        self.script.wait().unwrap().code()
    }
}

fn write(store: &ObjectStore, fence: i64, content: &str) -> Option<i32> {
    start(store, &fence.to_string(), content).end()
}

fn content(store: &ObjectStore) -> String {
    store.get("report").unwrap()
}

#[test]
fn an_object_is_not_overwritten_under_an_older_fence() {
    let store = ObjectStore::start();
    for (fence, text) in [(3, "a\n"), (3, "b\n"), (10, "it's \"c\"\n")] {
        assert_eq!(write(&store, fence, text), WRITTEN);
        assert_eq!(content(&store), format!("fence: {fence}\n{text}"));
    }
    assert_eq!(write(&store, 9, "late\n"), STALE);
    assert_eq!(content(&store), "fence: 10\nit's \"c\"\n");
}

#[test]
fn a_delayed_object_write_fails_its_precondition_after_a_newer_write() {
    for is_there in [false, true] {
        let store = ObjectStore::start();
        if is_there {
            assert_eq!(write(&store, 1, "first"), WRITTEN);
        }
        let gate = store.hold_the_next_put();
        let late = start(&store, "2", "late");
        gate.wait_for_the_put();
        assert_eq!(write(&store, 3, "new"), WRITTEN);
        drop(gate);
        assert_eq!(late.end(), STALE);
        assert_eq!(content(&store), "fence: 3\nnew");
    }
}

/// If the fence were stored as metadata, a content-based tag would not detect this change.
#[test]
fn a_delayed_object_write_is_stale_even_if_the_newer_write_has_the_same_content() {
    let store = ObjectStore::start();
    assert_eq!(write(&store, 1, "the same"), WRITTEN);
    let gate = store.hold_the_next_put();
    let late = start(&store, "2", "late");
    gate.wait_for_the_put();
    assert_eq!(write(&store, 3, "the same"), WRITTEN);
    drop(gate);
    assert_eq!(late.end(), STALE);
    assert_eq!(content(&store), "fence: 3\nthe same");
}

#[test]
fn a_newer_object_write_retries_after_an_older_write_lands_first() {
    let store = ObjectStore::start();
    let gate = store.hold_the_next_put();
    let newer = start(&store, "3", "new");
    gate.wait_for_the_put();
    assert_eq!(write(&store, 2, "old"), WRITTEN);
    drop(gate);
    assert_eq!(newer.end(), WRITTEN);
    assert_eq!(content(&store), "fence: 3\nnew");
}

#[test]
fn the_older_of_two_concurrent_object_writes_never_overwrites_the_newer() {
    let store = ObjectStore::start();
    for round in 1..=20 {
        let (older, newer) = (2 * round, 2 * round + 1);
        let (older, newer) =
            (start(&store, &older.to_string(), "old"), start(&store, &newer.to_string(), "new"));
        assert_eq!(newer.end(), WRITTEN);
        let older = older.end();
        assert!(older == WRITTEN || older == STALE, "{older:?}");
        assert_eq!(content(&store), format!("fence: {}\nnew", 2 * round + 1));
    }
}

#[test]
fn an_object_without_a_fence_is_left_alone() {
    let store = ObjectStore::start();
    for theirs in ["somebody else's", "", "fence: many\n", "fence: 1 \n"] {
        store.put("report", theirs);
        assert_eq!(write(&store, 1, "ours"), FAILED);
        assert_eq!(content(&store), theirs);
    }
}

#[test]
fn an_invalid_fence_writes_no_object() {
    let store = ObjectStore::start();
    for fence in ["0", "-1", "", "7a", "08", "12345678901234567"] {
        assert_eq!(start(&store, fence, "ours").end(), USAGE, "{fence}");
    }
    assert_eq!(store.get("report"), None);
}

#[test]
fn s3_without_list_bucket_accepts_the_first_write_and_rejects_a_stale_write() {
    let store = ObjectStore::like_s3(S3Permissions::GetAndPut);
    let gate = store.hold_the_next_put();
    let late = start(&store, "2", "late");
    gate.wait_for_the_put();
    assert_eq!(write(&store, 3, "first"), WRITTEN);
    drop(gate);
    assert_eq!(late.end(), STALE);
    assert_eq!(write(&store, 4, "second"), WRITTEN);
    assert_eq!(content(&store), "fence: 4\nsecond");
}

#[test]
fn an_object_that_may_not_be_read_is_not_overwritten() {
    let store = ObjectStore::like_s3(S3Permissions::PutOnly);
    store.put("report", "fence: 8\nnew");
    assert_eq!(write(&store, 7, "late"), FAILED);
    assert_eq!(content(&store), "fence: 8\nnew");
}

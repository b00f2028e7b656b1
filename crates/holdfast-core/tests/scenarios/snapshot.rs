//! Writing and restoring snapshots of the table.

use holdfast_core::{
    ClusterId, ClusterVersion, LockTable, Op, Rejection, SnapshotError, SnapshotReader, StorageId,
    TOMBSTONE_TTL_MS, VersionRange,
};

use crate::action::{
    ALICE, BOB, CAROL, DAVE, acquire, end_session, open_session, release, renew, renew_session,
};
use crate::scenario::Scenario;

pub(crate) fn pieces(table: &LockTable) -> Vec<Vec<u8>> {
    let mut view = table.snapshot();
    std::iter::from_fn(|| view.next_piece()).collect()
}

pub(crate) fn read<'a>(pieces: impl IntoIterator<Item = &'a [u8]>) -> Result<LockTable, SnapshotError> {
    read_as(VersionRange::SUPPORTED, pieces)
}

fn only(version: u16) -> VersionRange {
    VersionRange { oldest: ClusterVersion(version), newest: ClusterVersion(version) }
}

fn read_as<'a>(
    supported_versions: VersionRange,
    pieces: impl IntoIterator<Item = &'a [u8]>,
) -> Result<LockTable, SnapshotError> {
    let mut reader = SnapshotReader::supporting(supported_versions);
    for piece in pieces {
        reader.push(piece)?;
    }
    reader.finish()
}

/// A table with every kind of state.
fn rich() -> Scenario {
    let mut scenario = Scenario::default();
    scenario.leader_does(0, Op::InitClusterId { cluster: ClusterId(0xfeed) }).unwrap();
    scenario.leader_does(0, Op::Register { node: 2, storage: StorageId(0xbeef) }).unwrap();
    scenario.grants(0, acquire(ALICE, "db").ttl_ms(60_000).metadata(r#"{"job":7}"#));
    scenario.queues(0, acquire(BOB, "db").wait_ms(20_000));
    scenario.queues(0, acquire(CAROL, "db").wait_ms(30_000));
    scenario.grants(0, acquire(ALICE, "short").ttl_ms(100));
    scenario.grants(0, acquire(CAROL, "given back"));
    scenario.releases(200, release(CAROL, "given back"));
    // A free lock whose only waiter is away, and a grant that nobody has claimed yet.
    scenario.grants(200, acquire(ALICE, "away"));
    scenario.queues(200, acquire(BOB, "away").wait_ms(50_000));
    scenario.kill(2);
    scenario.tick(3_000);
    scenario.releases(3_000, release(ALICE, "away"));
    scenario.grants(3_000, acquire(ALICE, "unclaimed"));
    scenario.queues(3_000, acquire(CAROL, "unclaimed").wait_ms(50_000));
    scenario.releases(3_100, release(ALICE, "unclaimed"));
    let ended = scenario.keeps(3_100, open_session(BOB, 60_000)).id;
    scenario.leader_does(3_100, end_session(BOB, ended)).unwrap();
    let session = scenario.keeps(3_100, open_session(DAVE, 20_000)).id;
    scenario.grants(3_100, acquire(DAVE, "in a session").session(session));
    scenario.queues(3_100, acquire(DAVE, "db").session(session).wait_ms(50_000));
    // A delay, a completed run, a hold released before its minimum hold, and a session's hold with a maximum hold.
    scenario.grants(3_100, acquire(ALICE, "delayed").ttl_ms(100).delay_ms(9_000));
    scenario.queues(3_100, acquire(CAROL, "delayed").wait_ms(50_000));
    scenario.grants(3_100, acquire(ALICE, "done").once_ms(60_000));
    scenario.does(3_100, &release(ALICE, "done").done()).unwrap();
    scenario.grants(3_100, acquire(ALICE, "given back early").min_hold_ms(9_000));
    scenario.does(3_100, &release(ALICE, "given back early")).unwrap();
    scenario.grants(3_100, acquire(DAVE, "bounded").session(session).max_hold_ms(5_000));
    scenario.tick(3_200);
    scenario
}

#[test]
fn a_table_reads_back_as_it_was_written() {
    let scenario = rich();
    let whole = pieces(&scenario.table);
    let restored = read(whole.iter().map(Vec::as_slice)).unwrap();
    assert_eq!(restored.digest(), scenario.table.digest());
    assert_eq!(restored.cluster(), Some(ClusterId(0xfeed)));
    assert_eq!(restored.storage_of(2), Some(StorageId(0xbeef)));
    assert_eq!(restored.next_due(), scenario.table.next_due());
    assert_eq!(restored.counts(), scenario.table.counts());
    assert_eq!((restored.now(), restored.seq()), (scenario.table.now(), scenario.table.seq()));
    assert_eq!(restored.last_fence(), scenario.table.last_fence());
}

#[test]
fn a_restored_table_behaves_like_the_original() {
    let mut scenario = rich();
    let whole = pieces(&scenario.table);
    let mut twin = rich();
    twin.table = read(whole.iter().map(Vec::as_slice)).unwrap();
    for scenario in [&mut scenario, &mut twin] {
        assert_eq!(scenario.refuses(3_200, renew(ALICE, "short")), Rejection::LeaseExpired);
        let session = scenario.table.list_sessions(None, 2, scenario.table.now()).sessions[0].clone();
        assert_eq!((session.held, session.waiting), (2, 1));
        assert_eq!(scenario.keeps(3_200, renew_session(DAVE, session.id)).expires_in_ms, 20_000);
        let reopened = scenario.leader_does(3_200, open_session(BOB, 60_000));
        assert_eq!(reopened, Err(Rejection::SessionExpired));
        assert_eq!(scenario.releases(3_200, release(CAROL, "given back")).map(|fence| fence.0), Some(3));
        scenario.reconnect(2);
        scenario.tick(4_000);
        assert_eq!(scenario.holder("away").as_deref(), Some("bob"));
        scenario.tick(100_000);
    }
    assert_eq!(twin.so_far().0, scenario.so_far().0);
    assert_eq!(twin.table.digest(), scenario.table.digest());
}

#[test]
fn the_stream_can_be_cut_into_pieces_anywhere() {
    let scenario = rich();
    let whole = pieces(&scenario.table).concat();
    for len in [1, 2, 3, 5, 64, whole.len()] {
        assert_eq!(read(whole.chunks(len)).unwrap().digest(), scenario.table.digest());
    }
}

#[test]
fn a_truncated_stream_is_detected_at_any_length() {
    let whole = pieces(&rich().table).concat();
    for len in 0..whole.len() {
        assert_eq!(read([&whole[..len]]).unwrap_err(), SnapshotError::Incomplete, "cut after {len} bytes");
    }
}

#[test]
fn a_stream_with_trailing_data_is_rejected() {
    let whole = pieces(&rich().table).concat();
    assert_eq!(read([&whole[..], &[0]]).unwrap_err(), SnapshotError::Incomplete);
    assert_eq!(read([&whole[..], &whole[..]]).unwrap_err(), SnapshotError::Malformed);
}

#[test]
fn a_snapshot_of_a_later_version_is_refused_by_its_version() {
    let later = [4_u8, 0, 0, 0, 0, 2, 0xff, 0xff];
    assert_eq!(
        read_as(only(1), [&later[..]]).unwrap_err(),
        SnapshotError::Version { found: ClusterVersion(2), supported_versions: only(1) }
    );
}

#[test]
fn a_stream_that_does_not_begin_with_its_header_is_refused() {
    let whole = pieces(&rich().table).concat();
    let header_len = u32::from_le_bytes(whole[..4].try_into().unwrap()) as usize + 4;
    assert_eq!(read([&whole[header_len..]]).unwrap_err(), SnapshotError::Malformed);
}

#[test]
fn a_snapshot_keeps_its_cluster_version_and_needs_support_for_it() {
    let mut scenario = rich();
    let before = scenario.table.digest();
    scenario.leader_does(3_200, Op::RaiseVersion { to: ClusterVersion(2) }).unwrap();
    assert_ne!(scenario.table.digest(), before, "what differs in its version differs");
    let whole = pieces(&scenario.table).concat();
    let restored = read_as(only(2), whole.chunks(7)).unwrap();
    assert_eq!((restored.version(), restored.digest()), (ClusterVersion(2), scenario.table.digest()));
    for supported_versions in [only(1), only(3)] {
        let refused = read_as(supported_versions, whole.chunks(7)).unwrap_err();
        assert_eq!(refused, SnapshotError::Version { found: ClusterVersion(2), supported_versions });
    }
    let text = read_as(only(1), [&whole[..]]).unwrap_err().to_string();
    assert_eq!(text, "the snapshot has cluster version 2, but this binary supports version 1");
    assert_eq!(SnapshotReader::version_of(&whole[..6]), Some(ClusterVersion(2)));
    assert_eq!(SnapshotReader::version_of(b"whatever"), None);
}

#[test]
fn an_empty_table_has_a_snapshot_too() {
    let empty = LockTable::default();
    let whole = pieces(&empty);
    assert_eq!(whole.len(), 1);
    assert_eq!(read(whole.iter().map(Vec::as_slice)).unwrap().digest(), empty.digest());
}

#[test]
fn pruned_tombstones_use_no_space_in_a_snapshot() {
    let mut scenario = Scenario::default();
    for n in 0..3_000 {
        let token = format!("attempt {n}");
        scenario.do_together(n, &[acquire(ALICE, "db").token(&token), release(ALICE, "db").token(&token)]);
    }
    let full = pieces(&scenario.table).concat().len();
    // Pruning all tombstones takes several entries.
    for _ in 0..3 {
        scenario.leap(3_000 + TOMBSTONE_TTL_MS);
    }
    assert!(pieces(&scenario.table).concat().len() < full - 3_000 * 16);
}

/// The table changes while its snapshot is encoded.
#[test]
fn a_snapshot_is_consistent_despite_changes_while_it_is_written() {
    let mut scenario = Scenario::default();
    for n in 0..6_000 {
        scenario.grants(
            0,
            acquire(ALICE, &format!("lock {n:06}")).metadata(r#"{"about":"the length of this text"}"#),
        );
    }
    let digest = scenario.table.digest();
    let mut view = scenario.table.snapshot();
    let mut written = vec![view.next_piece().unwrap()];
    for n in 0..6_000 {
        scenario.releases(1, release(ALICE, &format!("lock {n:06}")));
        scenario.grants(2, acquire(BOB, &format!("another {n:06}")));
    }
    written.extend(std::iter::from_fn(|| view.next_piece()));
    assert!(written.len() > 2, "long enough to be written in several pieces");
    assert!(written.iter().all(|piece| piece.len() < 300_000));
    assert_eq!(read(written.iter().map(Vec::as_slice)).unwrap().digest(), digest);
}

#[test]
fn the_digest_changes_with_every_change_of_state() {
    let mut digests = vec![LockTable::default().digest()];
    let mut scenario = Scenario::default();
    scenario.leader_does(1, Op::NodeHeartbeat { node: 1, boot: 1 }).unwrap();
    digests.push(scenario.table.digest());
    scenario.grants(1, acquire(ALICE, "db"));
    digests.push(scenario.table.digest());
    scenario.renews(2, renew(ALICE, "db"));
    digests.push(scenario.table.digest());
    scenario.releases(2, release(ALICE, "db"));
    digests.push(scenario.table.digest());
    digests.sort_unstable();
    digests.dedup();
    assert_eq!(digests.len(), 5);
}

#[test]
#[allow(clippy::disallowed_methods, reason = "only the address shows that memory is shared")]
fn holds_of_one_owner_share_its_string_even_after_a_snapshot() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "a"));
    scenario.grants(0, acquire(BOB, "b"));
    scenario.grants(0, acquire(ALICE, "c"));
    let restored = read(pieces(&scenario.table).iter().map(Vec::as_slice)).unwrap();
    for table in [&scenario.table, &restored] {
        let locks = table.list("", None, 3, table.now()).locks;
        let [a, b, c] = [0, 1, 2].map(|at| locks[at].holders[0].owner.as_str());
        assert_eq!([a, b, c], ["alice", "bob", "alice"]);
        assert!(std::ptr::eq(a, c));
    }
}

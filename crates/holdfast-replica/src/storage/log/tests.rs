use futures_util::FutureExt;
use tokio::sync::oneshot;

use super::*;
use crate::runtime::env::{DiskLane, DiskOp};
use crate::storage::disk::MemoryDisk;

const STORAGE: StorageId = 0x5701;

fn small() -> LogLimits {
    LogLimits { segment_bytes: 2_000, cache_bytes: 1_000 }
}

fn open(disk: &Arc<MemoryDisk>) -> (Log, OpenReport) {
    try_open(disk).unwrap()
}

fn try_open(disk: &Arc<MemoryDisk>) -> Result<(Log, OpenReport), LogError> {
    Log::open_with(disk.clone(), STORAGE, small()).now_or_never().expect("a disk in memory never waits")
}

/// Runs one write and returns its result.
fn write(act: impl FnOnce(DiskDone)) -> io::Result<()> {
    let (sender, receiver) = oneshot::channel();
    act(Box::new(move |result| sender.send(result).unwrap()));
    receiver.now_or_never().expect("a disk in memory never waits").expect("done is called once")
}

fn id(index: u64, term: u64) -> Bytes {
    Bytes::from(format!("{term}-{index}"))
}

fn entry(index: u64, term: u64) -> LogRecord {
    LogRecord { index, id: id(index, term), payload: Bytes::from(vec![b'p'; 100]) }
}

fn append(log: &Log, range: Range<u64>, term: u64) {
    write(|done| log.append(range.map(|index| entry(index, term)).collect(), done)).unwrap();
}

fn append_one_by_one(log: &Log, range: Range<u64>) {
    range.for_each(|index| append(log, index..index + 1, 1));
}

fn indexes(log: &Log, range: Range<u64>) -> Vec<u64> {
    log.entries(range, usize::MAX).unwrap().iter().map(|entry| entry.index).collect()
}

#[test]
fn a_new_log_is_empty_and_says_that_it_is_new() {
    let disk = Arc::new(MemoryDisk::new());
    let (log, report) = open(&disk);
    assert_eq!(report, OpenReport { fresh: true, trimmed: None });
    assert_eq!((log.vote(), log.committed(), log.last(), log.purged()), (None, None, None, None));
    assert_eq!((log.first_index(), log.boot()), (0, 1));
    assert!(indexes(&log, 0..u64::MAX).is_empty());
}

#[test]
fn the_vote_and_entries_survive_a_power_cut_and_boots_are_counted() {
    let disk = Arc::new(MemoryDisk::new());
    let (log, _) = open(&disk);
    write(|done| log.set_vote(Bytes::from_static(b"vote"), done)).unwrap();
    append_one_by_one(&log, 0..40);
    log.set_committed(Bytes::from_static(b"38"));
    append(&log, 40..60, 2);
    disk.crash(|_| 0);

    let (log, report) = open(&disk);
    assert_eq!(report, OpenReport::default());
    assert!(disk.list().unwrap().len() > 2, "several segments");
    assert_eq!(
        (log.vote(), log.committed()),
        (Some(Bytes::from_static(b"vote")), Some(Bytes::from_static(b"38")))
    );
    assert_eq!((log.last(), log.boot()), (Some(LogPoint { index: 59, id: id(59, 2) }), 2));
    let expected: Vec<_> = (0..40).map(|n| entry(n, 1)).chain((40..60).map(|n| entry(n, 2))).collect();
    assert_eq!(log.entries(0..60, usize::MAX).unwrap(), expected);
}

#[test]
fn trailing_zeros_in_a_log_without_preallocation_are_reported() {
    let disk = Arc::new(MemoryDisk::new());
    let open = || Log::open(disk.clone(), STORAGE).now_or_never().unwrap().unwrap();
    append(&open().0, 0..3, 1);
    let (file, len) = (disk.list().unwrap().remove(0), disk.len(&disk.list().unwrap()[0]).unwrap());
    let zeros = DiskOp::Append { file, bytes: Bytes::from(vec![0; 100]) };
    disk.submit(DiskLane::Log, vec![zeros], Box::new(|result| result.unwrap()));
    let (log, report) = open();
    assert_eq!(report.trimmed.map(|tail| tail.offset), Some(len));
    assert_eq!(indexes(&log, 0..99), [0, 1, 2]);
}

#[test]
fn data_of_a_failed_fsync_is_made_durable_on_open() {
    let disk = Arc::new(MemoryDisk::new());
    let (log, _) = open(&disk);
    append(&log, 0..3, 1);
    disk.fail_next_sync();
    assert!(write(|done| log.append(vec![entry(3, 1)], done)).is_err());
    assert!(write(|done| log.append(vec![entry(4, 1)], done)).is_err(), "a failed sync is final");
    disk.reopen();
    let (log, _) = open(&disk);
    assert_eq!(indexes(&log, 0..99), [0, 1, 2, 3], "it can still be read, and the leader may count on it");
    append(&log, 4..6, 1);
    disk.crash(|_| 0);
    let (log, report) = open(&disk);
    assert_eq!((indexes(&log, 0..99), report.trimmed), (vec![0, 1, 2, 3, 4, 5], None));
}

#[test]
fn a_power_cut_during_a_segment_rewrite_loses_nothing_durable() {
    for steps in 0..6 {
        for kept in [0, 100, 10_000] {
            let disk = Arc::new(MemoryDisk::new());
            let (log, _) = open(&disk);
            append(&log, 0..3, 1);
            disk.fail_next_sync();
            assert!(write(|done| log.append(vec![entry(3, 1)], done)).is_err());
            disk.reopen();
            disk.stop_after(steps);
            drop(try_open(&disk));
            disk.crash(|unsynced| unsynced.min(kept));
            let (log, _) = open(&disk);
            assert_eq!(indexes(&log, 0..3), [0, 1, 2], "after {steps} steps, {kept} bytes kept");
        }
    }
}

#[test]
fn a_truncation_is_durable_and_the_log_continues_from_there() {
    let disk = Arc::new(MemoryDisk::new());
    let (log, _) = open(&disk);
    append_one_by_one(&log, 0..40);
    write(|done| log.truncate_after(Some(4), done)).unwrap();
    assert_eq!(log.last(), Some(LogPoint { index: 4, id: id(4, 1) }), "its id comes from disk");
    assert_eq!(indexes(&log, 0..99), [0, 1, 2, 3, 4]);
    append(&log, 5..7, 2);
    disk.crash(|_| 0);
    let (log, _) = open(&disk);
    assert_eq!(log.last(), Some(LogPoint { index: 6, id: id(6, 2) }));
    assert_eq!(indexes(&log, 0..99), [0, 1, 2, 3, 4, 5, 6]);
    write(|done| log.truncate_after(None, done)).unwrap();
    assert_eq!((log.last(), log.bytes_since(0)), (None, 0));
}

#[test]
fn a_purge_removes_only_whole_unneeded_segments() {
    let disk = Arc::new(MemoryDisk::new());
    let (log, _) = open(&disk);
    append_one_by_one(&log, 0..100);
    let before = (disk.list().unwrap().len(), log.disk_bytes());
    write(|done| log.purge(70, id(70, 1), done)).unwrap();
    let after = (disk.list().unwrap().len(), log.disk_bytes());
    assert!(after.0 < before.0 && after.1 < before.1, "{before:?} {after:?}");
    let on_disk: u64 = disk.list().unwrap().iter().map(|file| disk.len(file).unwrap()).sum();
    assert_eq!(log.disk_bytes(), on_disk);
    disk.crash(|_| 0);
    let (log, _) = open(&disk);
    assert_eq!((log.first_index(), log.purged()), (71, Some(LogPoint { index: 70, id: id(70, 1) })));
    assert_eq!(indexes(&log, 71..100), (71..100).collect::<Vec<_>>());
    assert!(write(|done| log.purge(60, id(60, 1), done)).is_err());
    assert!(write(|done| log.truncate_after(Some(69), done)).is_err());
}

#[test]
fn the_purge_point_is_a_segment_boundary() {
    let disk = Arc::new(MemoryDisk::new());
    let (log, _) = open(&disk);
    let mut removed = 0;
    for next in 0..100 {
        append(&log, next..next + 1, 1);
        let Some(upto) = log.removable_upto(next, 3_000) else { continue };
        assert!(log.bytes_since(upto) >= 3_000);
        let before = disk.list().unwrap().len();
        write(|done| log.purge(upto, id(upto, 1), done)).unwrap();
        assert_eq!(disk.list().unwrap().len(), before - 1, "at {next}");
        removed += 1;
    }
    assert!(removed > 3);
    assert_eq!(log.removable_upto(log.first_index() + 1, 0), None, "the snapshot covers no whole segment");
    assert!(log.disk_bytes() < 3_000 + 2 * small().segment_bytes + 500, "{}", log.disk_bytes());
}

#[test]
fn a_segment_whose_removal_failed_is_removed_by_the_next_purge() {
    let disk = Arc::new(MemoryDisk::new());
    let (log, _) = open(&disk);
    append_one_by_one(&log, 0..100);
    let oldest = disk.list().unwrap().remove(0);
    disk.stop_after(2); // The purge itself: append and sync.
    write(|done| log.purge(30, id(30, 1), done)).unwrap();
    disk.stop_after(u64::MAX);
    assert!(disk.list().unwrap().contains(&oldest));
    write(|done| log.purge(70, id(70, 1), done)).unwrap();
    assert!(!disk.list().unwrap().contains(&oldest));
    disk.crash(|_| 0);
    assert_eq!(open(&disk).0.first_index(), 71);
}

#[test]
fn a_purge_beyond_the_last_entry_advances_the_first_index() {
    let disk = Arc::new(MemoryDisk::new());
    let (log, _) = open(&disk);
    append(&log, 0..10, 1);
    write(|done| log.purge(500, id(500, 7), done)).unwrap();
    assert!(indexes(&log, 0..u64::MAX).is_empty());
    append(&log, 501..503, 7);
    disk.crash(|_| 0);
    let (log, _) = open(&disk);
    assert_eq!((log.first_index(), log.last()), (501, Some(LogPoint { index: 502, id: id(502, 7) })));
    assert_eq!(indexes(&log, 0..u64::MAX), [501, 502]);
}

#[test]
fn purged_entries_stay_readable_while_they_are_in_memory() {
    let disk = Arc::new(MemoryDisk::new());
    let (log, _) = open(&disk);
    append(&log, 0..10, 1);
    write(|done| log.purge(9, id(9, 1), done)).unwrap();
    assert_eq!(indexes(&log, 7..10), [7, 8, 9]);
    write(|done| log.purge(9, id(9, 2), done)).unwrap();
    assert!(indexes(&log, 7..10).is_empty(), "a snapshot of another history replaces them");
}

#[test]
fn reads_stop_at_the_limit_but_give_one_entry_at_least() {
    let disk = Arc::new(MemoryDisk::new());
    let (log, _) = open(&disk);
    append_one_by_one(&log, 0..50);
    assert_eq!(log.entries(3..50, 0).unwrap(), [entry(3, 1)]);
    assert_eq!(log.entries(3..50, 500).unwrap().len(), 3);
    assert_eq!(log.entries(48..50, 500).unwrap().len(), 2);
}

#[test]
fn an_append_with_a_gap_is_refused_and_changes_nothing() {
    let disk = Arc::new(MemoryDisk::new());
    let (log, _) = open(&disk);
    append(&log, 0..3, 1);
    let error = write(|done| log.append(vec![entry(3, 1), entry(5, 1)], done)).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::InvalidInput);
    append(&log, 3..4, 1);
}

#[test]
fn a_callback_may_write_again() {
    let disk = Arc::new(MemoryDisk::new());
    let (log, _) = open(&disk);
    let again = log.clone();
    let result = write(|done| {
        let then = Box::new(move |result: io::Result<()>| {
            result.unwrap();
            again.set_vote(Bytes::from_static(b"from within"), done);
        });
        log.append(vec![entry(0, 1)], then);
    });
    result.unwrap();
    assert_eq!(log.vote(), Some(Bytes::from_static(b"from within")));
}

#[test]
fn bytes_since_counts_the_records_after_an_entry() {
    let disk = Arc::new(MemoryDisk::new());
    let (log, _) = open(&disk);
    append_one_by_one(&log, 0..3);
    let one = log.bytes_since(1);
    assert_eq!((log.bytes_since(0), log.bytes_since(2)), (2 * one, 0));
}

/// A disk that never syncs its directory.
struct WithoutNames(Arc<MemoryDisk>);

impl Disk for WithoutNames {
    fn submit(&self, lane: DiskLane, mut ops: Vec<DiskOp>, done: DiskDone) {
        ops.retain(|op| !matches!(op, DiskOp::SyncDir));
        self.0.submit(lane, ops, done);
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.0.list()
    }

    fn len(&self, file: &str) -> io::Result<u64> {
        self.0.len(file)
    }

    fn read_at(&self, file: &str, offset: u64, len: usize) -> io::Result<Bytes> {
        self.0.read_at(file, offset, len)
    }

    fn free_bytes(&self) -> io::Result<u64> {
        self.0.free_bytes()
    }

    fn total_bytes(&self) -> io::Result<u64> {
        self.0.total_bytes()
    }
}

#[test]
fn unsynced_data_of_a_killed_process_is_made_durable_on_open() {
    let disk = Arc::new(MemoryDisk::new());
    open(&disk);
    let killed = Arc::new(WithoutNames(disk.clone()));
    let opened = Log::open_with(killed, STORAGE, small()).now_or_never().unwrap();
    append_one_by_one(&opened.unwrap().0, 0..40);
    assert!(disk.list().unwrap().len() > 1, "several segments");

    open(&disk);
    disk.crash(|_| 0);
    assert_eq!(indexes(&open(&disk).0, 0..99), (0..40).collect::<Vec<_>>());
}

#[test]
fn the_high_water_mark_covers_only_committed_entries_before_the_tail() {
    let disk = Arc::new(MemoryDisk::new());
    let (log, _) = open(&disk);
    append_one_by_one(&log, 0..3);
    assert_eq!(log.high_water_point(2).unwrap(), None);
    append_one_by_one(&log, 3..100);
    let point = log.high_water_point(99).unwrap().unwrap();
    assert!((90..97).contains(&point.index), "{point:?}");
    assert!(log.bytes_since(point.index) >= HIGH_WATER_LAG_BYTES);
    assert_eq!(log.high_water_point(7).unwrap(), Some(LogPoint { index: 7, id: id(7, 1) }));
}

#[test]
fn the_high_water_mark_ignores_a_purge_that_may_not_be_durable() {
    let disk = Arc::new(MemoryDisk::new());
    let (log, _) = open(&disk);
    append_one_by_one(&log, 0..20);
    disk.set_capacity(Some(0));
    log.purge(24, id(24, 1), Box::new(|_| ()));
    assert_eq!(log.purged().map(|point| point.index), Some(24));
    assert_eq!(log.high_water_point(24).unwrap(), None);
}

#[test]
fn a_log_of_another_data_directory_or_format_is_refused() {
    let disk = Arc::new(MemoryDisk::new());
    let (log, _) = open(&disk);
    append(&log, 0..3, 1);
    let opened = Log::open(disk.clone(), STORAGE + 1).now_or_never().unwrap();
    assert!(opened.err().unwrap().to_string().contains("belongs to another data directory"));
}

//! Opens a log: replays its segments, trims a torn tail, and records a new boot.

use std::io;
use std::sync::Arc;

use bytes::Bytes;

use super::body::Record;
use super::core::Core;
use super::entry::LogLimits;
use super::error::{LogError, OpenReport, TrimmedTail};
use super::replay::{SegmentFile, Tail};
use super::segment;
use crate::runtime::env::{Disk, DiskLane, DiskOp};
use crate::storage::disk::{read_exact_at, run};
use crate::storage::identity::StorageId;

/// When this returns, the whole log is durable, including the new boot record.
pub(super) async fn open(
    disk: &Arc<dyn Disk>,
    storage_id: StorageId,
    limits: LogLimits,
    last_boot: u64,
) -> Result<(Core, OpenReport), LogError> {
    let Found { mut core, report, repair: mut ops, newest } = open_read_only(&**disk, storage_id, limits)?;
    let fresh = report.fresh;
    if let Some(segment) = core.segments().back() {
        // After a failed fsync the page cache has clean pages that never reached the disk. Rewriting makes them dirty
        // again. Older segments were synced before the next one was created.
        let len = usize::try_from(segment.len).expect("addresses have 64 bits");
        ops.push(DiskOp::Overwrite { file: segment.file(), bytes: newest.slice(..len) });
    }
    // A killed process may have left unsynced directory entries.
    ops.push(DiskOp::SyncDir);
    let boot = Record::Boot(core.state().boot.max(last_boot) + 1);
    if fresh {
        core.begin_segment(&mut ops, 0);
    }
    let last_seq = core.last_seq();
    // The records found on disk are not known to be durable yet.
    ops.extend(core.stage(vec![boot], if fresh { last_seq } else { 0 }).ops);
    run(&**disk, DiskLane::Log, ops).await.map_err(failed("write the boot record"))?;
    Ok((core, report))
}

/// The result of reading all segments.
pub(super) struct Found {
    pub(super) core: Core,
    pub(super) report: OpenReport,
    /// Steps to run before the first write.
    repair: Vec<DiskOp>,
    /// The content of the last segment, including a torn tail.
    newest: Bytes,
}

/// Reads the log without writing.
pub(super) fn open_read_only(
    disk: &dyn Disk,
    storage_id: StorageId,
    limits: LogLimits,
) -> Result<Found, LogError> {
    let mut core = Core::new(storage_id, limits);
    let segments = list(disk)?;
    let last = segments.last().copied();
    let (mut trimmed, mut repair, mut newest) = (None, Vec::new(), Bytes::new());
    for first_seq in segments {
        let file = segment::file_name(first_seq);
        let data = read(disk, &file)?;
        let segment = SegmentFile { first_seq, data, is_last: Some(first_seq) == last };
        let rest = segment.replay(&mut core, storage_id)?;
        if rest.as_ref().is_none_or(|rest| rest.offset > 0) {
            newest = segment.data.clone();
        }
        let Some(Tail { offset, torn }) = rest else { continue };
        repair = cut(&file, offset as u64, torn.is_some());
        let bytes = written_len(&segment.data[offset..]);
        trimmed = torn.map(|what| TrimmedTail { file, offset: offset as u64, bytes, what });
    }
    check_beginning(&core)?;
    let fresh = core.segments().is_empty();
    Ok(Found { core, report: OpenReport { fresh, trimmed }, repair, newest })
}

/// The length without trailing zeros, which may be preallocated space.
fn written_len(rest: &[u8]) -> u64 {
    rest.iter().rposition(|byte| *byte != 0).map_or(0, |last| last as u64 + 1)
}

/// The first sequence numbers of all segments, lowest first.
fn list(disk: &dyn Disk) -> Result<Vec<u64>, LogError> {
    let files = disk.list().map_err(failed("list the data directory"))?;
    let mut segments = Vec::new();
    for file in files {
        match segment::parse_file_name(&file) {
            None => {}
            Some(Some(first_seq)) => segments.push(first_seq),
            Some(None) => {
                let what = "its name is not a valid log segment name".to_owned();
                return Err(LogError::Damaged { file, offset: 0, index: None, what });
            }
        }
    }
    segments.sort_unstable();
    Ok(segments)
}

fn read(disk: &dyn Disk, file: &str) -> Result<Bytes, LogError> {
    let whole = || {
        let len = usize::try_from(disk.len(file)?).expect("addresses have 64 bits");
        read_exact_at(disk, file, 0, len)
    };
    whole().map_err(failed(&format!("read {file}")))
}

/// The oldest segment must reach back to the first entry that is not purged.
fn check_beginning(core: &Core) -> Result<(), LogError> {
    let Some(oldest) = core.segments().front() else { return Ok(()) };
    let needed = core.state().first_index();
    if core.first_entry() == needed {
        return Ok(());
    }
    let what = format!("the segment before it, with entry {needed}, is missing");
    Err(LogError::Damaged { file: oldest.file(), offset: 0, index: Some(needed), what })
}

/// Truncates the tail. A torn one is synced first, so that it cannot reappear after new records.
fn cut(file: &str, offset: u64, is_torn: bool) -> Vec<DiskOp> {
    let file = file.to_owned();
    match offset {
        0 => vec![DiskOp::Remove { file }, DiskOp::SyncDir],
        len if is_torn => vec![DiskOp::Truncate { file: file.clone(), len }, DiskOp::Sync { file }],
        len => vec![DiskOp::Truncate { file, len }],
    }
}

fn failed(doing: &str) -> impl FnOnce(io::Error) -> LogError {
    move |source| LogError::Io { doing: doing.to_owned(), source }
}

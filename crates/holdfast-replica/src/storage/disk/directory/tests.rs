use std::os::unix::fs::{MetadataExt, chown, symlink};
use std::process::Command;
use std::sync::mpsc::channel;

use super::*;

fn append(file: &str, bytes: &'static [u8]) -> DiskOp {
    DiskOp::Append { file: file.into(), bytes: Bytes::from_static(bytes) }
}

fn sync(file: &str) -> DiskOp {
    DiskOp::Sync { file: file.into() }
}

fn do_all(disk: &DirectoryDisk, ops: Vec<DiskOp>) -> io::Result<()> {
    let (sender, receiver) = channel();
    disk.submit(DiskLane::Log, ops, Box::new(move |result| sender.send(result).unwrap()));
    receiver.recv().unwrap()
}

#[test]
fn a_locked_data_directory_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let first = DirectoryDisk::open(directory.path()).unwrap();
    let refused = DirectoryDisk::open(directory.path()).err().unwrap();
    assert!(matches!(refused, DataDirError::InUse(_)));
    assert!(refused.to_string().contains(&directory.path().display().to_string()));
    drop(first);
    DirectoryDisk::open(directory.path()).unwrap();
}

#[test]
fn jobs_that_queue_up_behind_a_busy_lane_share_one_sync() {
    let directory = tempfile::tempdir().unwrap();
    let disk = DirectoryDisk::open(directory.path()).unwrap();
    do_all(&disk, vec![DiskOp::Create { file: "a".into() }, DiskOp::SyncDir]).unwrap();
    let stats = disk.stats(DiskLane::Log);
    let syncs_before = stats.syncs();

    let (busy, is_busy) = channel();
    let (go_on, may_go_on) = channel::<()>();
    let hold = Box::new(move |_| {
        busy.send(()).unwrap();
        may_go_on.recv().unwrap();
    });
    disk.submit(DiskLane::Log, vec![], hold);
    is_busy.recv().unwrap();
    let (sender, receiver) = channel();
    for n in 0..50_u32 {
        let sender = sender.clone();
        let ops = vec![append("a", b"0123456789"), sync("a")];
        disk.submit(DiskLane::Log, ops, Box::new(move |result| sender.send((n, result.is_ok())).unwrap()));
    }
    go_on.send(()).unwrap();
    drop(sender);
    let responses: Vec<_> = receiver.iter().collect();
    assert_eq!(responses, (0..50).map(|n| (n, true)).collect::<Vec<_>>(), "in order of submission");
    assert_eq!(stats.syncs() - syncs_before, 1);
    assert_eq!(disk.len("a").unwrap(), 500);
}

#[test]
fn a_failed_write_permanently_closes_only_its_own_lane() {
    let directory = tempfile::tempdir().unwrap();
    let disk = DirectoryDisk::open(directory.path()).unwrap();
    assert!(do_all(&disk, vec![append("missing", b"x"), sync("missing")]).is_err());
    let error = do_all(&disk, vec![DiskOp::SyncDir]).unwrap_err();
    assert!(error.to_string().contains("closed"), "{error}");
    let (sender, receiver) = channel();
    disk.submit(DiskLane::Bulk, vec![DiskOp::SyncDir], Box::new(move |result| sender.send(result).unwrap()));
    receiver.recv().unwrap().unwrap();
}

#[test]
fn every_disk_op_has_its_effect() {
    let directory = tempfile::tempdir().unwrap();
    let disk = DirectoryDisk::open(directory.path()).unwrap();
    let create = DiskOp::Create { file: "a".into() };
    do_all(&disk, vec![create.clone(), append("a", b"abcdef"), sync("a")]).unwrap();
    assert_eq!(do_all(&disk, vec![create]).unwrap_err().kind(), io::ErrorKind::AlreadyExists);
    do_all(&disk, vec![DiskOp::Truncate { file: "a".into(), len: 4 }, append("a", b"X"), sync("a")]).unwrap();
    do_all(&disk, vec![DiskOp::Rename { from: "a".into(), to: "b".into() }, DiskOp::SyncDir]).unwrap();
    assert_eq!(disk.list().unwrap(), ["b"]);
    assert_eq!(disk.read_at("b", 1, 99).unwrap(), "bcdX");
    assert_eq!(disk.read_at("b", 99, 1).unwrap(), "");
    let gone = DiskOp::Remove { file: "b".into() };
    do_all(&disk, vec![gone.clone(), gone]).unwrap();
    assert!(disk.list().unwrap().is_empty());
    let free = disk.free_bytes().unwrap();
    assert!(free > 0 && free <= disk.total_bytes().unwrap());
}

/// The result of the next sync after the data directory was tampered with.
fn after(interfere: impl FnOnce(&Path)) -> String {
    let guard = tempfile::tempdir().unwrap();
    let directory = guard.path().join("data");
    let disk = DirectoryDisk::open(&directory).unwrap();
    do_all(
        &disk,
        vec![DiskOp::Create { file: "log".into() }, append("log", b"a"), sync("log"), DiskOp::SyncDir],
    )
    .unwrap();
    disk.check_place().unwrap();
    interfere(&directory);
    let error = do_all(&disk, vec![append("log", b"b"), sync("log")]).unwrap_err().to_string();
    assert_eq!(disk.stats(DiskLane::Log).lost().as_ref(), Some(&error), "it is told where the node looks");
    assert!(do_all(&disk, vec![DiskOp::SyncDir]).is_err(), "the lane stays closed");
    error
}

#[test]
fn an_fsync_fails_if_its_file_was_moved_or_replaced() {
    let beside = |directory: &Path| directory.with_file_name("beside");
    let moved = after(|directory| fs::rename(directory, beside(directory)).unwrap());
    assert!(moved.contains("the data directory") && moved.contains("no longer exists"), "{moved}");
    let removed = after(|directory| fs::remove_dir_all(directory).unwrap());
    assert!(removed.contains("Put the data directory back"), "{removed}");
    let replaced = after(|directory| {
        fs::rename(directory, beside(directory)).unwrap();
        fs::create_dir(directory).unwrap();
        for file in ["log", LOCK_FILE] {
            fs::copy(beside(directory).join(file), directory.join(file)).unwrap();
        }
    });
    assert!(replaced.contains("refers to a different file"), "{replaced}");
    let without_log = after(|directory| fs::remove_file(directory.join("log")).unwrap());
    assert!(without_log.starts_with("log was removed from the data directory"), "{without_log}");
}

#[test]
fn a_removed_lock_file_stops_all_writes() {
    let directory = tempfile::tempdir().unwrap();
    let disk = DirectoryDisk::open(directory.path()).unwrap();
    fs::remove_file(directory.path().join(LOCK_FILE)).unwrap();
    let error = disk.check_place().unwrap_err().to_string();
    assert!(error.contains("keeps other processes out"), "{error}");
    assert!(do_all(&disk, vec![DiskOp::Create { file: "log".into() }]).is_err());
}

#[test]
fn a_switched_symlink_counts_as_a_moved_data_directory() {
    let guard = tempfile::tempdir().unwrap();
    let [one, other, link] = ["one", "other", "link"].map(|name| guard.path().join(name));
    fs::create_dir(&one).unwrap();
    fs::create_dir(&other).unwrap();
    symlink(&one, &link).unwrap();
    let disk = DirectoryDisk::open(&link).unwrap();
    do_all(&disk, vec![DiskOp::Create { file: "log".into() }, append("log", b"a"), sync("log")]).unwrap();
    fs::remove_file(&link).unwrap();
    symlink(&other, &link).unwrap();
    assert!(do_all(&disk, vec![append("log", b"b"), sync("log")]).is_err());
    // Nothing is created or removed in the symlink's new target either.
    fs::write(other.join("old"), b"").unwrap();
    let (sender, receiver) = channel();
    let ops = vec![DiskOp::Remove { file: "old".into() }, DiskOp::Create { file: "new".into() }];
    disk.submit(DiskLane::Bulk, ops, Box::new(move |result| sender.send(result).unwrap()));
    assert!(receiver.recv().unwrap().is_err());
    assert!(other.join("old").exists() && !other.join("new").exists());
}

#[test]
fn a_mount_or_unmount_counts_as_a_moved_data_directory() {
    let mount = |args: &[&str], at: &Path| Command::new(args[0]).args(&args[1..]).arg(at).status();
    let tmpfs = ["mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs"];
    let guard = tempfile::tempdir().unwrap();
    let directory = guard.path().join("data");
    fs::create_dir(&directory).unwrap();
    if !test_support::require(
        mount(&tmpfs, &directory).is_ok_and(|status| status.success()),
        "root, to mount a tmpfs",
    ) {
        return;
    }
    let disk = DirectoryDisk::open(&directory).unwrap();
    do_all(&disk, vec![DiskOp::Create { file: "log".into() }, append("log", b"a"), sync("log")]).unwrap();
    assert!(mount(&["umount", "-l"], &directory).unwrap().success());
    let gone = do_all(&disk, vec![append("log", b"b"), sync("log")]);

    let disk = DirectoryDisk::open(&directory).unwrap();
    do_all(&disk, vec![DiskOp::Create { file: "log".into() }, append("log", b"a"), sync("log")]).unwrap();
    assert!(mount(&tmpfs, &directory).unwrap().success());
    let covered = do_all(&disk, vec![append("log", b"b"), sync("log")]);
    assert!(mount(&["umount", "-l"], &directory).unwrap().success());
    for result in [gone, covered] {
        assert!(result.unwrap_err().to_string().contains("refers to a different file"));
    }
}

#[test]
fn files_written_by_root_get_the_directorys_owner() {
    const SERVICE: (u32, u32) = (4_711, 4_712);
    let guard = tempfile::tempdir().unwrap();
    if !test_support::require(chown(guard.path(), Some(SERVICE.0), Some(SERVICE.1)).is_ok(), "root") {
        return;
    }
    let directory = guard.path().join("made").join("here");
    let disk = DirectoryDisk::open(&directory).unwrap();
    do_all(&disk, vec![DiskOp::Create { file: "log".into() }]).unwrap();
    for path in [directory.clone(), directory.join("log"), directory.join(LOCK_FILE)] {
        let found = fs::metadata(&path).unwrap();
        assert_eq!((found.uid(), found.gid()), SERVICE, "{}", path.display());
    }
}

#[tokio::test]
async fn a_blocking_read_runs_on_another_thread() {
    let directory = tempfile::tempdir().unwrap();
    let disk: Arc<dyn Disk> = Arc::new(DirectoryDisk::open(directory.path()).unwrap());
    let reader = crate::storage::disk::blocking(&disk, |_| Ok(std::thread::current().id()));
    assert_ne!(reader.await.unwrap(), std::thread::current().id());
}

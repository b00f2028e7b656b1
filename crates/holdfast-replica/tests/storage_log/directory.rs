//! The log on real files.

use std::sync::Arc;
use std::sync::mpsc::channel;

use bytes::Bytes;
use holdfast_replica::runtime::env::{Disk, DiskLane};
use holdfast_replica::storage::disk::DirectoryDisk;
use holdfast_replica::storage::log::{Log, LogError};

use crate::model::{LIMITS, Model, STORAGE, entry};

/// Opening waits for the disk's thread: poll until it has answered.
fn open(disk: &Arc<DirectoryDisk>) -> Result<Log, LogError> {
    let (wake, woken) = channel();
    let waker = std::task::Waker::from(Arc::new(Wake(std::sync::Mutex::new(wake))));
    let mut opening = Box::pin(Log::open_with(disk.clone(), STORAGE, LIMITS));
    loop {
        match opening.as_mut().poll(&mut std::task::Context::from_waker(&waker)) {
            std::task::Poll::Ready(opened) => return opened.map(|(log, _)| log),
            std::task::Poll::Pending => woken.recv().unwrap(),
        }
    }
}

struct Wake(std::sync::Mutex<std::sync::mpsc::Sender<()>>);

impl std::task::Wake for Wake {
    fn wake(self: Arc<Self>) {
        // The receiver is dropped once the future is ready.
        let _ = self.0.lock().unwrap().send(());
    }
}

#[test]
fn a_log_on_a_real_disk_survives_a_reopen() {
    let directory = tempfile::tempdir().unwrap();
    let disk = Arc::new(DirectoryDisk::open(directory.path()).unwrap());
    let log = open(&disk).unwrap();
    let (tell, told) = channel();
    for index in 0..100 {
        let tell = tell.clone();
        log.append(
            vec![entry(index, 1, 80)],
            Box::new(move |result| tell.send((index, result.is_ok())).unwrap()),
        );
    }
    let tell_vote = tell.clone();
    log.set_vote(
        Bytes::from_static(b"v"),
        Box::new(move |result| tell_vote.send((100, result.is_ok())).unwrap()),
    );
    drop(tell);
    assert_eq!(told.iter().collect::<Vec<_>>(), (0..=100).map(|n| (n, true)).collect::<Vec<_>>());
    let written = Model::of(&log);
    assert!(disk.stats(DiskLane::Log).syncs() > 0);
    let files = disk.list().unwrap();
    assert!(files.len() > 3);
    let newest = files.last().unwrap();
    let (newest, len_with_room) = (directory.path().join(newest), disk.len(newest).unwrap());

    drop((log, disk));
    assert!(newest.metadata().unwrap().len() < len_with_room, "the room is given back");
    let disk = Arc::new(DirectoryDisk::open(directory.path()).unwrap());
    let log = open(&disk).unwrap();
    assert_eq!(Model::of(&log), written);
    assert_eq!((written.entries.len(), log.boot()), (100, 2));
}

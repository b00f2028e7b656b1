//! A log with group commit.

use std::fs::File;
use std::io::{self, Write};
use std::sync::mpsc;

use tokio::sync::oneshot;

/// An append-only file.
#[derive(Clone, Debug)]
pub(super) struct Log(mpsc::Sender<Record>);

#[derive(Debug)]
pub(super) struct Record {
    pub(super) bytes: Vec<u8>,
    pub(super) durable: oneshot::Sender<()>,
}

impl Log {
    /// Its writer is a thread that ends with the last clone.
    pub(super) fn of(file: File) -> Self {
        let (sender, records) = mpsc::channel();
        std::thread::spawn(move || write(file, &records).expect("the log is writable"));
        Self(sender)
    }

    /// Returns once it is on the disk.
    pub(super) async fn append(&self, bytes: Vec<u8>) {
        let (durable, is_durable) = oneshot::channel();
        self.0.send(Record { bytes, durable }).expect("the writer lives as long as the log");
        is_durable.await.expect("the writer answers every record");
    }
}

pub(super) fn append(file: &mut File, bytes: &[u8]) -> io::Result<()> {
    file.write_all(bytes)?;
    file.sync_data()
}

fn write(mut file: File, records: &mpsc::Receiver<Record>) -> io::Result<()> {
    while let Ok(first) = records.recv() {
        let batch: Vec<Record> = std::iter::once(first).chain(records.try_iter()).collect();
        let bytes: Vec<u8> = batch.iter().flat_map(|record| &record.bytes).copied().collect();
        append(&mut file, &bytes)?;
        for record in batch {
            // The caller may have disconnected.
            let _ = record.durable.send(());
        }
    }
    Ok(())
}

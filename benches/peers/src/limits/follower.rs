//! The follower process of `two-nodes`, and the leader's connection to it.

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};

use super::log::{Record, append};

const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// Keeps records on the disk of the follower process.
#[derive(Clone, Debug)]
pub(super) struct Follower(mpsc::UnboundedSender<Record>);

impl Follower {
    /// Waits for the process if it has only just been started.
    pub(super) async fn connect(address: SocketAddr) -> io::Result<Self> {
        let stream = loop {
            match TcpStream::connect(address).await {
                Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
                result => break result?,
            }
        };
        stream.set_nodelay(true)?;
        let (sender, records) = mpsc::unbounded_channel();
        tokio::spawn(async move { send(stream, records).await.expect("the follower stays connected") });
        Ok(Self(sender))
    }

    /// Returns once the follower process has it on the disk.
    pub(super) async fn append(&self, bytes: Vec<u8>) {
        let (durable, is_durable) = oneshot::channel();
        self.0.send(Record { bytes, durable }).expect("the sender task never ends");
        is_durable.await.expect("the follower process answers every record");
    }
}

/// Sends all queued records as one batch.
async fn send(mut stream: TcpStream, mut records: mpsc::UnboundedReceiver<Record>) -> io::Result<()> {
    while let Some(first) = records.recv().await {
        let mut batch = vec![first];
        while let Ok(next) = records.try_recv() {
            batch.push(next);
        }
        let len: usize = batch.iter().map(|record| record.bytes.len()).sum();
        let mut bytes = u32::try_from(len).expect("a batch is below 4 GiB").to_le_bytes().to_vec();
        batch.iter().for_each(|record| bytes.extend(&record.bytes));
        stream.write_all(&bytes).await?;
        stream.read_u8().await?;
        for record in batch {
            // The caller may have disconnected.
            let _ = record.durable.send(());
        }
    }
    Ok(())
}

/// Writes and syncs each batch until the leader disconnects.
pub(super) fn persist(listen: SocketAddr, mut file: File) -> io::Result<()> {
    let (mut stream, _) = TcpListener::bind(listen)?.accept()?;
    stream.set_nodelay(true)?;
    let (mut len, mut bytes) = ([0; 4], Vec::new());
    loop {
        stream.read_exact(&mut len)?;
        bytes.resize(u32::from_le_bytes(len) as usize, 0);
        stream.read_exact(&mut bytes)?;
        append(&mut file, &bytes)?;
        stream.write_all(&[1])?;
    }
}

//! A TCP proxy that delays all bytes, for slow links between nodes. It needs neither root nor netem.
//!
//! It does not model loss or TCP's congestion window. It uses threads, because tokio's timers round up to milliseconds.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

const READ_LEN: usize = 64 * 1024;
const CHUNKS_IN_FLIGHT_MAX: usize = 1_024;

#[derive(Debug, clap::Args)]
pub(crate) struct DelayArgs {
    listen: SocketAddr,
    upstream: SocketAddr,
    round_trip_ms: u64,
}

/// Serves until the process is stopped.
pub(crate) fn serve(args: &DelayArgs) -> io::Result<()> {
    let one_way = Duration::from_millis(args.round_trip_ms) / 2;
    for client in TcpListener::bind(args.listen)?.incoming() {
        let client = client?;
        // The node may not listen yet. Its peer then connects again.
        let Ok(server) = TcpStream::connect(args.upstream) else { continue };
        forward(client.try_clone()?, server.try_clone()?, one_way)?;
        forward(server, client, one_way)?;
    }
    Ok(())
}

/// Starts two threads, which end with the connection.
fn forward(mut from: TcpStream, mut to: TcpStream, delay: Duration) -> io::Result<()> {
    to.set_nodelay(true)?;
    let (sender, chunks) = mpsc::sync_channel::<(Instant, Vec<u8>)>(CHUNKS_IN_FLIGHT_MAX);
    thread::spawn(move || {
        let mut buffer = vec![0; READ_LEN];
        while let Ok(len @ 1..) = from.read(&mut buffer) {
            if sender.send((Instant::now() + delay, buffer[..len].to_vec())).is_err() {
                break;
            }
        }
    });
    thread::spawn(move || {
        for (due, bytes) in chunks {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&bytes)?;
        }
        to.shutdown(Shutdown::Write)
    });
    Ok(())
}

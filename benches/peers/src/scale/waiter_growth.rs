//! Measures one cluster with 10,000 and with 100,000 waiters.
//!
//! Each waiter is an HTTP/2 stream: so many connections exceed common limits of descriptors and local ports.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::Request;
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::fixture::{Fixture, IDLE_BEFORE_READING};
use super::metrics;
use super::waiters::{PREFIX, WAIT, hold_locks, idle_cpu_percent};
use crate::error::RunError;
use crate::markdown::number;
use crate::record::Record;

const SIZES: [usize; 2] = [10_000, 100_000];
/// The number of waiters that share a connection and arrive together.
const STREAMS: usize = 500;
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const QUEUE_TIMEOUT: Duration = Duration::from_secs(30);

/// Connections and requests. Each task should run until it is dropped, and returns why it ended earlier.
type Tasks = JoinSet<String>;

pub(super) async fn run(fixture: &Fixture, record: &mut Record) -> Result<(), RunError> {
    let locks = hold_locks(fixture).await?;
    let (mut tasks, mut senders, mut waiters, mut grown) = (Tasks::new(), Vec::new(), 0, 0);
    for size in SIZES.map(|size| fixture.count(size)) {
        // Exclude the memory left over from the acquire/release load between the two steps.
        let (start, before, added) = (Instant::now(), fixture.resident()?, size - waiters);
        while waiters < size {
            let url = &fixture.cluster.urls[senders.len() % fixture.cluster.urls.len()];
            let mut sender = connect(url, &mut tasks).await?;
            let end = size.min(waiters + STREAMS);
            for waiter in waiters..end {
                let response = sender.send_request(request(url, waiter, locks)?);
                tasks.spawn(async { format!("a waiter was answered: {:?}", response.await) });
            }
            senders.push(sender);
            waiters = end;
            until_queued(url, waiters, &mut tasks).await?;
        }
        let per_second = added as f64 / start.elapsed().as_secs_f64();
        sleep(IDLE_BEFORE_READING).await;
        grown += fixture.resident()?.saturating_sub(before);
        let row = format!("{} waiters, HTTP/2", number(size as f64));
        record.add_growth(&row, "memory of each", format!("{:.1} KiB", grown as f64 / size as f64 / 1_024.0));
        record.add_growth(&row, "added a second", number(per_second));
        let idle = idle_cpu_percent(fixture).await?;
        record.add_growth(&row, "pairs:64", fixture.pairs().await?);
        record.add_growth(&row, "idle CPU", format!("{idle:.1} % of a core"));
        until_queued(&fixture.cluster.urls[0], waiters, &mut tasks).await?;
    }
    Ok(())
}

async fn connect(url: &str, tasks: &mut Tasks) -> Result<SendRequest<Full<Bytes>>, RunError> {
    let stream = TcpStream::connect(url.trim_start_matches("http://")).await?;
    stream.set_nodelay(true)?;
    let (sender, connection) = handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
    tasks.spawn(async { format!("a connection ended: {:?}", connection.await) });
    Ok(sender)
}

fn request(url: &str, waiter: usize, locks: usize) -> hyper::http::Result<Request<Full<Bytes>>> {
    let body =
        format!(r#"{{"owner":"waiter-{waiter}","token":"{waiter:032}","wait_ms":{}}}"#, WAIT.as_millis());
    Request::post(format!("{url}/v1/locks/{PREFIX}{}/acquire", waiter % locks))
        .header("content-type", "application/json")
        .body(body.into())
}

async fn until_queued(url: &str, waiters: usize, tasks: &mut Tasks) -> Result<(), RunError> {
    let deadline = Instant::now() + QUEUE_TIMEOUT;
    loop {
        sleep(POLL_INTERVAL).await;
        if let Some(ended) = tasks.try_join_next() {
            return Err(ended?.into());
        }
        let queued = metrics::value(url, "holdfast_waiters").await? as usize;
        if queued == waiters {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return Err(format!("{queued} of {waiters} clients wait").into());
        }
    }
}

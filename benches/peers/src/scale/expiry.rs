//! Measures how a mass expiry affects holders that renew.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use holdfast_bench::holdfast::{Holdfast, HoldfastClient, get};
use holdfast_bench::{Latency, LockClient, Placement, Settings, Target, TargetError};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::fixture::{FILLING_CLIENTS, Fixture};
use crate::error::RunError;
use crate::markdown::number;
use crate::progress::progress;
use crate::record::Record;

const EXPIRING: usize = 100_000;
const RENEWING: usize = 10_000;
/// The TTL of the renewing holders. They renew after a third of it.
const TTL: Duration = Duration::from_secs(10);
/// The time for acquiring the leases that expire together.
const PREPARATION: Duration = Duration::from_secs(60);
/// Renewals are measured for this long after the expiry.
const WATCHED: Duration = Duration::from_secs(10);
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(100);
/// The number of concurrent connects.
const CONNECTING: usize = 100;
const PREFIX: &str = "expiring.";

pub(super) async fn run(fixture: &Fixture, record: &mut Record) -> Result<(), RunError> {
    let (expiring, renewing) = (fixture.count(EXPIRING), fixture.count(RENEWING));
    let target = fixture.target(Placement::All).await?;
    progress(&format!("{renewing} clients acquire a lock each"));
    let clients = connect_holders(&target, renewing).await?;
    let end = Instant::now() + PREPARATION;
    let mut renewals = JoinSet::new();
    for (number, client) in clients.into_iter().enumerate() {
        renewals.spawn(renew(client, TTL / 3 * number as u32 / renewing as u32, end));
    }
    progress(&format!("{expiring} leases are acquired that end in {} s", PREPARATION.as_secs()));
    acquire_until(&target, expiring, end).await?;
    sleep_until(end).await;
    let all_free = until_free(&fixture.cluster.urls[0]).await?;

    let (mut lost, mut latencies_us) = (0, Vec::new());
    while let Some(renewed) = renewals.join_next().await {
        match renewed? {
            Ok(all_us) => latencies_us.extend(all_us),
            Err(error) => {
                progress(&format!("a live holder lost its lock: {error}"));
                lost += 1;
            }
        }
    }
    let p99_us = Latency::of(latencies_us).ok_or("nobody renewed")?.p99_us;
    let [expiring, renewing] = [expiring, renewing].map(|count| number(count as f64));
    record.add_note(format!(
        "{expiring} leases end in one second, while {renewing} others renew. All are free after {:.2} s. \
         The renewals' p99 is {} ms, and {lost} of the others lose their lock.",
        all_free.as_secs_f64(),
        p99_us / 1_000,
    ));
    Ok(())
}

/// Clients that hold a lock each.
async fn connect_holders(target: &Arc<Holdfast>, count: usize) -> Result<Vec<HoldfastClient>, TargetError> {
    let mut clients = Vec::with_capacity(count);
    while clients.len() < count {
        let next = clients.len()..count.min(clients.len() + CONNECTING);
        let connects = next.map(|number| async move {
            let settings = Settings { number, owner: format!("renewing-{number}"), ttl: TTL };
            let mut client = target.connect(settings).await?;
            client.acquire(&format!("renewing.{number}"), Duration::ZERO).await?;
            Ok(client)
        });
        for client in join_all(connects).await {
            clients.push(client?);
        }
    }
    Ok(clients)
}

/// Renews periodically, starting after `first`. Returns the latencies of the renewals after the expiry.
async fn renew(mut client: HoldfastClient, first: Duration, end: Instant) -> Result<Vec<u64>, TargetError> {
    let mut latencies_us = Vec::new();
    let mut due = Instant::now() + first;
    while due < end + WATCHED {
        sleep_until(due).await;
        while let Err(error) = client.renew().await {
            // Transient errors are retried for one TTL.
            let is_over = !matches!(error.kind(), "no_leader" | "unknown_outcome");
            if is_over || due.elapsed() > TTL {
                return Err(error);
            }
            tokio::time::sleep(PAUSE_AFTER_FAILURE).await;
        }
        if due >= end {
            latencies_us.push(u64::try_from(due.elapsed().as_micros()).unwrap_or(u64::MAX));
        }
        due += TTL / 3;
    }
    Ok(latencies_us)
}

/// Acquires locks whose leases all expire at `end`.
async fn acquire_until(target: &Arc<Holdfast>, count: usize, end: Instant) -> Result<(), RunError> {
    let next = AtomicUsize::new(0);
    let next = &next;
    let clients = (0..FILLING_CLIENTS).map(|number| async move {
        let mut client = target.connect(Settings { number, owner: "expiring".into(), ttl: TTL }).await?;
        loop {
            let lock = next.fetch_add(1, Ordering::Relaxed);
            let left = end.duration_since(Instant::now());
            if lock >= count || left.is_zero() {
                return Ok::<_, TargetError>(lock);
            }
            client.set_ttl(left);
            client.acquire(&format!("{PREFIX}{lock}"), Duration::ZERO).await?;
        }
    });
    let reached = try_join_all(clients).await?;
    if reached.into_iter().any(|lock| lock < count) {
        return Err("the leases could not all be acquired in time".into());
    }
    Ok(())
}

/// Returns the time until all expiring locks are free.
async fn until_free(url: &str) -> Result<Duration, RunError> {
    let start = Instant::now();
    loop {
        let page = get(url, &format!("/v1/locks?prefix={PREFIX}&limit=1"), &Default::default()).await?;
        let page: serde_json::Value = serde_json::from_slice(&page)?;
        if page["locks"].as_array().ok_or("a list of locks has `locks`")?.is_empty() {
            return Ok(start.elapsed());
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

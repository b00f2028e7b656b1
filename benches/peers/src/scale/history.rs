//! Measures the cost of inspecting an idle lock, with an empty history store and with a full one.

use holdfast_bench::process::{cpu_us, resident};
use holdfast_client::{Acquire, Client, Share, fresh_token};
use tokio::time::sleep;

use super::fixture::{Fixture, IDLE_BEFORE_READING};
use crate::error::RunError;
use crate::markdown::number;
use crate::record::Record;

/// More ended holds than the history store can keep.
const ENDINGS: usize = 500_000;
const LOCKS_PER_CALL: usize = 64;
/// The endings are spread over this many groups of locks.
const GROUPS: usize = 1_000;
const CALLS: usize = 10_000;
const QUIET: &str = "nightly";

pub(super) async fn run(fixture: &Fixture, record: &mut Record) -> Result<(), RunError> {
    let leader = fixture.leader().await?;
    let pid = fixture.cluster.pids()[leader];
    let client = Client::builder().endpoints([&fixture.cluster.urls[leader]]).build()?;
    hold(&client, &[QUIET.into()]).await?;
    let empty = costs(&client, pid, fixture.count(CALLS)).await?;
    let endings = fixture.count(ENDINGS);
    for call in 0..endings / LOCKS_PER_CALL {
        let name = |lock| format!("busy/{:029}/{lock:029}", call % GROUPS);
        hold(&client, &(0..LOCKS_PER_CALL).map(name).collect::<Vec<_>>()).await?;
    }
    let full = costs(&client, pid, fixture.count(CALLS)).await?;
    let row = format!("{} past holds", number(endings as f64));
    for (column, (full, empty)) in ["history", "fence check"].into_iter().zip(full.into_iter().zip(empty)) {
        record.add_growth(&row, column, format!("{:.1} × the CPU time without them", full / empty));
    }
    record.add_growth(&row, "memory of the node", format!("{} MiB", resident(pid)? >> 20));
    Ok(())
}

async fn hold(client: &Client, names: &[String]) -> Result<(), RunError> {
    let token = fresh_token();
    let locks: Vec<_> = names.iter().map(|name| (name.as_str(), Share::Exclusive)).collect();
    client.acquire_many(&locks, &Acquire { token: Some(token.clone()), ..Acquire::default() }).await?;
    client.release_many(&token, None).await?;
    Ok(())
}

/// The node's CPU time for reads of the quiet lock's history, and for as many checks of a fence.
async fn costs(client: &Client, pid: u32, calls: usize) -> Result<[f64; 2], RunError> {
    sleep(IDLE_BEFORE_READING).await;
    let at_start = cpu_us(pid)?;
    for _ in 0..calls {
        if client.history(QUIET, None, None).await?.endings.is_empty() {
            return Err("the history has forgotten the quiet lock".into());
        }
    }
    let after_history = cpu_us(pid)?;
    for _ in 0..calls {
        client.check_fence(QUIET, 1).await?;
    }
    Ok([after_history - at_start, cpu_us(pid)? - after_history].map(|us| us as f64))
}

//! The console in a real Chromium. A browser is expensive, so each test checks several things with one.

mod browser;
mod charts;
mod endings;
mod failover;
mod hostile;
mod layout;
mod lists;
mod load_balancers;
mod on_call;
mod permissions;
mod questions;
mod recovery;
mod scale;
mod scenes;

use std::time::Duration;

use holdfast_tests::{Attempt, Client, PATIENCE, Reply, Setup, eventually};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

/// Longer than any test.
const LONG_MS: u64 = 600_000;
const END_HOLD: &str = "[data-action=endHold]";
const END_WAIT: &str = "[data-action=endWait]";

/// Uses long timeouts, so that CPU load from the browser does not trigger elections.
fn three_nodes() -> Setup {
    let args = ["--heartbeat-interval", "250ms", "--election-timeout", "2s"].map(String::from).into();
    Setup { args, ..Setup::nodes(3) }
}

fn attempt(lock: &str, owner: &str) -> Attempt {
    Attempt::at(lock).owner(owner).ttl_ms(LONG_MS)
}

async fn hold(client: &Client, attempt: &Attempt) -> u64 {
    client.acquire(attempt).await.unwrap().ok().fence()
}

async fn post(client: &Client, path: &str, body: Value) -> Value {
    client.post(path, &body, Duration::from_millis(LONG_MS)).await.unwrap().ok().body
}

/// Holds `PREFIX/00000` and the names after it. `count` is a multiple of 50.
async fn hold_many(client: &Client, prefix: &str, count: usize) {
    for first in (0..count).step_by(50) {
        let locks: Vec<_> =
            (first..first + 50).map(|n| json!({"name": format!("{prefix}/{n:05}")})).collect();
        post(client, "/v1/acquire", json!({"locks": locks, "ttl_ms": LONG_MS})).await;
    }
}

/// Returns once the attempt is in the queue.
async fn queue(client: &Client, attempt: Attempt) -> JoinHandle<Reply> {
    let (lock, waiter) = (attempt.lock.clone(), client.clone());
    join_queue(client, &lock, async move { waiter.acquire(&attempt.wait_ms(LONG_MS)).await }).await
}

/// Returns once the candidate is in the queue.
async fn stand_by(client: &Client, election: &str, owner: &str) -> JoinHandle<Reply> {
    let (path, waiter) = (format!("/v1/elections/{election}/campaign"), client.clone());
    let body = json!({"owner": owner, "wait_ms": LONG_MS});
    join_queue(
        client,
        election,
        async move { waiter.post(&path, &body, Duration::from_millis(LONG_MS)).await },
    )
    .await
}

async fn join_queue(
    client: &Client,
    lock: &str,
    request: impl Future<Output = Reply> + Send + 'static,
) -> JoinHandle<Reply> {
    let queue_len = async || client.lock(lock).await.unwrap().ok().queue().len();
    let (before, waiting) = (queue_len().await, tokio::spawn(request));
    eventually(PATIENCE, "the attempt waits", async || (queue_len().await > before).then_some(())).await;
    waiting
}

//! A well-behaved client that fails over between nodes and retries with the same token.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use serde_json::Value;
use test_support::PATIENCE;
use tokio::time::{Instant, sleep};

use crate::attempt::Attempt;
use crate::client::{Client, encode_segment};
use crate::response::{Reply, Response};

/// The delay between retries.
const PAUSE: Duration = Duration::from_millis(10);

/// Hides node failures and leader changes. Clones share the last node that responded.
#[derive(Clone, Debug)]
pub struct RetryingClient {
    clients: Vec<Client>,
    at: Arc<AtomicUsize>,
}

impl RetryingClient {
    /// Tries the clients in turn, beginning with the one at `first`.
    pub fn new(clients: Vec<Client>, first: usize) -> Self {
        Self { at: Arc::new(AtomicUsize::new(first % clients.len())), clients }
    }

    /// Acquires a lock, retrying until the outcome is known.
    pub async fn acquire(&self, attempt: &Attempt) -> Response {
        self.retry_until_outcome(Ask::Acquire(attempt)).await
    }

    /// Renews a lease, retrying until the outcome is known.
    pub async fn renew(&self, attempt: &Attempt) -> Response {
        self.retry_until_outcome(Ask::Renew(attempt)).await
    }

    /// Releases a lock, retrying until the outcome is known.
    pub async fn release(&self, attempt: &Attempt) -> Response {
        self.retry_until_outcome(Ask::Release(attempt)).await
    }

    /// Reads a lock's state linearizably.
    pub async fn lock(&self, name: &str) -> Response {
        self.retry_until_outcome(Ask::Lock(name)).await
    }

    /// Sends an idempotent `POST` request, which may block for up to `wait`.
    pub async fn post(&self, path: &str, body: &Value, wait: Duration) -> Response {
        self.retry_until_outcome(Ask::Post(path, body, wait)).await
    }

    /// Sends a `GET` request.
    pub async fn get(&self, path: &str) -> Response {
        self.retry_until_outcome(Ask::Page(path)).await
    }

    /// Lists all locks whose names start with `prefix`, following pagination.
    pub async fn list(&self, prefix: &str) -> Vec<Value> {
        let (mut locks, mut after) = (Vec::new(), String::new());
        loop {
            let path = format!("/v1/locks?prefix={}&limit=1000{after}", encode_segment(prefix));
            let page = self.retry_until_outcome(Ask::Page(&path)).await.ok();
            locks.extend(page.body["locks"].as_array().into_iter().flatten().cloned());
            match page.body["next"].as_str() {
                Some(next) => after = format!("&after={}", encode_segment(next)),
                None => return locks,
            }
        }
    }

    /// Retries the request on successive nodes until the outcome is known.
    async fn retry_until_outcome(&self, ask: Ask<'_>) -> Response {
        let deadline = Instant::now() + ask.wait() + PATIENCE;
        loop {
            let at = self.at.load(Ordering::Relaxed);
            let reply = ask.of(&self.clients[at]).await;
            match reply {
                Ok(response) if !response.has_no_outcome() => return response,
                _ => self.at.store((at + 1) % self.clients.len(), Ordering::Relaxed),
            }
            assert!(Instant::now() < deadline, "no node completed {ask:?}; last response: {reply:?}");
            sleep(PAUSE).await;
        }
    }
}

/// The requests that are safe to retry.
#[derive(Clone, Copy, Debug)]
enum Ask<'a> {
    Acquire(&'a Attempt),
    Renew(&'a Attempt),
    Release(&'a Attempt),
    Lock(&'a str),
    Page(&'a str),
    Post(&'a str, &'a Value, Duration),
}

impl Ask<'_> {
    async fn of(self, client: &Client) -> Reply {
        match self {
            Self::Acquire(attempt) => client.acquire(attempt).await,
            Self::Renew(attempt) => client.renew(attempt).await,
            Self::Release(attempt) => client.release(attempt).await,
            Self::Lock(name) => client.lock(name).await,
            Self::Page(path) => client.get(path).await,
            Self::Post(path, body, wait) => client.post(path, body, wait).await,
        }
    }

    fn wait(self) -> Duration {
        match self {
            Self::Acquire(attempt) => attempt.wait(),
            Self::Post(_, _, wait) => wait,
            _ => Duration::ZERO,
        }
    }
}

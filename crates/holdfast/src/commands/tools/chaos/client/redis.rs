//! The behaviour of a client that locks through the Redis port.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_bench::holdfast::Endpoint;
use holdfast_client::fresh_token;
use holdfast_history::{Code, Outcome};
use tokio::time::{Instant, timeout};

use super::{Client, PAUSE_MAX_MS, TRIES, UNREACHABLE_PAUSE_MS, sleep};
use crate::commands::tools::chaos::call;
use crate::commands::tools::chaos::recorder::monotonic_ns;
use crate::commands::tools::chaos::redis::{Attempt, Call, Connection, Form, encode};
use crate::commands::tools::chaos::workload::Lock;
use crate::output::exit;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct RedisClient {
    /// Provides the name, the random number generator and reads over HTTP.
    client: Client,
    endpoints: Arc<[Endpoint]>,
    /// The idle connections, by URL.
    connections: HashMap<Arc<str>, Connection>,
    has_reported_refusal: bool,
}

impl RedisClient {
    pub(in super::super) fn new(client: Client, endpoints: Arc<[Endpoint]>) -> Self {
        Self { client, endpoints, connections: HashMap::new(), has_reported_refusal: false }
    }

    pub(crate) async fn run(mut self) {
        while Instant::now() < self.client.run.end {
            let lock = self.client.random.pick(&self.client.run.locks);
            self.hold(&lock).await;
            self.client.pause(PAUSE_MAX_MS).await;
        }
    }

    /// Acquires and extends a Redis lock, then deletes it or lets it expire. The acquire is never retried, because it could
    /// take effect twice.
    async fn hold(&mut self, lock: &Lock) {
        self.client.attempts += 1;
        let name = format!("{}-{}-redis", self.client.name, self.client.attempts).into();
        let attempt = &Attempt { name, lock: lock.name.clone(), value: fresh_token().into() };
        let mut ttl_ms = self.client.random.ttl_ms();
        match self.call(Call::Take(ttl_ms), attempt).await {
            Some(Outcome::Ok(_) | Outcome::Unknown { .. }) => {}
            // Redlock libraries also delete after a failed acquire. That must not release another client's
            // lock.
            Some(Outcome::Refused(_)) if self.client.random.one_in(8) => return self.delete(attempt).await,
            Some(Outcome::Refused(_)) | None => return,
        }
        // The read shows the Redis lock's fence, which allows more checks.
        if !self.client.random.one_in(4) {
            self.client.call(call::Call::Read(lock)).await;
        }
        for _ in 0..self.client.random.below(4) {
            let pause_max_ms = if self.client.random.one_in(8) { 2 * ttl_ms } else { PAUSE_MAX_MS };
            self.client.pause(pause_max_ms).await;
            ttl_ms = self.client.random.ttl_ms();
            self.call(Call::Extend(ttl_ms), attempt).await;
        }
        match self.client.random.one_in(8) {
            true => self.client.let_expire(ttl_ms).await,
            false => self.delete(attempt).await,
        }
    }

    /// Retries until the reply is definite, and sometimes sends duplicates after that.
    async fn delete(&mut self, attempt: &Attempt) {
        for _ in 0..TRIES {
            let is_definite = match self.call(Call::Delete, attempt).await {
                Some(Outcome::Ok(_)) => true,
                Some(Outcome::Refused(refusal)) => refusal.code == Code::NotHolder,
                Some(Outcome::Unknown { .. }) | None => false,
            };
            if is_definite && !self.client.random.one_in(6) {
                return;
            }
            self.client.pause(PAUSE_MAX_MS).await;
        }
    }

    /// Sends one command to a random node, and records it. None if nothing was sent.
    async fn call(&mut self, call: Call, attempt: &Attempt) -> Option<Outcome> {
        let endpoint = self.client.random.pick(&self.endpoints);
        let begun_ns = monotonic_ns();
        let connected = timeout(HANDSHAKE_TIMEOUT, self.connect(&endpoint, &attempt.name)).await;
        let mut connection = match connected.unwrap_or_else(|_| Err("the handshake timed out".into())) {
            Ok(connection) => connection,
            Err(why) => {
                self.client.record_failed_connection(&endpoint, begun_ns, &why);
                sleep(UNREACHABLE_PAUSE_MS).await;
                return None;
            }
        };
        let command = call.command(self.client.random.pick(&[Form::Command, Form::Script]), attempt);
        let (patience, recorder) = (self.client.timeout(0), &self.client.run.recorder);
        let id = recorder.invoke(&self.client.name, &endpoint.url, call.request(attempt));
        let outcome = match timeout(patience, connection.exchange(&command)).await {
            Ok(Ok(reply)) => call.outcome(&reply),
            Ok(Err(why)) => Outcome::unknown(why),
            Err(_) => Outcome::unknown(format!("hung up after {} ms", patience.as_millis())),
        };
        recorder.complete(id, outcome.clone());
        // Do not reuse the connection after an unknown outcome, because a late reply may still arrive.
        if !matches!(outcome, Outcome::Unknown { .. }) {
            self.connections.insert(endpoint.url, connection);
        }
        Some(outcome)
    }

    /// Returns a connection whose locks get this owner.
    async fn connect(&mut self, endpoint: &Endpoint, owner: &str) -> Result<Connection, String> {
        let mut handshake = vec![encode(&["CLIENT", "SETNAME", owner])];
        let mut connection = match self.connections.remove(&endpoint.url) {
            Some(connection) => connection,
            None => {
                handshake.splice(..0, endpoint.api_key.as_ref().map(|key| encode(&["AUTH", key.expose()])));
                Connection::open(endpoint).await?
            }
        };
        for command in handshake {
            let reply = connection.exchange(&command).await?;
            if reply.starts_with(['+', '-']) {
                self.client.run.reachability.record_response(&endpoint.url);
            }
            if reply != "+OK" {
                if !std::mem::replace(&mut self.has_reported_refusal, true) {
                    exit::note(&format!("{} rejected a Redis client: {reply:?}", endpoint.url));
                }
                return Err(format!("the handshake failed with {reply:?}"));
            }
        }
        Ok(connection)
    }
}

//! The behaviour of one client, which is one process of the history.

mod redis;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_bench::holdfast::Endpoint;
use holdfast_client::fresh_token;
use holdfast_history::{Code, HoldOptions, Outcome, Refusal, Request, Success};
use serde_json::Value;
use tokio::time::Instant;

pub(super) use self::redis::RedisClient;
use super::call::{Attempt, Call, Kind, Session};
use super::connection::Connection;
use super::reachability::Reachability;
use super::recorder::{Recorder, monotonic_ns};
use super::response::Response;
use super::workload::{Lock, Random, Usage};

const WAITS_MS: [u64; 5] = [0, 0, 500, 2_000, 6_000];
/// Request timeouts, added to the wait time. A node responds within 5 s, but most clients give up earlier.
const TIMEOUTS_MS: [u64; 4] = [700, 1_500, 1_500, 6_000];
const LIMITS: [u32; 4] = [2, 3, 4, 6];
const PAUSE_MAX_MS: u64 = 60;
const UNREACHABLE_PAUSE_MS: u64 = 50;
/// The maximum number of tries for a request that gets no definite response.
const TRIES: u64 = 4;

/// The state shared by all clients of a run.
#[derive(Clone)]
pub(super) struct Run {
    pub(super) endpoints: Arc<[Endpoint]>,
    pub(super) locks: Arc<[Lock]>,
    pub(super) recorder: Arc<Recorder>,
    pub(super) reachability: Arc<Reachability>,
    pub(super) end: Instant,
}

pub(super) struct Client {
    name: Arc<str>,
    run: Run,
    /// The idle connections, by URL.
    connections: HashMap<Arc<str>, Connection>,
    random: Random,
    attempts: u64,
    /// The last limit that this client saw for each semaphore.
    limits: HashMap<Arc<str>, u32>,
}

impl Client {
    pub(super) fn new(number: u64, seed: u64, run: Run) -> Self {
        let random = Random::new(seed.wrapping_mul(1_000).wrapping_add(number));
        let (connections, limits) = Default::default();
        Self { name: format!("c{number}").into(), run, connections, random, attempts: 0, limits }
    }

    pub(super) async fn run(mut self) {
        while Instant::now() < self.run.end {
            let lock = self.random.pick(&self.run.locks);
            match (self.random.below(24), lock.usage) {
                (0..6, _) => drop(self.call(Call::Read(&lock)).await),
                (6, _) => self.force(&lock).await,
                (_, Usage::Election) => self.hold(Kind::Campaign, &[lock]).await,
                (7..9, Usage::Semaphore) => {
                    let limit = self.random.pick(&LIMITS);
                    self.call(Call::SetLimit(&lock, limit)).await;
                }
                (9..11, _) => self.session(lock).await,
                (11..13, _) => {
                    let locks = self.random.with_others(lock, &self.run.locks);
                    self.hold(Kind::Many, &locks).await;
                }
                (13..17, _) => {
                    let options = self.random.hold_options();
                    self.hold(Kind::Single(options), &[lock]).await;
                }
                _ => self.hold(Kind::Single(HoldOptions::default()), &[lock]).await,
            }
            self.pause(PAUSE_MAX_MS).await;
        }
    }

    fn attempt(&mut self, kind: Kind, locks: &[Lock]) -> Attempt {
        self.attempts += 1;
        let (suffix, ttl_ms) = match &kind {
            Kind::Single(_) => ("", self.random.ttl_ms()),
            Kind::Many => ("-many", self.random.ttl_ms()),
            Kind::Campaign => ("-election", self.random.ttl_ms()),
            Kind::InSession(session) => ("-session", session.ttl_ms),
        };
        Attempt {
            name: format!("{}-{}{suffix}", self.name, self.attempts).into(),
            token: fresh_token().into(),
            kind,
            parts: locks
                .iter()
                .map(|lock| self.random.part(lock, self.limits.get(&lock.name).copied()))
                .collect(),
            ttl_ms,
            wait_ms: self.random.pick(&WAITS_MS),
        }
    }

    /// Acquires, uses the hold, and ends it or lets it expire.
    async fn hold(&mut self, kind: Kind, locks: &[Lock]) {
        let attempt = &self.attempt(kind, locks);
        match self.retry(Call::Acquire(attempt)).await {
            Some(Response { status: 200, .. }) => {}
            None if self.random.one_in(2) => return self.release(Call::Release(attempt)).await,
            _ => return,
        }
        for _ in 0..self.random.below(6) {
            self.pause(PAUSE_MAX_MS).await;
            let response = self.use_hold(attempt, &locks[0]).await;
            if response
                .is_some_and(|response| response.status == 409 && response.body["code"] != "token_conflict")
            {
                break;
            }
        }
        if self.random.one_in(5) {
            return self.let_expire(attempt.ttl_ms).await;
        }
        let hands_over = matches!(attempt.kind, Kind::Campaign) && self.random.one_in(2);
        if !hands_over || self.hand_over(attempt, &locks[0]).await.is_none() {
            self.release(Call::Release(attempt)).await;
        }
    }

    async fn use_hold(&mut self, attempt: &Attempt, lock: &Lock) -> Option<Response> {
        let call = match self.random.below(10) {
            0 => Call::Acquire(attempt),
            1..3 => Call::Read(lock),
            3 => Call::Renew(attempt, Some(self.random.ttl_ms())),
            4 => {
                self.pause(attempt.ttl_ms).await;
                Call::Renew(attempt, None)
            }
            5..7 if matches!(attempt.kind, Kind::Campaign) => Call::Proclaim(attempt),
            _ => Call::Renew(attempt, None),
        };
        self.call(call).await
    }

    /// Hands over to the last candidate. Returns the response if that is confirmed.
    async fn hand_over(&mut self, attempt: &Attempt, lock: &Lock) -> Option<Value> {
        let election = self.success(Call::Read(lock)).await?;
        self.success(Call::HandOver(attempt, election["queue"].as_array()?.last()?["owner"].as_str()?)).await
    }

    /// All acquires come before the first renewal, so the history has every renewal of every known hold.
    async fn session(&mut self, first: Lock) {
        let (token, ttl_ms) = (String::from(fresh_token()), self.random.ttl_ms());
        let opened = self.success(Call::OpenSession { token: &token, ttl_ms }).await.unwrap_or_default();
        let Some(id) = opened["id"].as_str() else { return };
        let (session, mut holds) = (Session { id: id.into(), token, ttl_ms }, Vec::new());
        for lock in self.random.with_others(first, &self.run.locks) {
            let attempt = self.attempt(Kind::InSession(session.clone()), &[lock]);
            if let Some(Response { status: 200, body }) = self.retry(Call::Acquire(&attempt)).await {
                holds.extend(body["fence"].as_u64().map(|fence| (attempt, fence)));
            }
        }
        for _ in 0..self.random.below(4) {
            self.pause(ttl_ms / 4).await;
            self.call(Call::RenewSession(&session, &holds)).await;
        }
        match self.random.one_in(5) {
            true => self.let_expire(ttl_ms).await,
            false => self.release(Call::EndSession(&session, &holds)).await,
        }
    }

    /// Force-releases the first hold of a lock, as an operator would.
    async fn force(&mut self, lock: &Lock) {
        let seen = self.success(Call::Read(lock)).await.unwrap_or_default();
        if let Some(fence) = seen["holders"][0]["fence"].as_u64() {
            self.retry(Call::Force(lock, fence)).await;
        }
    }

    /// Releases the hold, and sometimes sends a duplicate release after the response.
    async fn release(&mut self, call: Call<'_>) {
        while self.retry(call).await.is_some() && self.random.one_in(6) {
            self.pause(PAUSE_MAX_MS).await;
        }
    }

    /// Returns the first definite response.
    async fn retry(&mut self, call: Call<'_>) -> Option<Response> {
        for _ in 0..TRIES {
            let response = self.call(call).await.filter(Response::is_definite);
            if response.is_some() || Instant::now() > self.run.end {
                return response;
            }
            self.pause(PAUSE_MAX_MS).await;
        }
        None
    }

    async fn success(&mut self, call: Call<'_>) -> Option<Value> {
        self.call(call).await.filter(|response| response.status == 200).map(|response| response.body)
    }

    /// Sends one request to a random node, and records it.
    async fn call(&mut self, call: Call<'_>) -> Option<Response> {
        let endpoint = self.random.pick(&self.run.endpoints);
        let begun_ns = monotonic_ns();
        let mut connection = match self.connect(&endpoint).await {
            Ok(connection) => connection,
            Err(why) => {
                self.record_failed_connection(&endpoint, begun_ns, &why);
                sleep(UNREACHABLE_PAUSE_MS).await;
                return None;
            }
        };
        let timeout = self.timeout(if let Call::Acquire(attempt) = call { attempt.wait_ms } else { 0 });
        let ((method, path, body), recorder) = (call.http(), &self.run.recorder);
        let invoked = call
            .requests()
            .into_iter()
            .map(|request| (request.lock().clone(), recorder.invoke(&self.name, &endpoint.url, request)));
        let invoked: Vec<_> = invoked.collect();
        let response = match tokio::time::timeout(timeout, connection.exchange(method, &path, body)).await {
            Ok(Ok((status, body))) => {
                self.connections.insert(endpoint.url.clone(), connection);
                Ok(Response { status, body: serde_json::from_slice(&body).unwrap_or_default() })
            }
            Ok(Err(why)) => Err(why),
            // The connection is dropped, so the node sees the client disconnect.
            Err(_) => Err(format!("hung up after {} ms", timeout.as_millis())),
        };
        match &response {
            Ok(_) => self.run.reachability.record_response(&endpoint.url),
            Err(why) => self.run.reachability.record_failure(&endpoint.url, why),
        }
        for (lock, id) in invoked {
            let outcome = match &response {
                Ok(response) => response.outcome(call, &lock, |fence| recorder.may_be_forced(fence)),
                Err(why) => Outcome::unknown(why.clone()),
            };
            if let Outcome::Ok(Success::Limited { limit })
            | Outcome::Refused(Refusal { limit: Some(limit), .. }) = outcome
            {
                self.limits.insert(lock, limit);
            }
            recorder.complete(id, outcome);
        }
        response.ok()
    }

    async fn connect(&mut self, endpoint: &Endpoint) -> Result<Connection, String> {
        if let Some(mut connection) = self.connections.remove(&endpoint.url)
            && connection.is_open().await
        {
            return Ok(connection);
        }
        Connection::open(endpoint).await
    }

    /// Records a read that was refused with `no_leader`, which counts towards an outage and says nothing about its lock.
    /// The intended request was never sent, and recording it with an unknown outcome would weaken the other checks.
    fn record_failed_connection(&self, endpoint: &Endpoint, begun_ns: u64, why: &str) {
        let Run { locks, recorder, reachability, .. } = &self.run;
        let read = Request::Read { lock: locks[0].name.clone() };
        let id = recorder.invoke_at(begun_ns, &self.name, &endpoint.url, read);
        recorder.complete(id, Outcome::Refused(Code::NoLeader.into()));
        reachability.record_failure(&endpoint.url, why);
    }

    /// Chooses a request timeout. One request in twelve is abandoned early.
    fn timeout(&mut self, wait_ms: u64) -> Duration {
        Duration::from_millis(match self.random.one_in(12) {
            true => self.random.below(wait_ms + 20),
            false => wait_ms + self.random.pick(&TIMEOUTS_MS),
        })
    }

    async fn let_expire(&mut self, ttl_ms: u64) {
        sleep(ttl_ms + self.random.below(400)).await;
    }

    async fn pause(&mut self, max_ms: u64) {
        sleep(self.random.below(max_ms)).await;
    }
}

async fn sleep(ms: u64) {
    tokio::time::sleep(Duration::from_millis(ms)).await;
}

//! Simulates seeded clients of the naive service on a network that drops and delays messages, and records their history.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;

use holdfast_history::format::{Complete, Entry, Invoke, Mark};
use holdfast_history::{Mode, Outcome, Request, Success};

use crate::naive::rng::Rng;
use crate::naive::service::{Bug, MS, Service};

const PATIENCE: u64 = 300 * MS;

/// What is to be simulated.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    pub(crate) bug: Bug,
    pub(crate) clients: usize,
    pub(crate) locks: u64,
    pub(crate) operations: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Step(usize),
    Arrive(u64),
    Success(u64, usize),
    GiveUp(u64, usize),
    HangUp(u64),
    Due,
}

/// A client's current attempt.
#[derive(Clone, Debug)]
struct CurrentAttempt {
    lock: Arc<str>,
    name: Arc<str>,
    ttl_ms: u64,
    wait_ms: u64,
    mode: Mode,
    /// The requested permits and the semaphore's limit.
    permits: Option<(u32, u32)>,
    holds: bool,
    tries: u64,
}

/// What a lock is used for, by its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Use {
    Alone,
    ReadersAndWriters,
    Permits,
}

const USES: [Use; 3] = [Use::Alone, Use::ReadersAndWriters, Use::Permits];
/// The initial limit of a semaphore.
const FIRST_LIMIT: u32 = 4;

struct Client {
    name: Arc<str>,
    current: Option<CurrentAttempt>,
    waits_for: Option<u64>,
    attempts: u64,
}

struct Run {
    plan: Plan,
    rng: Rng,
    service: Service,
    clients: Vec<Client>,
    now: u64,
    events: BinaryHeap<Reverse<(u64, u64, Event)>>,
    scheduled: u64,
    asked: u64,
    requests: BTreeMap<u64, (usize, Request)>,
    outcomes: BTreeMap<u64, Outcome>,
    entries: Vec<Entry>,
    /// The semaphore limit of each lock, as last known to the clients.
    limits: BTreeMap<Arc<str>, u32>,
    /// The last fence granted to a client, by lock.
    fences: BTreeMap<Arc<str>, u64>,
}

/// Runs the plan and returns its history. The result is deterministic.
pub(crate) fn run(plan: Plan) -> Vec<Entry> {
    let client = |number: usize| Client {
        name: format!("c{number}").into(),
        current: None,
        waits_for: None,
        attempts: 0,
    };
    let mut run = Run {
        plan,
        rng: Rng::of(plan.seed),
        service: Service::new(plan.bug),
        clients: (0..plan.clients).map(client).collect(),
        now: 0,
        events: BinaryHeap::new(),
        scheduled: 0,
        asked: 0,
        requests: BTreeMap::new(),
        outcomes: BTreeMap::new(),
        entries: vec![Entry::Healthy(Mark { at_ns: 0, text: String::new() })],
        limits: BTreeMap::new(),
        fences: BTreeMap::new(),
    };
    for number in 0..plan.clients {
        let at = 1 + run.rng.below(50 * MS);
        run.schedule(at, Event::Step(number));
    }
    while let Some(Reverse((at, _, event))) = run.events.pop() {
        run.now = at;
        run.take(event);
    }
    run.entries
}

impl Run {
    fn schedule(&mut self, after: u64, event: Event) {
        self.scheduled += 1;
        self.events.push(Reverse((self.now + after, self.scheduled, event)));
    }

    fn take(&mut self, event: Event) {
        match event {
            Event::Step(client) => self.step(client),
            Event::Arrive(call) => self.arrive(call),
            Event::Success(call, client) => self.handle_response(call, client),
            Event::GiveUp(call, client) => self.give_up(call, client),
            Event::HangUp(call) => self.service.hang_up(call, self.now),
            Event::Due => self.service.advance(self.now),
        }
        self.send_responses();
    }

    fn step(&mut self, client: usize) {
        if self.asked == self.plan.operations {
            return;
        }
        let request = self.next_request(client);
        self.asked += 1;
        let call = self.asked;
        let node = self.rng.pick(&["n1", "n2", "n3"]).into();
        let invoke =
            Invoke { id: call, process: self.clients[client].name.clone(), at_ns: self.now, node, request };
        let patience = PATIENCE + wait_of(&invoke.request);
        self.requests.insert(call, (client, invoke.request.clone()));
        self.entries.push(Entry::Invoke(invoke));
        self.clients[client].waits_for = Some(call);
        self.schedule(patience, Event::GiveUp(call, client));
        let way = 50_000 + self.rng.below(5 * MS);
        match self.rng.below(60) {
            0 => {}
            1 => {
                let late = self.rng.below(8_000 * MS);
                self.schedule(way + late, Event::Arrive(call));
            }
            _ => self.schedule(way, Event::Arrive(call)),
        }
    }

    fn arrive(&mut self, call: u64) {
        let Some((_, request)) = self.requests.get(&call).cloned() else { return };
        if let Some(outcome) = self.service.respond(call, &request, self.now) {
            self.service.responses.push((call, outcome));
        }
    }

    /// Sends the service's answers, and schedules its next deadline.
    fn send_responses(&mut self) {
        for (call, outcome) in std::mem::take(&mut self.service.responses) {
            let Some((client, _)) = self.requests.get(&call) else { continue };
            let client = *client;
            self.outcomes.insert(call, outcome);
            if !self.rng.one_in(50) {
                let way = 50_000 + self.rng.below(5 * MS);
                self.schedule(way, Event::Success(call, client));
            }
        }
        if let Some(due) = self.service.next_due() {
            let is_planned = self.events.peek().is_some_and(|Reverse((at, ..))| *at <= due);
            if !is_planned {
                self.schedule(due.saturating_sub(self.now), Event::Due);
            }
        }
    }

    fn handle_response(&mut self, call: u64, client: usize) {
        let Some(outcome) = self.outcomes.remove(&call) else { return };
        if self.clients[client].waits_for == Some(call) {
            self.complete(call, client, outcome);
        }
    }

    fn give_up(&mut self, call: u64, client: usize) {
        if self.clients[client].waits_for == Some(call) {
            if !self.rng.one_in(4) {
                let way = 50_000 + self.rng.below(5 * MS);
                self.schedule(way, Event::HangUp(call));
            }
            self.complete(call, client, Outcome::Unknown { why: "no answer".into() });
        }
    }

    fn complete(&mut self, call: u64, client: usize, outcome: Outcome) {
        self.clients[client].waits_for = None;
        let (_, request) = self.requests[&call].clone();
        if let (Request::Limit { lock, limit }, Outcome::Ok(_)) = (&request, &outcome) {
            self.limits.insert(lock.clone(), *limit);
        }
        if let Outcome::Ok(Success::Granted { fence, .. }) = &outcome {
            self.fences.insert(request.lock().clone(), *fence);
        }
        self.learn(client, &request, &outcome);
        self.entries.push(Entry::Complete(Complete { id: call, at_ns: self.now, outcome }));
        // Occasionally pause a client for longer than its lease.
        let pause = if self.rng.one_in(15) { 3_500 } else { 120 };
        let pause = self.rng.below(pause * MS);
        self.schedule(pause, Event::Step(client));
    }

    fn learn(&mut self, client: usize, request: &Request, outcome: &Outcome) {
        let is_repeated = self.rng.one_in(5);
        let is_forgotten = self.rng.one_in(15);
        let Some(current) = self.clients[client].current.as_mut() else { return };
        let keeps = match (request, outcome) {
            (Request::Read { .. } | Request::Limit { .. } | Request::Force { .. }, _) => true,
            (Request::Release { .. }, Outcome::Ok(Success::Released { .. })) => is_repeated,
            (_, Outcome::Ok(_)) => {
                current.holds = true;
                !is_forgotten
            }
            (_, Outcome::Unknown { .. }) => {
                current.tries += 1;
                current.tries < 4
            }
            (_, Outcome::Refused(_)) => is_repeated && current.holds,
        };
        if !keeps {
            self.clients[client].current = None;
        }
    }

    fn next_request(&mut self, client: usize) -> Request {
        if let Some(current) = self.clients[client].current.clone() {
            return self.continue_attempt(current);
        }
        let number = self.rng.below(self.plan.locks);
        let lock: Arc<str> = format!("lock-{number}").into();
        let how = USES[usize::try_from(number % 3).expect("it is below 3")];
        if how == Use::Permits && self.rng.one_in(25) {
            return Request::Limit { lock, limit: self.rng.pick(&[2, 3, 4, 6]) };
        }
        if let Some(fence) = self.fences.get(&lock).copied()
            && self.rng.one_in(12)
        {
            return Request::Force { lock, fence };
        }
        if self.rng.one_in(3) {
            return Request::Read { lock };
        }
        let ttl_ms = self.rng.pick(&[300, 1_000, 3_000]);
        let wait_ms = self.rng.pick(&[0, 0, 500, 4_000]);
        let (mode, permits) = match how {
            Use::Alone => (Mode::Exclusive, None),
            Use::ReadersAndWriters => (self.rng.pick(&[Mode::Shared, Mode::Shared, Mode::Exclusive]), None),
            Use::Permits => (Mode::Exclusive, Some(self.permits_of(&lock))),
        };
        let it = &mut self.clients[client];
        it.attempts += 1;
        let name: Arc<str> = format!("{}-{}", it.name, it.attempts).into();
        it.current =
            Some(CurrentAttempt { lock, name, ttl_ms, wait_ms, mode, permits, holds: false, tries: 0 });
        self.acquire(self.clients[client].current.clone().expect("it was set a moment ago"))
    }

    fn acquire(&self, current: CurrentAttempt) -> Request {
        let CurrentAttempt { lock, name, ttl_ms, wait_ms, mode, permits, .. } = current;
        let (permits, limit) = permits.unzip();
        Request::Acquire {
            lock,
            attempt: name.clone(),
            owner: name,
            ttl_ms,
            wait_ms,
            mode,
            limit,
            permits,
            options: Default::default(),
        }
    }

    /// Chooses the permits and the limit to request. The limit occasionally differs from the known one.
    fn permits_of(&mut self, lock: &str) -> (u32, u32) {
        let known = self.limits.get(lock).copied().unwrap_or(FIRST_LIMIT);
        let limit = if self.rng.one_in(12) { self.rng.pick(&[3, 5]) } else { known };
        (self.rng.pick(&[1, 1, 2, limit]).min(limit), limit)
    }

    fn continue_attempt(&mut self, current: CurrentAttempt) -> Request {
        let (lock, attempt) = (current.lock.clone(), current.name.clone());
        match (current.holds, self.rng.below(10)) {
            (false, 0..7) | (true, 0) => self.acquire(current),
            (false, _) | (true, 7..) => Request::Release { lock, attempt },
            (true, 1..3) => Request::Read { lock },
            (true, 3) => Request::Renew { lock, attempt, ttl_ms: Some(self.rng.pick(&[300, 2_000])) },
            (true, 4..7) => Request::Renew { lock, attempt, ttl_ms: None },
        }
    }
}

fn wait_of(request: &Request) -> u64 {
    match request {
        Request::Acquire { wait_ms, .. } => wait_ms * MS,
        _ => 0,
    }
}

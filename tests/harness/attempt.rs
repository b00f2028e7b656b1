//! One client's attempt to get a lock.

use std::time::Duration;

use serde_json::{Map, Value, json};

/// The parameters of an acquire, which stay the same across retries.
#[derive(Clone, Debug)]
pub struct Attempt {
    /// The lock's name.
    pub lock: String,
    /// The attempt's secret token.
    pub token: String,
    fields: Map<String, Value>,
}

impl Attempt {
    /// Creates an attempt with a new token and the server's default options.
    pub fn at(lock: impl Into<String>) -> Self {
        Self { lock: lock.into(), token: new_token(), fields: Map::new() }
    }

    /// Replaces the generated token.
    #[must_use]
    pub fn with_token(mut self, token: impl Into<String>) -> Self {
        self.token = token.into();
        self
    }

    /// Sets the owner label.
    #[must_use]
    pub fn owner(self, owner: impl Into<String>) -> Self {
        self.with("owner", owner.into().into())
    }

    /// How long the lease lasts.
    #[must_use]
    pub fn ttl_ms(self, ttl_ms: u64) -> Self {
        self.with("ttl_ms", ttl_ms.into())
    }

    /// How long to wait for the lock.
    #[must_use]
    pub fn wait_ms(self, wait_ms: u64) -> Self {
        self.with("wait_ms", wait_ms.into())
    }

    /// Sets the metadata.
    #[must_use]
    pub fn metadata(self, metadata: Value) -> Self {
        self.with("metadata", metadata)
    }

    /// Requests a shared lock.
    #[must_use]
    pub fn shared(self) -> Self {
        self.with("mode", "shared".into())
    }

    /// Requests permits of a semaphore.
    #[must_use]
    pub fn permits(self, permits: u64, limit: u64) -> Self {
        self.with("permits", permits.into()).with("limit", limit.into())
    }

    /// Attaches the lock to a session.
    #[must_use]
    pub fn in_session(self, id: &str, token: &str) -> Self {
        self.with("session", id.into()).with("session_token", token.into())
    }

    /// Sets how long the lock stays unavailable after it is lost.
    #[must_use]
    pub fn delay_ms(self, delay_ms: u64) -> Self {
        self.with("delay_ms", delay_ms.into())
    }

    /// Sets the minimum hold time.
    #[must_use]
    pub fn min_hold_ms(self, min_hold_ms: u64) -> Self {
        self.with("min_hold_ms", min_hold_ms.into())
    }

    /// Sets the maximum hold time.
    #[must_use]
    pub fn max_hold_ms(self, max_hold_ms: u64) -> Self {
        self.with("max_hold_ms", max_hold_ms.into())
    }

    /// Acquires only if no run has completed within the period.
    #[must_use]
    pub fn once_ms(self, period_ms: u64) -> Self {
        self.with("once", json!({"period_ms": period_ms}))
    }

    /// Acquires only if no run has completed in the current period of this cron schedule.
    #[must_use]
    pub fn schedule(self, schedule: &str) -> Self {
        self.with("schedule", json!(schedule))
    }

    fn with(mut self, field: &str, value: Value) -> Self {
        self.fields.insert(field.into(), value);
        self
    }

    /// The attempt's maximum wait.
    pub fn wait(&self) -> Duration {
        Duration::from_millis(self.fields.get("wait_ms").and_then(Value::as_u64).unwrap_or(0))
    }

    /// The JSON body of the acquire request.
    pub fn body(&self) -> Value {
        let mut body = self.fields.clone();
        body.insert("token".into(), json!(self.token));
        Value::Object(body)
    }
}

/// A new secret: 128 bits of randomness in hexadecimal.
///
/// # Panics
/// If the system's random number generator fails.
pub fn new_token() -> String {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).expect("the system has random numbers");
    format!("{:032x}", u128::from_le_bytes(bytes))
}

//! One client of Holdfast. Its calls reuse their buffers, because it shares its cores with the nodes.

use std::fmt::{Arguments, Write};
use std::time::Duration;

use holdfast_api::LockState;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::json;

use super::connection::Connection;
use crate::target::{LockClient, Settings, TargetError};

/// A client with a connection of its own.
pub struct HoldfastClient {
    connection: Connection,
    /// The owner as a JSON string.
    owner: String,
    ttl: Duration,
    /// The first half of every token that this client generates.
    secret: u64,
    /// The number of attempts, which is the second half of the current token.
    attempts: u64,
    token: String,
    /// The lock that was acquired last.
    name: String,
    body: String,
}

/// The field that grants and releases have in common. The others are skipped.
#[derive(Deserialize)]
struct Fenced {
    #[serde(rename = "fence")]
    _fence: IgnoredAny,
}

#[derive(Deserialize)]
struct Lock {
    state: LockState,
}

impl HoldfastClient {
    pub(crate) fn new(connection: Connection, settings: Settings) -> Self {
        let secret = getrandom::u64().expect("the system gives random numbers");
        let (owner, ttl) = (json!(settings.owner).to_string(), settings.ttl);
        let (token, name, body) = Default::default();
        Self { connection, owner, ttl, secret, attempts: 0, token, name, body }
    }

    /// Sets the TTL of later acquires.
    pub fn set_ttl(&mut self, ttl: Duration) {
        self.ttl = ttl;
    }

    /// Acquires up to 64 free locks in one request. They stay held until their leases expire.
    pub async fn acquire_many(&mut self, names: &[String]) -> Result<(), TargetError> {
        let locks: Vec<_> = names.iter().map(|name| json!({ "name": name })).collect();
        let body =
            format!(r#"{{"owner":{},"ttl_ms":{},"locks":{}}}"#, self.owner, millis(self.ttl), json!(locks));
        self.connection.post(&["/v1/acquire"], body.as_bytes()).await.map(drop)
    }

    /// Posts `self.body`. The load generator's names need no encoding.
    async fn call(&mut self, call: &str) -> Result<(), TargetError> {
        let path = ["/v1/locks/", &self.name, "/", call];
        parse::<Fenced>(self.connection.post(&path, self.body.as_bytes()).await?).map(drop)
    }

    async fn call_with_token(&mut self, call: &str) -> Result<(), TargetError> {
        overwrite(&mut self.body, format_args!(r#"{{"token":"{}"}}"#, self.token));
        self.call(call).await
    }
}

fn overwrite(buffer: &mut String, text: Arguments) {
    buffer.clear();
    buffer.write_fmt(text).expect("writing to a string cannot fail");
}

fn parse<T: DeserializeOwned>(response: &[u8]) -> Result<T, TargetError> {
    serde_json::from_slice(response)
        .map_err(|error| TargetError::Refused(format!("unexpected response: {error}")))
}

impl LockClient for HoldfastClient {
    async fn acquire(&mut self, name: &str, wait: Duration) -> Result<(), TargetError> {
        self.attempts += 1;
        if self.name != name {
            name.clone_into(&mut self.name);
        }
        overwrite(&mut self.token, format_args!("{:016x}{:016x}", self.secret, self.attempts));
        let (owner, token, ttl_ms, wait_ms) = (&self.owner, &self.token, millis(self.ttl), millis(wait));
        overwrite(
            &mut self.body,
            format_args!(r#"{{"owner":{owner},"token":"{token}","ttl_ms":{ttl_ms},"wait_ms":{wait_ms}}}"#),
        );
        self.call("acquire").await
    }

    async fn renew(&mut self) -> Result<(), TargetError> {
        self.call_with_token("renew").await
    }

    async fn read(&mut self) -> Result<(), TargetError> {
        let path = ["/v1/locks/", &self.name];
        let lock: Lock = parse(self.connection.get(&path).await?)?;
        match lock.state {
            LockState::Held => Ok(()),
            LockState::Free => {
                Err(TargetError::Refused(format!("{} is free although it was not released", self.name)))
            }
        }
    }

    async fn release(&mut self) -> Result<(), TargetError> {
        self.call_with_token("release").await
    }
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

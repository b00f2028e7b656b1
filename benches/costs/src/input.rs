//! The requests that make up one benchmark input.

use std::net::SocketAddr;
use std::time::Duration;

use holdfast_tests::{Client, RedisConnection, new_token};
use serde_json::{Value, json};

/// Both ports of one node.
#[derive(Clone)]
pub(crate) struct Ports {
    pub(crate) http: Client,
    pub(crate) redis: SocketAddr,
}

pub(crate) struct Input {
    pub(crate) name: String,
    pub(crate) request: Request,
}

pub(crate) enum Request {
    /// Redis commands with space-separated arguments, sent in one write.
    Redis(Vec<String>),
    Get(String),
    /// Posts this body to `PATH/acquire`, then releases with the same token.
    AcquireAndRelease(String, Value),
}

impl Request {
    pub(crate) fn transaction(commands: impl IntoIterator<Item = String>) -> Self {
        Self::Redis(["MULTI".to_owned()].into_iter().chain(commands).chain(["EXEC".to_owned()]).collect())
    }

    /// Waits for the last response, which may be an error.
    pub(crate) async fn send(&self, to: &Ports) {
        match self {
            Self::Redis(commands) => drop(RedisConnection::open(to.redis).await.pipeline(commands).await),
            Self::Get(path) => drop(to.http.get(path).await),
            Self::AcquireAndRelease(path, body) => {
                let mut body = body.clone();
                body["token"] = new_token().into();
                for (action, body) in [("acquire", &body), ("release", &json!({"token": body["token"]}))] {
                    drop(to.http.post(&format!("{path}/{action}"), body, Duration::ZERO).await);
                }
            }
        }
    }
}

/// Builds an `EVAL` without keys. Spaces in the script become tabs, so that it stays one argument.
pub(crate) fn eval(script: &str) -> String {
    format!("EVAL {} 0", script.replace(' ', "\t"))
}

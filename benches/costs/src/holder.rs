//! The kinds of lock holder, and how each acquires and renews.

use std::net::SocketAddr;
use std::time::Duration;

use holdfast_tests::{Attempt, Client, RedisConnection, new_token};
use serde_json::{Value, json};

use crate::scene::run_all;

pub(crate) const TTL_MS: u64 = 3_000;
/// Enough keys for the node to classify a renewal as a heavy command.
const MANY_KEYS: usize = 300;
const RENEW: &str = "for _, key in ipairs(KEYS) do
    if redis.call('get', key) ~= 't' then return 0 end
    redis.call('pexpire', key, ARGV[1])
end
return 1";

#[derive(Clone, Copy)]
pub(crate) enum Kind {
    Lock,
    /// 64 locks with one token.
    ManyLocks,
    Session,
    /// One key, which a script renews.
    Script,
    /// Many keys, which one script renews, as Redisson's watchdog does.
    LargeScript,
    /// Many keys, which one transaction renews.
    Transaction,
}

/// A holder's connection and the request that renews its locks.
pub(crate) enum Holder {
    Http { client: Box<Client>, path: String, body: Value },
    Script(RedisConnection, Vec<String>),
    Transaction(RedisConnection, Vec<String>),
}

impl Holder {
    pub(crate) async fn acquire(url: &str, redis: SocketAddr, kind: Kind) -> Self {
        let token = new_token();
        let names = |count| (0..count).map(|at| format!("holder:{token}:{at}")).collect::<Vec<_>>();
        let client = Box::new(Client::new(url));
        let post = async |path: &str, body| {
            client.post(path, &body, Duration::ZERO).await.expect("the node answers").ok()
        };
        let path = match kind {
            Kind::Script => return Self::with_script(redis, names(1)).await,
            Kind::LargeScript => return Self::with_script(redis, names(MANY_KEYS)).await,
            Kind::Transaction => return Self::with_transaction(redis, names(MANY_KEYS)).await,
            Kind::Lock => {
                post(&format!("/v1/locks/{token}/acquire"), json!({"token": token, "ttl_ms": TTL_MS})).await;
                format!("/v1/locks/{token}/renew")
            }
            Kind::ManyLocks => {
                let locks: Vec<_> = names(64).iter().map(|name| json!({"name": name})).collect();
                post("/v1/acquire", json!({"token": token, "ttl_ms": TTL_MS, "locks": locks})).await;
                "/v1/renew".to_owned()
            }
            Kind::Session => {
                let opened = post("/v1/sessions", json!({"token": token, "ttl_ms": TTL_MS})).await;
                let id = opened.body["id"].as_str().expect("a session has an id");
                post(
                    &format!("/v1/locks/{token}/acquire"),
                    Attempt::at(&token).in_session(id, &token).body(),
                )
                .await;
                format!("/v1/sessions/{id}/renew")
            }
        };
        Self::Http { client, path, body: json!({"token": token}) }
    }

    async fn with_script(redis: SocketAddr, keys: Vec<String>) -> Self {
        let head = ["EVAL".to_owned(), RENEW.to_owned(), keys.len().to_string()];
        Self::Script(take(redis, &keys).await, [&head[..], &keys, &[TTL_MS.to_string()]].concat())
    }

    async fn with_transaction(redis: SocketAddr, keys: Vec<String>) -> Self {
        let renewals = keys.iter().map(|key| format!("PEXPIRE {key} {TTL_MS}"));
        let commands = ["MULTI".to_owned()].into_iter().chain(renewals).chain(["EXEC".to_owned()]);
        Self::Transaction(take(redis, &keys).await, commands.collect())
    }

    /// Renews the locks, and returns whether all of them are still held.
    pub(crate) async fn renew(&mut self) -> bool {
        match self {
            Self::Http { client, path, body } => {
                client.post(path, body, Duration::ZERO).await.is_ok_and(|response| response.is_ok())
            }
            Self::Script(redis, parts) => redis.call(parts).await == "1",
            Self::Transaction(redis, commands) => {
                let all_renewed = format!("[{}]", ["1"; MANY_KEYS].join(", "));
                redis
                    .pipeline(commands)
                    .await
                    .parts()
                    .last()
                    .is_some_and(|reply| *reply == all_renewed.as_str())
            }
        }
    }
}

async fn take(redis: SocketAddr, keys: &[String]) -> RedisConnection {
    let mut redis = RedisConnection::open(redis).await;
    run_all(&mut redis, keys.iter().map(|key| format!("SET {key} t NX PX {TTL_MS}"))).await;
    redis
}

//! The state on which inputs run: full collections, long names, a lock with many holders, and slow patterns.

use std::ops::Range;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use holdfast_core::keys::ELEMENTS_MAX;
use holdfast_tests::{Attempt, RedisConnection, RedisReply, new_token};
use serde_json::json;

use crate::input::Ports;

const DAY_MS: u64 = 86_400_000;
/// The number of locks, of keys with long names, and of the holders of `shared`.
const MANY: usize = 2_048;
/// Each collection's key, its length and insert commands, and the number of arguments per element.
const COLLECTIONS: [(&str, &str, &str, usize); 4] = [
    ("list", "LLEN", "RPUSH", 1),
    ("set", "SCARD", "SADD", 1),
    ("hash", "HLEN", "HSET", 2),
    ("zset", "ZCARD", "ZADD", 2),
];

pub(crate) fn long_name(prefix: &str, number: usize) -> String {
    format!("{prefix}/{number}/{}", "a".repeat(480))
}

/// Returns a pattern that is slow because it almost matches a long name at every position.
pub(crate) fn slow_pattern(number: usize) -> String {
    format!("*{}b{number}", "a".repeat(240 + number))
}

/// Builds the initial state. Returns the connection that subscribes to the patterns, which must stay open.
pub(crate) async fn build(node: &Ports) -> RedisConnection {
    let share = async |_| {
        let attempt = Attempt::at("shared")
            .shared()
            .owner("scene")
            .ttl_ms(DAY_MS)
            .metadata(json!({"m": "m".repeat(1_000)}));
        node.http.acquire(&attempt).await.expect("the node answers").ok();
    };
    stream::iter(0..MANY).for_each_concurrent(32, share).await;
    for first in (0..MANY).step_by(64) {
        acquire_all(node, (first..first + 64).map(|at| long_name("lock", at)), DAY_MS).await;
    }
    let mut redis = RedisConnection::open(node.redis).await;
    let takes = (0..MANY).map(|at| format!("SET {} t NX", long_name("key", at)));
    run_all(&mut redis, takes.chain([format!("SET string {}", "v".repeat(60_000))])).await;
    run_all(&mut redis, (0..100).map(|at| format!("PSUBSCRIBE {}", slow_pattern(at)))).await;
    refill(node).await;
    redis
}

/// Rebuilds each collection that has lost a quarter of its elements.
pub(crate) async fn refill(node: &Ports) {
    let mut redis = RedisConnection::open(node.redis).await;
    for (key, count, add, arguments) in COLLECTIONS {
        let len: usize = redis.ask(&format!("{count} {key}")).await.to_string().parse().unwrap_or(0);
        if len > ELEMENTS_MAX / 4 * 3 {
            continue;
        }
        let elements =
            |range: Range<usize>| range.map(|at| format!(" {at}").repeat(arguments)).collect::<String>();
        let fills = (0..ELEMENTS_MAX)
            .step_by(128)
            .map(|first| format!("{add} {key}{}", elements(first..first + 128)));
        run_all(&mut redis, [format!("DEL {key}")].into_iter().chain(fills)).await;
    }
}

pub(crate) async fn acquire_all(node: &Ports, names: impl Iterator<Item = String>, ttl_ms: u64) {
    let locks: Vec<_> = names.map(|name| json!({"name": name})).collect();
    let body = json!({"token": new_token(), "owner": "scene", "ttl_ms": ttl_ms, "locks": locks});
    node.http.post("/v1/acquire", &body, Duration::ZERO).await.expect("the node answers").ok();
}

pub(crate) async fn run_all(redis: &mut RedisConnection, commands: impl Iterator<Item = String>) {
    for some in commands.collect::<Vec<_>>().chunks(100) {
        for reply in redis.pipeline(some).await.parts() {
            assert!(!matches!(reply, RedisReply::Error(_) | RedisReply::Closed), "{:.40}: {reply}", some[0]);
        }
    }
}

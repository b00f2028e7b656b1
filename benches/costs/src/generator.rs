//! Seeded commands, transactions, scripts and HTTP calls on the [scene](crate::scene), with sizes up to the limits.

use holdfast_core::keys::{ELEMENTS_MAX, TRANSACTION_BYTES_MAX};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::json;

use crate::input::{Input, Request, eval};
use crate::scene::{long_name, slow_pattern};

/// A word with `$` is a placeholder.
const COMMANDS: &[&str] = &[
    "GET string",
    "MGET $strings",
    "GETRANGE string 0 $index",
    "SET $new $value",
    "SET $new $value NX PX 1",
    "INCR $new",
    "MSET $numbers",
    "EXISTS $numbers",
    "DEL $numbers",
    "EXISTS $new",
    "PEXPIRE $collection 86400000",
    "PTTL shared",
    "RENAME $collection $collection",
    "DEL $collection",
    "KEYS $pattern",
    "SCAN 0 MATCH $pattern COUNT $index",
    "DBSIZE",
    "LRANGE list $index $index",
    "LINDEX list $index",
    "LREM list 1 $index",
    "LREM list 0 $value",
    "LTRIM list 1 $index",
    "LPOP list $index",
    "RPOPLPUSH list list",
    "RPUSH $new $numbers",
    "HGETALL hash",
    "HKEYS hash",
    "HSET hash $numbers",
    "HDEL hash $numbers",
    "SMEMBERS set",
    "SREM set $numbers",
    "SADD $new $numbers",
    "ZADD zset $numbers",
    "ZINCRBY zset 1 $index",
    "ZRANK zset $index",
    "ZCOUNT zset 0 $index",
    "ZRANGE zset $index $index WITHSCORES",
    "ZRANGEBYSCORE zset -inf +inf LIMIT $index 1",
    "ZREMRANGEBYSCORE zset 0 $index",
    "PUBLISH $channel $value",
    "PUBLISH $channel m",
    "PUBSUB NUMSUB $numbers",
    "PUBSUB CHANNELS $pattern",
    "ECHO $value",
    "INFO",
];
/// Statements of a script that call no command on its arguments.
const STATEMENTS: &[&str] = &[
    "redis.call('exists', ARGV[1] .. i)",
    "redis.pcall('set', ARGV[1] .. i, i, 'px', 1)",
    "redis.sha1hex(string.rep('a', 100000))",
    "cjson.encode(cjson.decode('[' .. string.rep('[],', 3000) .. '1]'))",
    "string.find(string.rep('a', 300), 'a*a*b')",
];
const PATHS: &[&str] = &[
    "/v1/locks?limit=1000",
    "/v1/locks?prefix=shared",
    "/v1/locks/shared",
    "/v1/locks/shared/details",
    "/v1/locks/shared/why",
    "/v1/locks/shared/history",
    "/v1/overview",
    "/v1/holds?owner=scene",
    "/v1/activity",
    "/v1/sessions?limit=1000",
    "/v1/cluster",
    "/metrics",
];

pub(crate) fn input(seed: u64) -> Input {
    let random = &mut StdRng::seed_from_u64(seed);
    if random.random_ratio(1, 6) {
        return http_call(random);
    }
    let template = pick(random, COMMANDS);
    let loops = pick(random, &[30, 1_000, 30_000]);
    let in_loop = |statement: &str| eval(&format!("for i = 1, {loops} do {statement} end"));
    let (name, template) = match random.random_range(0..8) {
        0 => {
            let statement = pick(random, STATEMENTS);
            (format!("a script of {loops} × `{statement}`"), format!("{} $new", in_loop(statement)))
        }
        1..3 => (
            format!("a script of {loops} × `{template}`"),
            format!("{} {template}", in_loop("redis.pcall(unpack(ARGV))")),
        ),
        _ => (format!("`{template}`"), template.to_owned()),
    };
    let command = template.split(' ').map(|word| expand(random, word)).collect::<Vec<_>>().join(" ");
    let times = pick(random, &[1, 30, 1_000]).min(TRANSACTION_BYTES_MAX / (command.len() + 100));
    let commands = (0..times).map(|at| command.replace("$new", &format!("new:{at}:")));
    match times {
        1 => Input { name, request: Request::Redis(commands.collect()) },
        _ => Input {
            name: format!("a transaction of {times} × {name}"),
            request: Request::transaction(commands),
        },
    }
}

fn expand(random: &mut StdRng, word: &str) -> String {
    match word {
        "$collection" => pick(random, &["list", "hash", "set", "zset"]).to_owned(),
        "$index" => pick(random, &[0, 1_000, ELEMENTS_MAX / 2, ELEMENTS_MAX - 1]).to_string(),
        "$value" => "v".repeat(pick(random, &[1, 400, 60_000])),
        "$channel" => "a".repeat(pick(random, &[1, 500, 1_024])),
        "$pattern" => pick(random, &["*", "none*", &slow_pattern(0)]).to_owned(),
        "$strings" => vec!["string"; pick(random, &[16, 1_000])].join(" "),
        "$numbers" => {
            (0..pick(random, &[2, 100, 1_000])).map(|at| (at * 61).to_string()).collect::<Vec<_>>().join(" ")
        }
        _ => word.to_owned(),
    }
}

fn http_call(random: &mut StdRng) -> Input {
    let (name, path, body) = match random.random_range(0..12) {
        0 => ("a refused acquire", "/v1/locks/shared", json!({})),
        1 => ("one more shared hold", "/v1/locks/shared", json!({"mode": "shared"})),
        2 => ("a million permits", "/v1/locks/permits", json!({"limit": 1_000_000, "permits": 1_000_000})),
        3 => {
            let locks: Vec<_> = (0..64).map(|at| json!({"name": long_name("many", at)})).collect();
            ("64 locks with long names", "/v1", json!({"locks": locks}))
        }
        _ => {
            let path = pick(random, PATHS);
            return Input { name: format!("`GET {path}`"), request: Request::Get(path.to_owned()) };
        }
    };
    Input { name: name.to_owned(), request: Request::AcquireAndRelease(path.to_owned(), body) }
}

fn pick<T: Copy>(random: &mut StdRng, choices: &[T]) -> T {
    *choices.choose(random).expect("there are choices")
}

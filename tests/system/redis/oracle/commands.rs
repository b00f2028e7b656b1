//! Random commands on a few keys: mostly valid, some with a wrong type, argument or length.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

pub(super) const KEYS: [&str; 11] = ["s1", "s2", "s \u{1}é", "n", "h1", "h2", "z1", "z2", "l1", "l2", "set"];

/// A word in lower case is a placeholder, and a word with `?` is there half of the time.
const TEMPLATES: &[&str] = &[
    "SET string value set-option? set-option? set-option?",
    "SET string value NX PX milliseconds",
    "SET counter integer",
    "SETNX string value",
    "SETEX string seconds value",
    "PSETEX string milliseconds value",
    "GET string",
    "GETSET string value",
    "GETDEL string",
    "STRLEN string",
    "GETRANGE string index index",
    "MGET string key key?",
    "MSET string value string value",
    "MSETNX string value string value",
    "INCR counter",
    "DECR counter",
    "INCRBY counter integer",
    "DECRBY counter integer",
    "DEL key key?",
    "UNLINK key",
    "DELEX string condition?",
    "EXISTS key key?",
    "TYPE key",
    "EXPIRE key seconds expire-option? expire-option?",
    "PEXPIRE key milliseconds expire-option?",
    "EXPIREAT key unix-seconds expire-option?",
    "PEXPIREAT key unix-milliseconds expire-option?",
    "PERSIST key",
    "TTL key",
    "PTTL key",
    "EXPIRETIME key",
    "PEXPIRETIME key",
    "RENAME key key",
    "DBSIZE",
    "HSETNX hash member value",
    "HSET hash member value",
    "HSET hash member integer member value",
    "HGET hash member",
    "HDEL hash member member?",
    "HEXISTS hash member",
    "HINCRBY hash member integer",
    "HLEN hash",
    "ZADD zset score member score member",
    "ZADD zset zadd-option? zadd-option? score member",
    "ZADD zset zadd-option? zadd-option? score member score member",
    "ZINCRBY zset score member",
    "ZREM zset member member?",
    "ZSCORE zset member",
    "ZRANK zset member WITHSCORE?",
    "ZCARD zset",
    "ZCOUNT zset bound bound",
    "ZRANGE zset index index REV? WITHSCORES?",
    "ZRANGE zset bound bound BYSCORE REV? limit? WITHSCORES?",
    "ZREVRANGE zset index index WITHSCORES?",
    "ZRANGEBYSCORE zset bound bound WITHSCORES? limit?",
    "ZREMRANGEBYSCORE zset bound bound",
    "LPUSH list member member?",
    "RPUSH list member member member?",
    "LPOP list index?",
    "RPOP list index?",
    "RPOPLPUSH list list",
    "BLPOP list list? 0.001",
    "BRPOP list list? 0.001",
    "BRPOPLPUSH list list 0.001",
    "LREM list index member",
    "LINDEX list index",
    "LLEN list",
    "LRANGE list index index",
    "LTRIM list index index",
    "SADD set member member?",
    "SREM set member member?",
    "SISMEMBER set member",
    "SCARD set",
    "PUBLISH member value",
    "PING value?",
    "ECHO value",
    "SELECT database",
];

pub(super) struct Generator {
    pub(super) random: StdRng,
    deadlines: u64,
}

impl Generator {
    pub(super) fn new(seed: u64) -> Self {
        Self { random: StdRng::seed_from_u64(seed), deadlines: 0 }
    }

    pub(super) fn command(&mut self) -> Vec<String> {
        let template = self.pick(TEMPLATES);
        let mut parts = self.fill(template);
        match self.random.random_range(0..60) {
            0 if parts.len() > 1 => drop(parts.pop()),
            1 => parts.push("x".to_owned()),
            2 => parts[0].push_str("NOT"),
            3..20 => parts[0].make_ascii_lowercase(),
            _ => {}
        }
        parts
    }

    pub(super) fn fill(&mut self, template: &str) -> Vec<String> {
        let mut parts = Vec::new();
        for word in template.split(' ') {
            if !word.ends_with('?') || self.random.random() {
                parts.extend(self.expand(word.trim_end_matches('?')));
            }
        }
        parts
    }

    pub(super) fn pick<'a>(&mut self, choices: &[&'a str]) -> &'a str {
        choices.choose(&mut self.random).unwrap()
    }

    fn expand(&mut self, word: &str) -> Vec<String> {
        let templates: &[&str] = match word {
            "set-option" => &[
                "NX",
                "XX",
                "GET",
                "KEEPTTL",
                "condition",
                "EX seconds",
                "PX milliseconds",
                "EXAT unix-seconds",
                "PXAT unix-milliseconds",
            ],
            "condition" => &["IFEQ value", "IFNE value"],
            "expire-option" => &["NX", "XX", "GT", "LT"],
            "zadd-option" => &["NX", "XX", "GT", "LT", "CH", "INCR"],
            "limit" => &["LIMIT index index"],
            "seconds" => return vec![self.time(0, 1)],
            "milliseconds" => return vec![self.time(0, 1_000)],
            "unix-seconds" => return vec![self.time(5_000_000_000, 1)],
            "unix-milliseconds" => return vec![self.time(5_000_000_000, 1_000)],
            _ => return vec![self.argument(word).to_owned()],
        };
        let template = self.pick(templates);
        self.fill(template)
    }

    fn argument<'a>(&mut self, word: &'a str) -> &'a str {
        let is_odd = self.random.random_ratio(1, 12);
        self.pick(match word {
            "key" => &KEYS,
            "string" | "counter" | "hash" | "zset" | "list" | "set" if is_odd => &KEYS,
            "string" => &KEYS[..3],
            "counter" => &KEYS[3..4],
            "hash" => &KEYS[4..6],
            "zset" => &KEYS[6..8],
            "list" => &KEYS[8..10],
            "set" => &KEYS[10..],
            "value" => &["token", "other", "", "7", "a\r\nb"],
            "member" => &["a", "b", "c", "", "10"],
            "integer" | "index" if is_odd => {
                &["9223372036854775807", "-9223372036854775808", "9223372036854775808", "1.5", "+1", "01", ""]
            }
            "integer" | "index" => &["0", "0", "1", "2", "3", "9", "-1", "-1", "-2", "-9"],
            "score" | "bound" if is_odd => &["nan", "x", "1e999", "1e-7", "1e21", ".5", "+3", "1 "],
            "score" => &["0", "1", "2", "2", "-1.5", "0.25", "1798331503123", "inf", "-inf"],
            "bound" => &["-inf", "-inf", "+inf", "+inf", "0", "1", "(1", "2", "(2", "(-inf", "(inf"],
            "database" => &["0", "0", "0", "0", "0", "0", "1", "16", "x"],
            literal => return literal,
        })
    }

    /// A time that is invalid, past, or far ahead. Those ahead are a day or more apart, so no reply depends on a clock.
    fn time(&mut self, epoch_s: u64, units_per_s: u64) -> String {
        if self.random.random_ratio(1, 8) {
            return self.pick(&["0", "-1", "x", "-9223372036854775807"]).to_owned();
        }
        self.deadlines += 1;
        let days = 1 + self.deadlines * 3_571 % 10_007;
        ((epoch_s + days * 86_400) * units_per_s).to_string()
    }
}

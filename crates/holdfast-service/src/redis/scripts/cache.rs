//! The scripts that this node knows, by their hash.

use std::collections::HashMap;

use bytes::Bytes;
use holdfast_lua::{Script, sha1_hex};
use parking_lot::{Mutex, MutexGuard};

use super::spring::{SpringKeys, is_acquire_of_spring};

/// The cache capacity. The least recently used script is evicted.
const SCRIPTS_MAX: usize = 1_000;

#[derive(Debug, Default)]
pub(crate) struct ScriptCache {
    table: Mutex<Table>,
    /// The keys that Spring's lock script has been called with. `SCRIPT FLUSH` does not clear them.
    pub(crate) spring_keys: SpringKeys,
}

#[derive(Debug, Default)]
struct Table {
    /// The scripts by hash, each with the value of `clock` at its last use.
    scripts: HashMap<Box<[u8]>, (Known, u64)>,
    clock: u64,
}

#[derive(Clone, Debug)]
pub(crate) enum Known {
    /// Script source that this node has not compiled, for example because a peer sent it.
    Text(Bytes),
    Compiled(CachedScript),
}

#[derive(Clone, Debug)]
pub(crate) struct CachedScript {
    pub(crate) script: Script,
    /// Whether the script looks as if it acquires a lock. Only counters and warnings depend on this guess.
    pub(crate) may_take: bool,
    pub(super) is_acquire_of_spring: bool,
}

impl Known {
    pub(crate) fn text(&self) -> &Bytes {
        match self {
            Self::Text(text) => text,
            Self::Compiled(cached) => cached.script.text(),
        }
    }
}

impl ScriptCache {
    pub(crate) fn get(&self, sha: &[u8]) -> Option<Known> {
        let table = &mut *self.table();
        let (known, used) = table.scripts.get_mut(sha)?;
        table.clock += 1;
        *used = table.clock;
        Some(known.clone())
    }

    pub(crate) fn add_text(&self, text: Bytes) {
        let sha = sha1_hex(&text);
        if self.get(sha.as_bytes()).is_none() {
            self.insert(&sha, Known::Text(text));
        }
    }

    pub(crate) fn add(&self, script: Script) -> CachedScript {
        let cached = CachedScript {
            may_take: has_words_of_an_acquire(script.text()),
            is_acquire_of_spring: is_acquire_of_spring(script.text()),
            script,
        };
        self.insert(cached.script.sha(), Known::Compiled(cached.clone()));
        cached
    }

    pub(crate) fn clear(&self) {
        self.table().scripts.clear();
    }

    fn insert(&self, sha: &str, known: Known) {
        let table = &mut *self.table();
        table.clock += 1;
        table.scripts.insert(sha.as_bytes().into(), (known, table.clock));
        if table.scripts.len() > SCRIPTS_MAX {
            let oldest = table.scripts.values().map(|(_, used)| *used).min();
            table.scripts.retain(|_, (_, used)| Some(*used) != oldest);
        }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock()
    }
}

/// Guesses whether a script acquires a lock. An acquire creates a key, whereas renewals and releases do not.
fn has_words_of_an_acquire(text: &[u8]) -> bool {
    let text = String::from_utf8_lossy(text).to_ascii_lowercase();
    let has = |commands: &[&str]| text.split(['\'', '"']).any(|word| commands.contains(&word));
    let creates = has(&["set", "setex", "psetex", "mset", "hset", "hincrby", "sadd", "zadd"]);
    has(&["nx", "setnx", "msetnx"]) || (creates && !has(&["del", "unlink"]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_that_creates_a_key_counts_as_an_acquire_but_a_renewal_or_release_does_not() {
        for (text, is_redis_lock) in [
            ("return redis.call('SET', KEYS[1], ARGV[1], 'NX')", true),
            (r#"if not redis.call("get", KEYS[1]) then redis.call("set", KEYS[1], ARGV[1]) end"#, true),
            (
                "if redis.call('exists', KEYS[1]) == 0 then redis.call('hincrby', KEYS[1], ARGV[1], 1) end",
                true,
            ),
            (
                "if redis.call('hexists', KEYS[1], ARGV[1]) == 1 then redis.call('pexpire', KEYS[1], 9) end",
                false,
            ),
            (
                "if redis.call('hincrby', KEYS[1], ARGV[1], -1) == 0 then redis.call('del', KEYS[1]) end",
                false,
            ),
        ] {
            assert_eq!(has_words_of_an_acquire(text.as_bytes()), is_redis_lock, "{text}");
        }
    }

    #[test]
    fn the_least_recently_used_script_is_evicted() {
        let (cache, text) = (ScriptCache::default(), |number| Bytes::from(format!("return {number}")));
        let has = |number| cache.get(sha1_hex(&text(number)).as_bytes()).is_some();
        (0..SCRIPTS_MAX).for_each(|number| cache.add_text(text(number)));
        assert!(has(0));
        cache.add_text(text(SCRIPTS_MAX));
        assert_eq!([0, 1, 2, SCRIPTS_MAX].map(has), [true, false, true, true]);
    }
}

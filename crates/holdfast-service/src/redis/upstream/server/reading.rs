//! Finds and reads the keys of the upstream.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::keys::{DATABASES, ELEMENTS_MAX, Key, VALUE_LEN_MAX};
use holdfast_redis::{Reply, ReplyError};

use super::connect::text_of;
use super::content::Content;
use super::link::{Command, Fault, Link, command};
use super::patterns::{OWN_PREFIX, Patterns};

/// Limits on the keys and approximate bytes per command, because each command blocks the upstream.
const KEYS_PER_COMMAND: usize = 1_000;
const BYTES_PER_COMMAND: usize = 1 << 20;
/// What `PTTL` answers for a key that does not exist.
const ABSENT: i64 = -2;

/// A key of the upstream. It may be beyond the cluster's limits.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RemoteKey {
    pub(crate) db: u32,
    pub(crate) name: Bytes,
}

impl RemoteKey {
    pub(crate) fn of(key: &Key) -> Self {
        Self { db: key.db().into(), name: Bytes::copy_from_slice(key.name()) }
    }

    /// Converts to a cluster key. Returns `None` if the database or name is outside the cluster's limits.
    pub(crate) fn in_cluster(&self) -> Option<Key> {
        Key::new(self.db.try_into().ok()?, &self.name).ok()
    }
}

/// A summary of a key, used to detect changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Digest {
    pub(crate) hash: i64,
    pub(crate) ttl: Option<Duration>,
    pub(crate) is_list: bool,
}

impl Link {
    /// The databases that may have keys.
    pub(crate) async fn databases(&mut self) -> Result<Vec<u32>, Fault> {
        if let Some(info) = self.try_call(command(&["INFO", "keyspace"])).await? {
            let number = |line: &str| line.strip_prefix("db")?.split_once(':')?.0.parse().ok();
            return Ok(text_of(&info).lines().filter_map(number).collect());
        }
        let mut databases = Vec::new();
        for db in 0..DATABASES.into() {
            match self.select(db).await {
                Ok(()) => databases.push(db),
                Err(Fault::Refused { .. }) => break,
                Err(fault) => return Err(fault),
            }
        }
        Ok(databases)
    }

    /// All matching keys, if there are at most `count_max`.
    pub(crate) async fn scan(
        &mut self,
        patterns: &Patterns,
        count_max: usize,
    ) -> Result<BTreeSet<RemoteKey>, Fault> {
        let mut keys = BTreeSet::new();
        for db in self.databases().await?.into_iter().filter(|db| patterns.has_database(*db)) {
            self.select(db).await?;
            for pattern in &patterns.globs {
                self.scan_database(pattern, &mut keys, count_max).await?;
            }
        }
        keys.retain(|key| patterns.matches(&key.name));
        Ok(keys)
    }

    async fn scan_database(
        &mut self,
        pattern: &str,
        keys: &mut BTreeSet<RemoteKey>,
        count_max: usize,
    ) -> Result<(), Fault> {
        let mut cursor = "0".to_owned();
        loop {
            let page = self.call(command(&["SCAN", &cursor, "MATCH", pattern, "COUNT", "5000"])).await?;
            let [next, names] = page.items() else { return Err(ReplyError::Malformed.into()) };
            keys.extend(strings(names).into_iter().map(|name| RemoteKey { db: self.db, name }));
            if keys.len() > count_max {
                return Err(Fault::Unusable(format!(
                    "more than {count_max} keys match, and they do not fit. Use narrower patterns, or raise --redis-max-memory"
                )));
            }
            cursor = text_of(next);
            if cursor == "0" {
                return Ok(());
            }
        }
    }

    /// Reads a batch from the front of `keys`, and advances the slice. Keys that no longer exist are omitted.
    pub(crate) async fn read_next(
        &mut self,
        keys: &mut &[RemoteKey],
    ) -> Result<Vec<(RemoteKey, Content)>, Fault> {
        let Some(first) = keys.first() else { return Ok(Vec::new()) };
        let asked = keys.iter().take(KEYS_PER_COMMAND).take_while(|key| key.db == first.db);
        let mut read =
            script_with_key_reader(include_str!("read.lua"), asked.map(|key| key.name.clone()).collect());
        read.push(BYTES_PER_COMMAND.to_string().into());
        self.select(first.db).await?;
        let reply = self.call(read).await?;
        let replied = keys.split_off(..reply.items().len()).filter(|replied| !replied.is_empty());
        let mut found = Vec::new();
        for (key, fields) in replied.ok_or(ReplyError::Malformed)?.iter().zip(reply.items()) {
            let [
                Reply::Bulk(kind),
                Reply::Integer(ttl_ms),
                Reply::Integer(now_ms),
                items,
                Reply::Bulk(stamp),
            ] = fields.items()
            else {
                return Err(ReplyError::Malformed.into());
            };
            if *ttl_ms != ABSENT {
                let content = Content {
                    kind: kind.clone(),
                    ttl_ms: u64::try_from(*ttl_ms).ok(),
                    read_unix_ms: now_ms.unsigned_abs(),
                    items: strings(items),
                    stamp: stamp.clone(),
                };
                found.push((key.clone(), content));
            }
        }
        Ok(found)
    }

    /// Tests the take-over script with a full batch of keys, which a sharded Redis rejects.
    pub(crate) async fn try_reading(&mut self) -> Result<(), Fault> {
        let key = |number| RemoteKey { db: 0, name: format!("{OWN_PREFIX}probe:{number}").into() };
        let keys = Vec::from_iter((0..KEYS_PER_COMMAND).map(key));
        self.read_next(&mut &keys[..]).await.map(drop)
    }

    /// Whether each of these sorted keys exists. The inner error is the upstream's refusal of one key.
    pub(crate) async fn exist(&mut self, keys: &[RemoteKey]) -> Result<Vec<Result<bool, String>>, Fault> {
        let mut replies = Vec::with_capacity(keys.len());
        for batch in batches(keys) {
            match self.select(batch[0].db).await {
                Ok(()) => {}
                Err(Fault::Refused { line, .. }) => {
                    let response =
                        if line.starts_with("ERR DB index is out of range") { Ok(false) } else { Err(line) };
                    replies.extend(vec![response; batch.len()]);
                    continue;
                }
                Err(fault) => return Err(fault),
            }
            self.send(batch.iter().map(|key| vec!["EXISTS".into(), key.name.clone()]).collect()).await?;
            for _ in batch {
                replies.push(match self.receive(BYTES_PER_COMMAND).await? {
                    Reply::Integer(count) => Ok(count > 0),
                    Reply::Error(error) => Err(String::from_utf8_lossy(&error.line).into()),
                    _ => return Err(ReplyError::Malformed.into()),
                });
            }
        }
        Ok(replies)
    }

    /// The upstream's time.
    pub(crate) async fn unix_ms(&mut self) -> Result<u64, Fault> {
        let time = self.call(command(&["TIME"])).await?;
        match time.items().iter().map(|part| text_of(part).parse::<u64>()).collect::<Vec<_>>()[..] {
            [Ok(seconds), Ok(micros)] => Ok(seconds.saturating_mul(1_000).saturating_add(micros / 1_000)),
            _ => Err(ReplyError::Malformed.into()),
        }
    }

    /// The digest of each key of one of the [`batches`]; none for a key that does not exist.
    pub(super) async fn digests(&mut self, batch: &[RemoteKey]) -> Result<Vec<Option<Digest>>, Fault> {
        self.select(batch[0].db).await?;
        let names = batch.iter().map(|key| key.name.clone()).collect();
        Ok(parse_digests(&self.call(digests_command(names)).await?))
    }
}

/// Splits sorted keys into batches that each belong to one database and fit into one command.
pub(super) fn batches(keys: &[RemoteKey]) -> Vec<&[RemoteKey]> {
    keys.chunk_by(|a, b| a.db == b.db).flat_map(|of_db| of_db.chunks(KEYS_PER_COMMAND)).collect()
}

pub(crate) fn digests_command(names: Vec<Bytes>) -> Command {
    script(include_str!("digest.lua"), names)
}

pub(crate) fn parse_digests(reply: &Reply) -> Vec<Option<Digest>> {
    let digest = |fields: &Reply| match fields.items() {
        [Reply::Integer(hash), Reply::Integer(ttl_ms), Reply::Bulk(kind)] if *ttl_ms != ABSENT => {
            let ttl = u64::try_from(*ttl_ms).ok().map(Duration::from_millis);
            Some(Digest { hash: *hash, ttl, is_list: kind == "list" })
        }
        _ => None,
    };
    reply.items().iter().map(digest).collect()
}

/// Builds an `EVAL` of `text`, preceded by `read_key.lua`. The script's own arguments start at `ARGV[3]`.
pub(super) fn script_with_key_reader(text: &str, keys: Vec<Bytes>) -> Command {
    let mut command = script(&[include_str!("read_key.lua"), text].concat(), keys);
    command.extend([VALUE_LEN_MAX, ELEMENTS_MAX].map(|limit| limit.to_string().into()));
    command
}

pub(super) fn script(text: &str, keys: Vec<Bytes>) -> Command {
    [command(&["EVAL", text, &keys.len().to_string()]), keys].concat()
}

pub(super) fn strings(reply: &Reply) -> Vec<Bytes> {
    reply.items().iter().filter_map(Reply::as_bytes).cloned().collect()
}

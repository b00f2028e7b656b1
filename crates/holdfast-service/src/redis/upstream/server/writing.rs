//! Writes the cluster's keys to the upstream.
//!
//! Each write checks a token there. So a node that was frozen in an earlier hand-back overwrites nothing of a later one.

use std::collections::BTreeSet;

use bytes::Bytes;
use holdfast_core::keys::{Blob, Value};
use holdfast_redis::format_double;

use super::connect::random_token;
use super::link::{Command, Fault, Link, command};
use super::patterns::OWN_PREFIX;
use super::reading::{RemoteKey, batches, script, strings};

/// The token goes by itself if its node dies.
const TOKEN_TTL_S: &str = "3600";
/// Redis refuses a deadline that overflows.
const TTL_MS_MAX: u64 = 1 << 62;
/// One script has about so many bytes. Each part of a command counts as if it were a little longer.
const SCRIPT_BYTES: usize = 512 << 10;
const PART_BYTES: usize = 32;
/// One command adds so many elements, or half as many pairs.
const ITEMS_PER_COMMAND: usize = 256;

pub(crate) struct Writer {
    pub(crate) link: Link,
    token: String,
    /// The commands that are not sent yet, and their database.
    pending: Vec<Bytes>,
    pending_bytes: usize,
    db: u32,
}

impl Writer {
    /// Stops the writes of all earlier hand-backs.
    pub(crate) async fn begin(mut link: Link) -> Result<Self, Fault> {
        let token = random_token()?;
        link.select(0).await?;
        link.call(command(&["SET", &token_key(), &token, "EX", TOKEN_TTL_S])).await?;
        Ok(Self { link, token, pending: Vec::new(), pending_bytes: 0, db: 0 })
    }

    /// The keys that an unfinished hand-back has [claimed](Self::claim).
    pub(crate) async fn claimed(&mut self) -> Result<BTreeSet<RemoteKey>, Fault> {
        let mut keys = BTreeSet::new();
        for db in self.link.databases().await? {
            self.link.select(db).await?;
            let names = self.link.call(command(&["SMEMBERS", &claims_key()])).await?;
            keys.extend(strings(&names).into_iter().map(|name| RemoteKey { db, name }));
        }
        Ok(keys)
    }

    /// The names of those of these sorted keys that exist.
    pub(crate) async fn existing(&mut self, keys: &[RemoteKey]) -> Result<Vec<Bytes>, Fault> {
        let mut names = Vec::new();
        for batch in batches(keys) {
            let digests = self.link.digests(batch).await?;
            names.extend(
                batch.iter().zip(digests).filter_map(|(key, digest)| digest.map(|_| key.name.clone())),
            );
        }
        Ok(names)
    }

    /// Records that a key is a copy of the cluster's, although it matches no pattern.
    pub(crate) async fn claim(&mut self, key: &RemoteKey) -> Result<(), Fault> {
        self.add(key.db, vec!["SADD".into(), claims_key().into(), key.name.clone()]).await
    }

    pub(crate) async fn delete(&mut self, key: &RemoteKey) -> Result<(), Fault> {
        self.add(key.db, vec!["DEL".into(), key.name.clone()]).await
    }

    pub(crate) async fn replace(
        &mut self,
        key: &RemoteKey,
        value: &Value,
        ttl_ms: Option<u64>,
    ) -> Result<(), Fault> {
        let (name, items) = creating_command(value);
        if !matches!(value, Value::String(_)) {
            self.delete(key).await?;
        }
        for items in items.chunks(ITEMS_PER_COMMAND) {
            self.add(key.db, [&[name.into(), key.name.clone()], items].concat()).await?;
        }
        if let Some(ttl_ms) = ttl_ms {
            // The same script sets the value and the TTL, so that no failure leaves a lock without one.
            self.push(vec!["PEXPIRE".into(), key.name.clone(), ttl_ms.min(TTL_MS_MAX).to_string().into()]);
        }
        Ok(())
    }

    /// Returns when the upstream has made all writes so far.
    pub(crate) async fn flush(&mut self) -> Result<(), Fault> {
        let mut write = script(include_str!("write.lua"), vec![token_key().into()]);
        write.extend(command(&[&self.token, &self.db.to_string()]));
        write.append(&mut self.pending);
        self.pending_bytes = 0;
        self.link.select(0).await?;
        self.link.call(write).await.map(drop)
    }

    /// Removes the claims and the token, once the upstream answers.
    pub(crate) async fn finish(mut self) -> Result<(), Fault> {
        for db in self.link.databases().await? {
            self.add(db, command(&["DEL", &claims_key()])).await?;
        }
        self.add(0, command(&["DEL", &token_key()])).await?;
        self.flush().await
    }

    async fn add(&mut self, db: u32, command: Command) -> Result<(), Fault> {
        if db != self.db || self.pending_bytes >= SCRIPT_BYTES {
            self.flush().await?;
            self.db = db;
        }
        self.push(command);
        Ok(())
    }

    fn push(&mut self, command: Command) {
        self.pending_bytes += command.iter().map(|part| PART_BYTES + part.len()).sum::<usize>();
        self.pending.push(command.len().to_string().into());
        self.pending.extend(command);
    }
}

/// The command's name, and its arguments after the key.
fn creating_command(value: &Value) -> (&'static str, Vec<Bytes>) {
    let bytes = |blob: &Blob| Bytes::copy_from_slice(blob);
    match value {
        Value::String(string) => ("SET", vec![bytes(string)]),
        Value::Hash(hash) => {
            ("HSET", hash.iter().flat_map(|(field, value)| [bytes(field), bytes(value)]).collect())
        }
        Value::Set(set) => ("SADD", set.iter().map(bytes).collect()),
        Value::SortedSet(set) => {
            let pairs =
                set.iter().flat_map(|(score, member)| [format_double(score.get()).into(), bytes(member)]);
            ("ZADD", pairs.collect())
        }
        Value::List(list) => ("RPUSH", list.iter().map(bytes).collect()),
    }
}

fn token_key() -> String {
    format!("{OWN_PREFIX}token")
}

fn claims_key() -> String {
    format!("{OWN_PREFIX}claims")
}

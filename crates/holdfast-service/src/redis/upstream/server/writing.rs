//! Writes the cluster's keys to the upstream.
//!
//! Each write checks a token at the upstream, so a node that stalled in one hand-back cannot overwrite a later one.
//! Each write also leaves a receipt, so the next hand-back can distinguish an aborted hand-back's writes from clients'.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_core::upstream::Fingerprint;
use holdfast_redis::ReplyError;

use super::connect::{random_token, text_of};
use super::content::Content;
use super::link::{Fault, Link, command};
use super::reading::{RemoteKey, script, script_with_key_reader, strings};

const TOKEN_KEY: &str = "holdfast:move:token";
/// The hash that stores a hand-back's receipts. Each database has its own.
const RECEIPTS_KEY: &str = "holdfast:move:receipts";
/// Left behind by an aborted hand-back in version 0.4.0.
const CLAIMS_KEY: &str = "holdfast:move:claims";
/// The token expires if its node dies.
const TOKEN_TTL_S: &str = "3600";
/// The approximate size of one script call, including a fixed overhead per argument.
const SCRIPT_BYTES: usize = 512 << 10;
const ARGUMENT_BYTES: usize = 32;

/// Identifies a migration by cluster id and take-over revision. Receipts from other migrations are ignored.
pub(crate) type MigrationId = (u128, u64);
/// The fingerprints of the keys that aborted hand-backs wrote, or `None` for keys that they deleted.
pub(crate) type Receipts = BTreeMap<RemoteKey, Option<Fingerprint>>;

/// A write or a deletion, on the condition that the upstream's key is as it was read.
pub(crate) struct Replacement {
    key: RemoteKey,
    stamp: Bytes,
    content: Option<Content>,
}

pub(crate) struct Writer {
    token: String,
    id: MigrationId,
}

impl Writer {
    /// Stores a new token at the upstream, which makes further writes from earlier hand-backs fail.
    pub(crate) async fn begin(link: &mut Link, id: MigrationId) -> Result<Self, Fault> {
        let token = random_token()?;
        link.select(0).await?;
        link.call(command(&["SET", TOKEN_KEY, &token, "EX", TOKEN_TTL_S])).await?;
        Ok(Self { token, id })
    }

    /// Returns the keys that were skipped, because they have changed since they were read.
    pub(crate) async fn write(
        &self,
        link: &mut Link,
        replacements: &[Replacement],
    ) -> Result<Vec<RemoteKey>, Fault> {
        link.select(0).await?;
        let mut skipped = Vec::new();
        let mut rest = replacements.iter().peekable();
        while let Some(db) = rest.peek().map(|next| next.key.db) {
            let mut write = script_with_key_reader(include_str!("write.lua"), vec![TOKEN_KEY.into()]);
            write.extend(command(&[&self.token, &db.to_string(), RECEIPTS_KEY]));
            let mut bytes = 0;
            while let Some(next) = rest.next_if(|next| next.key.db == db && bytes < SCRIPT_BYTES) {
                let arguments = next.arguments(self.id);
                bytes += arguments.iter().map(|argument| ARGUMENT_BYTES + argument.len()).sum::<usize>();
                write.extend(arguments);
            }
            skipped.extend(strings(&link.call(write).await?).into_iter().map(|name| RemoteKey { db, name }));
        }
        Ok(skipped)
    }

    /// Deletes the receipts and the token. Call this after the upstream has become the active store.
    pub(crate) async fn finish(self, link: &mut Link) -> Result<(), Fault> {
        let mut finish = script(include_str!("finish.lua"), vec![TOKEN_KEY.into()]);
        finish.extend(command(&[&self.token, RECEIPTS_KEY, CLAIMS_KEY]));
        finish.extend(link.databases().await?.iter().map(|db| db.to_string().into()));
        link.select(0).await?;
        link.call(finish).await.map(drop)
    }
}

impl Link {
    pub(crate) async fn receipts(&mut self, id: MigrationId) -> Result<Receipts, Fault> {
        let mut receipts = Receipts::new();
        for db in self.databases().await? {
            self.select(db).await?;
            let mut cursor = Some("0".to_owned());
            while let Some(from) = cursor {
                let page = self.call(command(&["HSCAN", RECEIPTS_KEY, &from, "COUNT", "5000"])).await?;
                let [next, pairs] = page.items() else { return Err(ReplyError::Malformed.into()) };
                for [name, receipt] in strings(pairs).as_chunks().0 {
                    if let Ok((writer, written)) = postcard::from_bytes::<(MigrationId, _)>(receipt)
                        && writer == id
                    {
                        receipts.insert(RemoteKey { db, name: name.clone() }, written);
                    }
                }
                cursor = Some(text_of(next)).filter(|next| next != "0");
            }
        }
        Ok(receipts)
    }
}

impl Replacement {
    pub(crate) fn new(key: RemoteKey, read: Option<&Content>, content: Option<Content>) -> Self {
        // A copy, so that the reply with the key's value is freed.
        let stamp = read.map(|read| Bytes::copy_from_slice(&read.stamp)).unwrap_or_default();
        Self { key, stamp, content }
    }

    /// Encodes the replacement as arguments for `write.lua`.
    fn arguments(&self, id: MigrationId) -> Vec<Bytes> {
        let content = self.content.as_ref();
        let receipt = postcard::to_vec(&(id, content.map(Content::fingerprint))).expect("the tuple encodes");
        let deadline =
            content.and_then(Content::expires_unix_ms).map(|at| at.to_string()).unwrap_or_default();
        let (name, items) = content.map(creating_command).unwrap_or_default();
        let mut arguments = vec![self.key.name.clone(), self.stamp.clone(), receipt.into()];
        arguments.extend(command(&[name, &deadline, &items.len().to_string()]));
        arguments.extend(items);
        arguments
    }
}

/// The command's name, and its arguments after the key.
fn creating_command(Content { kind, items, .. }: &Content) -> (&'static str, Vec<Bytes>) {
    match &kind[..] {
        b"hash" => ("HSET", items.clone()),
        b"set" => ("SADD", items.clone()),
        b"zset" => ("ZADD", items.iter().rev().cloned().collect()),
        b"list" => ("RPUSH", items.clone()),
        _ => ("SET", items.clone()),
    }
}

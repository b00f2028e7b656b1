//! Counts successful and failed lock attempts, and detects Redlock clients that treat the nodes as independent servers.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use bytes::Bytes;
use holdfast_api::ErrorCode;
use holdfast_core::keys::{Checkpoint, Draft, Found, Key, Value};
use holdfast_redis::Reply;
use tokio::time::Instant;

use super::command::PreparedCommand;
use crate::redis::connection::caller::RedisCaller;
use crate::redis::state::{RedisService, is_warning_due};
use crate::redis_clients::{Blocker, RefusedAcquire};

/// A value of at least this length is assumed to be a random token.
const TOKEN_LEN_MIN: usize = 16;
/// Redlock sends its token to all its servers within this time.
const REDLOCK_WINDOW_MS: u64 = 1_000;

/// The lock attempts in one run of a batch or a transaction.
#[derive(Default)]
pub(super) struct AcquireCounts {
    pub(super) granted: Vec<Key>,
    refused: Vec<RefusedAcquire>,
    /// A lock that was found freshly held with this attempt's own token, and the holder's connection. This suggests Redlock.
    repeated: Option<(Key, u64)>,
}

impl AcquireCounts {
    pub(super) fn add_refused(&mut self, later: Self) {
        self.refused.extend(later.refused);
        self.repeated = later.repeated.or(self.repeated.take());
    }

    /// Notes a command that has tried to take a lock and found it held.
    pub(super) fn note_refused(
        &mut self,
        draft: &mut Draft,
        db: u8,
        command: &PreparedCommand,
        reply: &Reply,
        before: Checkpoint,
    ) {
        if draft.checkpoint() != before
            || command.check.as_ref().is_some_and(|check| check.refusal().is_some())
        {
            return;
        }
        let Some((name, values)) = refused_acquire(command, reply) else { return };
        let Ok(key) = Key::new(db, name) else { return };
        let token = values.iter().find(|value| value.len() >= TOKEN_LEN_MIN);
        let blocker = match (draft.peek(&key), draft.taker(&key)) {
            (Found::Locked, _) => Blocker::NativeLock,
            (Found::Value(value), Some((_, connection, age_ms))) => {
                let is_repeated = matches!(&value, Value::String(held)
                    if held.len() >= TOKEN_LEN_MIN && values.iter().any(|value| **value == **held));
                if is_repeated && age_ms < REDLOCK_WINDOW_MS && !matches!(reply, Reply::Integer(1..)) {
                    self.repeated = Some((key.clone(), connection));
                }
                Blocker::Take { age: Duration::from_millis(age_ms) }
            }
            // A cache that sets the same value again is not polling for a lock.
            (Found::Value(Value::String(held)), None) if token.is_some_and(|token| **token != *held) => {
                Blocker::PlainKey
            }
            (Found::Absent | Found::Value(_), _) => return,
        };
        let token = token.map(|token| BuildHasherDefault::<DefaultHasher>::new().hash_one(token));
        self.refused.push(RefusedAcquire { key, token, blocker, at: Instant::now() });
    }
}

/// If a command without effects looks like a lock attempt, returns its key and candidate tokens.
fn refused_acquire<'a>(command: &'a PreparedCommand, reply: &Reply) -> Option<(&'a Bytes, &'a [Bytes])> {
    let args = &command.request.args;
    match (&command.script, command.request.command.name) {
        (Some(Ok((cached, eval))), _) if cached.may_take => Some((eval.keys.first()?, &eval.arguments)),
        (None, "set")
            if !reply.is_error() && args[3..].iter().any(|option| option.eq_ignore_ascii_case(b"nx")) =>
        {
            Some((&args[1], &args[2..3]))
        }
        (None, "setnx" | "msetnx") if !reply.is_error() => Some((&args[1], &args[2..3])),
        _ => None,
    }
}

impl RedisService {
    /// Records the lock attempts of a job's final run.
    pub(super) fn count_acquires(&self, acquires: AcquireCounts, caller: &RedisCaller) {
        let count = |key: &Key, code| {
            self.service
                .lock_metrics
                .begin_acquire(key.lock_name().unwrap_or_default())
                .record_response(code);
        };
        let RedisCaller { owner, connection, .. } = caller;
        let clients = &self.service.redis_clients;
        for acquire in &acquires.refused {
            clients.refused(acquire, owner, *connection);
            if acquire.blocker != Blocker::PlainKey {
                count(&acquire.key, Some(ErrorCode::Held));
                self.service.count_refusal(&acquire.key.display_name(), owner);
            }
        }
        for key in &acquires.granted {
            count(key, None);
            clients.granted(key, *connection);
        }
        if let Some((key, connection)) = acquires.repeated
            && !self.service.replica.is_local_connection(connection)
        {
            self.metrics().count_redlock();
            if is_warning_due(&self.redlock_logged) {
                tracing::warn!(
                    lock = key.display_name().as_str(),
                    client = caller.client.address.map(|address| address.to_string()),
                    "a Redlock client seems to use the nodes of this cluster as independent masters, and will never \
                     get a majority: change its list of Redis servers to one address"
                );
            }
        }
    }
}

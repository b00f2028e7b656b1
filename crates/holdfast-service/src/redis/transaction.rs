//! `WATCH` and `EXEC`.

use std::future::ready;

use bytes::Bytes;
use holdfast_core::keys::{Draft, Key, Refusal};
use holdfast_redis::{Access, ErrorKind, Reply};

use super::caller::{ClientLiveness, RedisCaller, Request};
use super::errors::{error_of, reply_of};
use super::key_listeners::{WATCHES_MAX, Watches};
use super::state::RedisService;
use super::step::{Answered, CommandStart, Step};
use super::takes::TakeCounts;
use crate::checks::CommandCheck;
use crate::operation::Operation;

/// The most bytes of all replies of a transaction.
const REPLY_BYTES_MAX: usize = 4 << 20;

/// What a transaction has done. Its commands may have selected another database.
struct Done {
    answered: Answered,
    takes: TakeCounts,
    db: u8,
}

impl RedisService {
    /// Notes the state of these keys, for the next transaction.
    pub async fn watch(
        &self,
        caller: &RedisCaller,
        watches: &mut Watches,
        names: &[Bytes],
    ) -> Result<(), Reply> {
        let result = self.try_watch(caller, watches, names).await;
        if matches!(&result, Err(Reply::Error(error)) if error.kind == ErrorKind::Loading) {
            watches.miss(names.iter().filter_map(|name| Key::new(caller.db, name).ok()));
        }
        result
    }

    async fn try_watch(
        &self,
        caller: &RedisCaller,
        watches: &mut Watches,
        names: &[Bytes],
    ) -> Result<(), Reply> {
        let call = self.admit_as(caller, Operation::RunCommands, "watch").await?;
        if let Some(check) = self.command_check(caller, "watch") {
            let checked = names.iter().try_for_each(|name| check.require(Access::Read, name));
            let checked = checked.and_then(|()| check.count_call());
            check.finish(None);
            checked.map_err(|error| reply_of(&error))?;
        }
        let keys = names.iter().map(|name| Key::new(caller.db, name));
        let mut keys =
            keys.collect::<Result<Vec<_>, _>>().map_err(|error| Reply::error(format!("ERR {error}")))?;
        keys.retain(|key| !watches.contains(key));
        if watches.len() + keys.len() > WATCHES_MAX {
            return Err(Reply::error(format!("ERR a connection watches at most {WATCHES_MAX} keys")));
        }
        let listening: Vec<_> = keys.iter().map(|key| self.key_listeners.listen(key)).collect();
        let look = |mut draft: Draft| {
            // Earlier changes must not count against the transaction.
            draft.require_read_index();
            let seen = (draft.revision(), keys.iter().map(|key| draft.stamp(key)).collect::<Vec<_>>());
            ready((draft, seen))
        };
        let seen = self.service.replica.transact(&call, look).await;
        let (revision, stamps) = seen.map_err(|failure| reply_of(&error_of(failure)))?;
        listening
            .into_iter()
            .zip(stamps)
            .for_each(|(listening, stamp)| watches.add(listening, stamp, revision));
        Ok(())
    }

    /// Runs all commands at once. The error is the whole reply: null if a watched key has changed.
    pub async fn run_transaction(
        &self,
        caller: &mut RedisCaller,
        requests: &[Request],
        watches: &Watches,
        liveness: &ClientLiveness,
    ) -> Result<Answered, Reply> {
        let call = self.admit_as(caller, Operation::RunCommands, "exec").await?;
        let check = self.command_check(caller, "exec");
        let mut steps = Vec::new();
        for request in requests {
            steps.push(self.prepare(request, check.clone()).await);
        }
        let (db, check) = (caller.db, check.as_deref());
        let run = async |mut draft: Draft| {
            let done = match watches.are_unchanged(&mut draft) {
                true => self.run_all(&mut draft, db, &steps, check, liveness).await,
                false => Err(Reply::NullArray),
            };
            (draft, done)
        };
        let result = self.service.replica.transact(&call, run).await.map_err(error_of);
        check.inspect(|check| check.finish(result.as_ref().err().map(|error| error.code())));
        let done = result.map_err(|error| reply_of(&error))??;
        self.count_takes(done.takes, caller);
        self.audit_foreign_takes(caller, requests, &done.answered.replies);
        caller.db = done.db;
        Ok(done.answered)
    }

    async fn run_all(
        &self,
        draft: &mut Draft,
        db: u8,
        steps: &[Step<'_>],
        check: Option<&CommandCheck>,
        liveness: &ClientLiveness,
    ) -> Result<Done, Reply> {
        let (mut environment, before) = (self.environment(db), CommandStart::of(draft, check, liveness));
        let (mut answered, mut takes, mut bytes) = (Answered::default(), TakeCounts::default(), 0);
        for (at, step) in steps.iter().enumerate() {
            let checkpoint = draft.checkpoint();
            bytes += self.run_step(step, draft, &mut environment, &mut answered).await;
            takes.note_refused(draft, environment.db, step, &answered.replies[at], checkpoint);
            let obstacle = if draft.has_overflowed() {
                Refusal::TransactionTooLarge.to_string()
            } else if bytes > REPLY_BYTES_MAX {
                format!("its replies have more than {REPLY_BYTES_MAX} bytes")
            } else {
                continue;
            };
            draft.roll_back(before.checkpoint);
            return Err(Reply::failure(
                ErrorKind::ExecAbort,
                format!("Transaction discarded because of: {obstacle}"),
            ));
        }
        before.check(draft, check, liveness)?;
        takes.note_granted(draft, liveness);
        Ok(Done { answered, takes, db: environment.db })
    }
}

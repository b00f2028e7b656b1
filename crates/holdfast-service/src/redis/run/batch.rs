//! Runs pipelined commands on one draft, and commits them in a single log entry.

use std::pin::pin;
use std::sync::Arc;
use std::time::Instant;

use holdfast_redis::Reply;

use super::job::{Job, JobKind, Replies};
use super::upstream_cache::UpstreamCache;
use crate::operation::Operation;
use crate::redis::connection::caller::{RedisCaller, Request};
use crate::redis::connection::liveness::ClientLiveness;
use crate::redis::errors::{error_of, reply_of, within};
use crate::redis::state::RedisService;
use crate::redis::waiters::key_listeners::Watches;

/// The maximum number of commands in a batch.
pub const BATCH_LEN_MAX: usize = 128;

impl RedisService {
    /// Runs a non-empty prefix of `requests`, as if each command ran separately. An `Err` is the reply to every
    /// request.
    pub async fn run_batch(
        &self,
        caller: &RedisCaller,
        requests: &[Request],
        watches: &Watches,
        liveness: &Arc<ClientLiveness>,
    ) -> Result<Replies, Reply> {
        let deadline = caller.deadline();
        let call = self.admit_as(caller, Operation::RunCommands, requests[0].command.name).await?;
        let check_of = |request: &Request| self.command_check(caller, request.command.name);
        let commands = within(deadline, pin!(self.prepare(requests, call.caller_name(), check_of))).await?;
        let kind = JobKind::Batch { is_watching: !watches.is_empty() };
        let job = Arc::new(Job {
            call,
            db: caller.db,
            commands,
            kind,
            liveness: liveness.clone(),
            deadline,
            upstream_cache: UpstreamCache::default(),
        });
        let begun = Instant::now();
        let result = self.commit_asking(&job).await;
        self.metrics().count_batch(begun.elapsed());
        let (replied, failure) = match result {
            Ok(done) => {
                self.count_acquires(done.acquires, caller);
                (done.replied, None)
            }
            Err(failure) => {
                // A refusal concerns only the first command, which has run alone.
                let failed = if failure.is_refusal() { 1 } else { requests.len() };
                let error = error_of(failure);
                (Replies { replies: vec![reply_of(&error); failed], must_close: false }, Some(error.code()))
            }
        };
        for check in job.commands[..replied.replies.len()].iter().filter_map(|command| command.check.as_ref())
        {
            check.finish(failure);
        }
        self.audit_foreign_acquires(caller, requests, &replied.replies);
        Ok(replied)
    }
}

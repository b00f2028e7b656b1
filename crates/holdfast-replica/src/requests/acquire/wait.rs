//! Processes the notices for a queued acquire until it is granted or leaves the queue.

use std::time::Duration;

use futures_util::StreamExt;
use holdfast_core::{Cause, Grant, LockTable, Rejection};
use openraft_rt::{Instant as _, Select2};

use super::delivery::AcquireCall;
use crate::apply::waiters::{Notice, Notices};
use crate::network::messages::ClaimReply;
use crate::propose::error::{CallFailure, RequestError};
use crate::raft::listener::Position;
use crate::requests::calls::WaitOutcome;
use crate::runtime::env::Runtime;
use crate::runtime::request_timing::{self, StepKind};

/// What a notice means for the call.
enum Step {
    Waiting,
    /// A grant that has to be claimed first.
    Claim(Grant, Position),
    /// The attempt has left the queue, or has lost a grant that its client has not seen.
    Left(Cause),
    /// A snapshot has hidden events, so the call must catch up and look at the table.
    Recheck,
    /// The client must retry on another node.
    Move,
}

/// Waits for the outcome. If `may_be_stale` is set, a `Left` or `Ended` notice may refer to an earlier proposal or
/// call.
pub(super) async fn wait_in_queue<R: Runtime>(
    call: &AcquireCall<R>,
    mut notices: Notices,
    mut may_be_stale: bool,
) -> Result<WaitOutcome, CallFailure> {
    let mut notice = next_notice::<R>(&mut notices).await;
    loop {
        let step = match *notice.ok_or(RequestError::Closing)? {
            Notice::Left(_) | Notice::Ended(_) if may_be_stale && call.is_in_table() => Step::Waiting,
            notice => on_notice(notice),
        };
        notice = match step {
            Step::Left(cause) => return Ok(call.read(|table| outcome_of(cause, call, table))),
            Step::Waiting => next_notice::<R>(&mut notices).await,
            Step::Move => {
                let why = "this node's disk is hung, so retry on another node";
                return Err(RequestError::UnknownOutcome(why.into()).into());
            }
            Step::Recheck => {
                call.catch_up().await?;
                if !call.is_in_table() {
                    return Err(RequestError::UnknownOutcome(
                        "this node fell behind and missed the result of the wait".into(),
                    )
                    .into());
                }
                may_be_stale = true;
                next_notice::<R>(&mut notices).await
            }
            Step::Claim(grant, at) => {
                let since = R::Instant::now();
                // Boxed, to keep the future of a waiting call small.
                let claim = Box::pin(async {
                    let _step = request_timing::step::<R>(StepKind::Claim);
                    call.claim(&grant, at).await
                });
                match R::select2(claim, notices.next()).await {
                    Select2::First(ClaimReply::Confirmed) => {
                        return Ok(WaitOutcome::Granted(aged(grant, R::Instant::now() - since)));
                    }
                    // The grant is revoked or has ended. An event will follow.
                    Select2::First(ClaimReply::Refused | ClaimReply::NotLeader) => {
                        next_notice::<R>(&mut notices).await
                    }
                    Select2::Second(next) => next,
                }
            }
        };
    }
}

fn on_notice(notice: Notice) -> Step {
    match notice {
        Notice::Acquired { grant, at, from_queue: true } => Step::Claim(grant, at),
        // The command's outcome reports this grant.
        Notice::Acquired { from_queue: false, .. } => Step::Waiting,
        // The grant was revoked, and the attempt is back in the queue.
        Notice::Ended(Cause::Unclaimed) => Step::Waiting,
        Notice::Left(cause) | Notice::Ended(cause) => Step::Left(cause),
        Notice::Gap => Step::Recheck,
        Notice::DiskHangs => Step::Move,
    }
}

fn outcome_of<R: Runtime>(cause: Cause, call: &AcquireCall<R>, table: &LockTable) -> WaitOutcome {
    let rejection = match cause {
        Cause::WaitTimeout => None,
        // The table may have forgotten the run by now. The attempt has left the queue anyway.
        Cause::AlreadyDone => table.dismissal(&call.lock, &call.key, call.period_start),
        Cause::LimitChanged => Some(Rejection::LimitConflict { limit: table.limit_of(&call.lock) }),
        Cause::QuotaFull => Some(table.quota_rejection(&call.key)),
        Cause::WrongCluster => Some(Rejection::WrongCluster { lock: call.lock.clone() }),
        Cause::SessionExpired | Cause::SessionEnded => Some(Rejection::SessionExpired),
        Cause::Expired => Some(Rejection::LeaseExpired),
        Cause::Forced => Some(Rejection::LeaseForced),
        Cause::HandedOver => Some(Rejection::HandedOver),
        Cause::Released | Cause::Abandoned | Cause::Unclaimed | Cause::Deleted => {
            Some(Rejection::LeaseReleased)
        }
    };
    rejection.map_or(WaitOutcome::WaitTimeout, WaitOutcome::Ended)
}

async fn next_notice<R: Runtime>(notices: &mut Notices) -> Option<Box<Notice>> {
    let _step = request_timing::step::<R>(StepKind::QueueWait);
    notices.next().await
}

fn aged(mut grant: Grant, age: Duration) -> Grant {
    let age_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
    grant.expires_in_ms = grant.expires_in_ms.saturating_sub(age_ms);
    grant.max_left_ms = grant.max_left_ms.map(|left| left.saturating_sub(age_ms));
    grant
}

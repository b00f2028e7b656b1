//! What operators do with locks: find out what blocks one, change its limit, end holds and waits by force.

use axum::Json;
use axum::extract::State;
use holdfast_api::latest::{
    ErrorCode, ForceLeaveRequest, ForceLeft, ForceReleaseRequest, ForceReleased, LimitSet, Lock,
    SetLimitRequest, Why,
};
use holdfast_core::{LockTable, LockView, Rejection, Share};
use holdfast_replica::requests::CallFailure;

use super::answers;
use super::params::Read;
use crate::http::{ApiError, ApiResult, AppState, Call, Name, Query, Valid};

/// Changes the number of permits of a lock that is in use.
#[utoipa::path(post, path = "/v1/locks/{name}/limit", request_body = SetLimitRequest,
    responses((status = OK, description = "The new limit.", body = LimitSet)))]
pub(super) async fn set_limit(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    Valid(limit): Valid<SetLimitRequest>,
) -> ApiResult<Json<LimitSet>> {
    call.audit_field("limit", limit.get());
    app.replica.set_limit(lock.clone(), limit).await?;
    Ok(Json(LimitSet { name: lock.to_string(), limit: limit.get() }))
}

/// Ends a hold by its fence, without its token.
#[utoipa::path(post, path = "/v1/locks/{name}/force-release", request_body = ForceReleaseRequest,
    responses((status = OK, description = "The hold has ended.", body = ForceReleased)))]
pub(super) async fn force_release(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    Valid((fence, by)): Valid<ForceReleaseRequest>,
) -> ApiResult<Json<ForceReleased>> {
    call.audit_field("fence", fence.0);
    let by = call.intervention(by);
    let forced = app.replica.force_release(lock.clone(), fence, by.clone()).await;
    forced.map_err(|failure| {
        let detail = format!(
            "No hold with fence {} has the lock: it is over, or never had it. See GET /v1/locks/NAME for who has it now.",
            fence.0
        );
        with_operator_detail(failure, detail)
    })?;
    let (who, why) = (by.by.as_str(), by.reason.as_str());
    tracing::warn!(
        lock = lock.as_str(),
        fence = fence.0,
        by = who,
        reason = why,
        "a hold was ended by force"
    );
    Ok(Json(ForceReleased { name: lock.to_string(), fence: fence.0, forced: true }))
}

/// Removes all attempts of an owner from a lock's queue.
#[utoipa::path(post, path = "/v1/locks/{name}/force-leave", request_body = ForceLeaveRequest,
    responses((status = OK, description = "The waits have ended.", body = ForceLeft)))]
pub(super) async fn force_leave(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    Valid((owner, by)): Valid<ForceLeaveRequest>,
) -> ApiResult<Json<ForceLeft>> {
    call.audit_field("owner", owner.as_str());
    let by = call.intervention(by);
    let left = app.replica.force_leave(lock.clone(), owner.clone(), by.clone()).await;
    let left = left.map_err(|failure| {
        let detail =
            format!("Nobody of the owner {owner} waits for the lock. See GET /v1/locks/NAME for who does.");
        with_operator_detail(failure, detail)
    })?;
    let (who, why) = (by.by.as_str(), by.reason.as_str());
    let (name, of) = (lock.as_str(), owner.as_str());
    tracing::warn!(lock = name, owner = of, left, by = who, reason = why, "waits were ended by force");
    Ok(Json(ForceLeft { name: lock.to_string(), owner: owner.to_string(), left }))
}

/// Replaces the usual detail of `not_holder`, which speaks of a token.
fn with_operator_detail(failure: CallFailure, detail: String) -> ApiError {
    match failure {
        CallFailure::Rejected(Rejection::NotHolder | Rejection::NoSuchWaiter) => {
            ApiError::new(ErrorCode::NotHolder, detail)
        }
        other => other.into(),
    }
}

/// Explains what would block an acquire now.
#[utoipa::path(get, path = "/v1/locks/{name}/why", params(Read),
    responses((status = OK, description = "The explanation.", body = Why)))]
pub(super) async fn explain_lock(
    State(app): AppState,
    Name(lock): Name,
    Query(Read { consistency }): Query<Read>,
) -> ApiResult<Json<Why>> {
    let read = |table: &LockTable, now| (table.view(&lock, now), table.done_run(&lock, now));
    let (view, done) = app.replica.read(consistency, read).await?;
    let mut why = sentence(&view);
    if let Some(done) = &done {
        let (owner, fence, ago) = (&done.owner, done.fence, seconds(done.done_ms_ago));
        let next = seconds(done.next_in_ms);
        why.push_str(&format!(
            " It is done for this period: by {owner} (fence {fence}), {ago} s ago; the next run may be in {next} s."
        ));
    }
    let done = done.map(answers::done_run);
    let Lock { name, state, holders, limit, permits_out, queue: ahead, queue_length, seq, stale, delay_ms } =
        answers::lock(&view, consistency);
    Ok(Json(Why {
        name,
        state,
        why,
        holders,
        ahead,
        queue_length,
        delay_ms,
        done,
        limit,
        permits_out,
        seq,
        stale,
    }))
}

/// Describes the holders and the queue in one sentence.
fn sentence(view: &LockView) -> String {
    if let (Some(delay_ms), []) = (view.delay_ms, &view.holders[..]) {
        let (left, waiting) = (seconds(delay_ms), view.queue_length);
        return format!(
            "Nobody is granted the lock for another {left} s, as its last holder was lost and had asked for a delay; \
             {waiting} wait."
        );
    }
    let waiting = match view.queue_length {
        0 => "nobody waits".to_owned(),
        1 => "1 waits and goes before you".to_owned(),
        many => format!("{many} wait and go before you"),
    };
    let holder = |holder: &holdfast_core::HolderView| {
        let (owner, fence, left) = (&holder.owner, holder.fence, seconds(holder.expires_in_ms));
        format!("{owner} (fence {fence}, {left} s left)")
    };
    let mut holders: Vec<_> = view.holders.iter().take(3).map(holder).collect();
    if view.holders.len() > holders.len() {
        holders.push(format!("{} more", view.holders.len() - holders.len()));
    }
    let holders = holders.join(", ");
    match (view.limit, &view.holders[..]) {
        (_, []) if view.queue_length == 0 => "The lock is free.".to_owned(),
        (_, []) => format!("The lock is free, but {waiting}."),
        (Some(limit), _) => {
            format!("{} of {limit} permits are out, held by {holders}; {waiting}.", view.permits_out())
        }
        (None, [first, ..]) if first.share == Share::Shared => {
            format!("The lock is shared by {holders}; {waiting}.")
        }
        (None, _) => format!("The lock is held by {holders}; {waiting}."),
    }
}

/// In seconds, with one digit behind the point.
fn seconds(ms: u64) -> String {
    format!("{}.{}", ms / 1_000, ms % 1_000 / 100)
}

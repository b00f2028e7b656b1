//! Looking an attempt up, checking a fence, and an operator's hand.

use holdfast_api::{
    AttemptRequest, AttemptState, AttemptStatus, CheckRequest, ErrorCode, FenceCheck, ForceLeaveRequest,
    ForceLeft, ForceReleaseRequest, ForceReleased,
};
use holdfast_core::{Fence, LockName, LockTable, Lookup, Rejection};
use holdfast_replica::requests::{CallFailure, Consistency};
use hyper::body::Incoming;

use super::answer::Reply;
use super::failure::Failure;
use super::handlers::{Handled, no_query};
use super::json;
use super::request_body::read;
use super::service::{Call, Service};
use crate::attempt::attempt_key;

pub(super) async fn look_up(service: &Service, call: &Call, lock: LockName, body: Incoming) -> Handled {
    no_query(call)?;
    let request: AttemptRequest = read(&call.head.headers, body).await?;
    let key = attempt_key(&lock, &request.token()?);
    let found =
        service.replica.read(Consistency::Linearizable, |table, now| table.look_up(&lock, &key, now)).await?;
    Ok(Reply::json(json::bytes(&status(&lock, found))))
}

fn status(lock: &LockName, found: Lookup) -> AttemptStatus {
    let mut status = AttemptStatus {
        name: lock.as_str().into(),
        state: AttemptState::Unknown,
        place: None,
        fence: None,
        expires_in_ms: None,
        ending: None,
        ended_ms_ago: None,
    };
    match found {
        Lookup::Queued { place } => (status.state, status.place) = (AttemptState::Queued, Some(place)),
        Lookup::Held { fence, expires_in_ms } => {
            status.state = AttemptState::Held;
            (status.fence, status.expires_in_ms) = (Some(fence.0), Some(expires_in_ms));
        }
        Lookup::Ended { cause, fence, ago_ms } => {
            (status.state, status.ending) = (AttemptState::Ended, Some(cause.as_str().into()));
            (status.fence, status.ended_ms_ago) = (fence.map(|fence| fence.0), Some(ago_ms));
        }
        Lookup::Unknown => {}
    }
    status
}

pub(super) async fn check(service: &Service, call: &Call, lock: LockName, body: Incoming) -> Handled {
    no_query(call)?;
    let request: CheckRequest = read(&call.head.headers, body).await?;
    let fence = request.fence()?;
    let look = |table: &LockTable, _| {
        // Whoever holds all of the lock has its highest fence; else its events have to tell.
        let sole = table.sole_holder(&lock);
        let events = sole.is_none().then(|| table.event_history());
        (table.is_held_by(&lock, fence), sole, table.highest_of_holders(&lock), events)
    };
    let (current, sole, held, events) = service.replica.read(Consistency::Linearizable, look).await?;
    let known = sole.or_else(|| events?.highest_fence(&lock));
    let highest = match known {
        Some(fence) => Some(fence),
        None => highest_of_past(service, &lock).await?.max(held),
    };
    let highest = highest.map_or(0, |Fence(fence)| fence);
    Ok(Reply::json(json::bytes(&FenceCheck { name: lock.as_str().into(), fence: fence.0, current, highest })))
}

async fn highest_of_past(service: &Service, lock: &LockName) -> Result<Option<Fence>, Failure> {
    let past = service.replica.history(lock.clone()).await?;
    // What is older lies on the disk.
    let read = tokio::task::spawn_blocking(move || past.highest_fence());
    read.await.map_err(|_| Failure::bug())
}

pub(super) async fn force_release(service: &Service, call: &Call, lock: LockName, body: Incoming) -> Handled {
    no_query(call)?;
    let request: ForceReleaseRequest = read(&call.head.headers, body).await?;
    let (fence, by) = (request.fence()?, request.intervention()?);
    let forced = service.replica.force_release(lock.clone(), fence, by.clone()).await;
    forced.map_err(|failure| {
        let detail = format!(
            "No hold with fence {} has the lock: it is over, or never had it. See GET /v1/locks/NAME for who has it now.",
            fence.0
        );
        not_there(failure, detail)
    })?;
    let (who, why) = (by.by.as_str(), by.reason.as_str());
    tracing::warn!(
        lock = lock.as_str(),
        fence = fence.0,
        by = who,
        reason = why,
        "a hold was ended by force"
    );
    Ok(Reply::json(json::bytes(&ForceReleased { name: lock.as_str().into(), fence: fence.0, forced: true })))
}

pub(super) async fn force_leave(service: &Service, call: &Call, lock: LockName, body: Incoming) -> Handled {
    no_query(call)?;
    let request: ForceLeaveRequest = read(&call.head.headers, body).await?;
    let (owner, by) = (request.owner()?, request.intervention()?);
    let left = service.replica.force_leave(lock.clone(), owner.clone(), by.clone()).await;
    let left = left.map_err(|failure| {
        let detail =
            format!("Nobody of the owner {owner} waits for the lock. See GET /v1/locks/NAME for who does.");
        not_there(failure, detail)
    })?;
    let (who, why) = (by.by.as_str(), by.reason.as_str());
    let (name, of) = (lock.as_str(), owner.as_str());
    tracing::warn!(lock = name, owner = of, left, by = who, reason = why, "waits were ended by force");
    Ok(Reply::json(json::bytes(&ForceLeft {
        name: lock.as_str().into(),
        owner: owner.as_str().into(),
        left,
    })))
}

/// What an operator is told who names no token, and wanted to end what is not there.
fn not_there(failure: CallFailure, detail: String) -> Failure {
    match failure {
        CallFailure::Rejected(Rejection::NotHolder | Rejection::NoSuchWaiter) => {
            Failure::new(ErrorCode::NotHolder, detail)
        }
        other => other.into(),
    }
}

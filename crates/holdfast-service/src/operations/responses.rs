//! Converts the views of the lock table into the responses of `holdfast_api`.

use holdfast_api::{
    AttemptState, AttemptStatus, DoneRun, Grant, Holder, Lock, LockState, Mode, PlainKey, RedisWaiter,
    Released, SLOTS_GRANTED_MAX, SLOTS_LISTED_MAX, Token, Waiter,
};
use holdfast_core::{
    DoneView, HolderView, LockName, LockView, Lookup, Metadata, RedisWaiters, Share, WAITERS_LISTED_MAX,
    WaitMethod, WaiterView,
};
use holdfast_replica::requests::Consistency;
use serde_json::Value;

pub(super) fn grant(lock: &LockName, token: Token, grant: &holdfast_core::Grant) -> Grant {
    Grant {
        name: lock.as_str().into(),
        owner: grant.owner.as_str().into(),
        token,
        fence: grant.fence.0,
        ttl_ms: grant.ttl.ms(),
        expires_in_ms: grant.expires_in_ms,
        metadata: metadata(&grant.metadata),
        max_left_ms: grant.max_left_ms,
        slots: grant.slots.listed(SLOTS_GRANTED_MAX),
    }
}

pub(super) fn released(lock: &LockName, released: &holdfast_core::command::Released) -> Released {
    Released {
        name: lock.as_str().into(),
        fence: released.fence.map(|fence| fence.0),
        released: true,
        effective_in_ms: Some(released.effective_in_ms).filter(|ms| *ms > 0),
        done: released.is_done,
    }
}

pub(super) fn lock(
    view: &LockView,
    plain_key: Option<holdfast_core::PlainKey>,
    redis_waiters: &RedisWaiters,
    consistency: Consistency,
) -> Lock {
    let redis_waiters = redis_waiters.get(&view.name).map_or(&[][..], Vec::as_slice);
    Lock {
        name: view.name.as_str().into(),
        state: if view.holders.is_empty() { LockState::Free } else { LockState::Held },
        holders: view.holders.iter().map(holder).collect(),
        limit: view.limit,
        permits_out: view.limit.map(|_| view.permits_out()),
        queue: view.queue.iter().map(waiter).collect(),
        queue_length: view.queue_length,
        redis_waiters: redis_waiters.iter().take(WAITERS_LISTED_MAX).map(redis_waiter).collect(),
        redis_waiting: redis_waiters.len() as u64,
        plain_key: plain_key.map(|key| PlainKey { expires_in_ms: key.expires_in_ms }),
        seq: view.seq,
        stale: consistency == Consistency::Stale,
        delay_ms: view.delay_ms,
    }
}

fn holder(holder: &HolderView) -> Holder {
    Holder {
        owner: holder.owner.as_str().into(),
        caller: holder.owner.caller().map(Into::into),
        fence: holder.fence.0,
        ttl_ms: holder.ttl.ms(),
        expires_in_ms: holder.expires_in_ms,
        held_ms: holder.held_ms,
        mode: mode(holder.share),
        permits: permits(holder.share),
        slots: holder.slots.listed(SLOTS_LISTED_MAX),
        session: holder.session.map(|session| session.to_string()),
        metadata: metadata(&holder.metadata),
        max_left_ms: holder.max_left_ms,
        releasing: holder.is_releasing,
    }
}

pub(super) fn waiter(waiter: &WaiterView) -> Waiter {
    Waiter {
        owner: waiter.owner.as_str().into(),
        caller: waiter.owner.caller().map(Into::into),
        waiting_ms: waiter.waiting_ms,
    }
}

fn redis_waiter(waiter: &holdfast_core::RedisWaiter) -> RedisWaiter {
    let method = match waiter.method {
        WaitMethod::Polling => "polling",
        WaitMethod::Blocked => "blocked",
        WaitMethod::Subscribed => "subscribed",
    };
    RedisWaiter { owner: waiter.owner.to_string(), method: method.into(), waiting_ms: waiter.waiting_ms }
}

pub(super) fn done_run(done: DoneView) -> DoneRun {
    DoneRun {
        owner: done.owner.to_string(),
        fence: done.fence.0,
        next_in_ms: done.next_in_ms,
        done_ms_ago: done.done_ms_ago,
    }
}

pub(super) fn attempt_status(lock: &LockName, found: Lookup) -> AttemptStatus {
    let mut status = AttemptStatus {
        name: lock.as_str().into(),
        state: AttemptState::Unknown,
        place: None,
        fence: None,
        expires_in_ms: None,
        slots: Vec::new(),
        ending: None,
        ended_ms_ago: None,
    };
    match found {
        Lookup::Queued { place } => (status.state, status.place) = (AttemptState::Queued, Some(place)),
        Lookup::Held { fence, expires_in_ms, slots } => {
            (status.state, status.slots) = (AttemptState::Held, slots.listed(SLOTS_GRANTED_MAX));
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

pub(super) fn mode(share: Share) -> Mode {
    if share == Share::Shared { Mode::Shared } else { Mode::Exclusive }
}

pub(super) fn permits(share: Share) -> Option<u32> {
    share.limit().map(|_| share.permits())
}

pub(super) fn metadata(metadata: &Metadata) -> Value {
    serde_json::from_str(metadata.as_json()).expect("serde_json wrote the metadata when it came in")
}

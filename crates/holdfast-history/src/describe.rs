//! Formats operations as text.

use std::fmt::Write;

use crate::history::Operation;
use crate::outcome::{Holder, Outcome, Refusal, Success};
use crate::request::Request;
use crate::share::Share;

/// Describes the request.
pub(crate) fn request(operation: &Operation) -> String {
    match &operation.request {
        Request::Acquire { attempt, ttl_ms, wait_ms, .. } => {
            let mut text = format!("acquire {attempt} for {ttl_ms} ms");
            if *wait_ms > 0 {
                text += &format!(", waiting {wait_ms} ms");
            }
            text + &requested_share(&operation.request)
        }
        Request::Renew { attempt, ttl_ms: Some(ttl_ms), .. } => format!("renew {attempt} for {ttl_ms} ms"),
        Request::Renew { attempt, ttl_ms: None, .. } => format!("renew {attempt}"),
        Request::Release { attempt, .. } => format!("release {attempt}"),
        Request::Read { .. } => "read".into(),
        Request::Limit { limit, .. } => format!("set the limit to {limit}"),
        Request::Force { fence, .. } => format!("force-release fence {fence}"),
        Request::Take { attempt, ttl_ms, .. } => format!("take the key for {attempt} for {ttl_ms} ms"),
        Request::Extend { attempt, ttl_ms, .. } => format!("extend the key of {attempt} for {ttl_ms} ms"),
        Request::Delete { attempt, .. } => format!("delete the key of {attempt}"),
    }
}

fn requested_share(acquire: &Request) -> String {
    match (acquire.share(), acquire.limit_named()) {
        (Some(Share::Permits(taken)), Some(limit)) => format!(", {taken} of {limit} permits"),
        (Some(Share::Shared), _) => ", shared".into(),
        _ => String::new(),
    }
}

/// Describes the outcome.
pub(crate) fn outcome(operation: &Operation) -> String {
    match &operation.outcome {
        Outcome::Ok(Success::Granted { fence, ttl_ms, slots, .. }) => {
            format!("granted, fence {fence}, {ttl_ms} ms{}", in_slots(slots))
        }
        Outcome::Ok(Success::Released { fence: Some(fence) }) => format!("released, fence {fence}"),
        Outcome::Ok(Success::Released { fence: None }) => "left the queue".into(),
        Outcome::Ok(Success::Seen { holders, queue }) => seen(holders, queue.len()),
        Outcome::Ok(Success::Limited { limit }) => format!("the limit is {limit}"),
        Outcome::Ok(Success::Forced { fence }) => format!("ended, fence {fence}"),
        Outcome::Ok(Success::Done) => match operation.redis_lock_fence {
            Some(fence) => format!("done; others saw fence {fence}"),
            None => "done".into(),
        },
        Outcome::Refused(Refusal { code, holder: Some(holder), .. }) => {
            format!("refused, {} by {}, fence {}", code.as_str(), holder.owner, holder.fence)
        }
        Outcome::Refused(Refusal { code, limit: Some(limit), .. }) => {
            format!("refused, {}: the limit is {limit}", code.as_str())
        }
        Outcome::Refused(refusal) => format!("refused, {}", refusal.code.as_str()),
        Outcome::Unknown { why } if why.is_empty() => "unknown".into(),
        Outcome::Unknown { why } => format!("unknown ({why})"),
    }
}

fn in_slots(slots: &[u32]) -> String {
    if slots.is_empty() { String::new() } else { format!(", slots {slots:?}") }
}

fn seen(holders: &[Holder], waiting: usize) -> String {
    let mut text = String::new();
    match holders {
        [] => text += "free",
        holders => {
            for holder in holders {
                let share = match holder.share() {
                    Share::All => String::new(),
                    Share::Shared => ", shared".into(),
                    Share::Permits(taken) => {
                        format!(", {}{}", permits(taken.into()), in_slots(&holder.slots))
                    }
                };
                let _ = write!(text, "held by {}, fence {}{share}; ", holder.owner, holder.fence); // Cannot fail.
            }
            text.truncate(text.len() - 2);
        }
    }
    match waiting {
        0 => text,
        waiting => format!("{text}, {waiting} waiting"),
    }
}

/// A number of permits, with its noun.
pub(crate) fn permits(count: u64) -> String {
    if count == 1 { "1 permit".into() } else { format!("{count} permits") }
}

//! Turns HTTP responses into outcomes of the history. The history must never say more than the client knows.

use holdfast_api::{ErrorCode, GrantMany, Released, ReleasedMany};
use holdfast_history::{Code, Holder, Mode, Outcome, Refusal, Success};
use serde::Deserialize;
use serde_json::Value;

use super::call::{Attempt, Call, Kind};
use super::workload::Usage;

/// An HTTP response. The body is null if it is not JSON.
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) body: Value,
}

impl Response {
    /// Whether the outcome is known, so that no retry is needed.
    pub(super) fn is_definite(&self) -> bool {
        self.status < 500
    }

    /// The outcome for one lock of the request. `may_be_forced` reports whether a client has tried to revoke the hold
    /// with a given fence.
    pub(super) fn outcome(&self, call: Call<'_>, lock: &str, may_be_forced: impl Fn(u64) -> bool) -> Outcome {
        let known = match self.status {
            200 => success(call, lock, &self.body, may_be_forced).map(Outcome::Ok),
            _ => refusal(call, lock, &self.body).map(Outcome::Refused),
        };
        known.unwrap_or_else(|| {
            let unclear = || format!("status {} does not show the state of the hold", self.status);
            Outcome::unknown(self.body["code"].as_str().map_or_else(unclear, String::from))
        })
    }
}

fn success(call: Call<'_>, lock: &str, body: &Value, may_be_forced: impl Fn(u64) -> bool) -> Option<Success> {
    let number = |field: &str| body[field].as_u64();
    let in_slots = |fence, ttl_field, slots| {
        Some(Success::Granted {
            fence,
            ttl_ms: number(ttl_field)?,
            expires_in_ms: number("expires_in_ms")?,
            slots,
        })
    };
    let granted = |fence, ttl_field| in_slots(fence, ttl_field, slots(body));
    match call {
        Call::Acquire(attempt) | Call::Renew(attempt, _) => match &attempt.kind {
            Kind::Many => {
                let grants = GrantMany::deserialize(body).ok()?.grants;
                let grant = grants.into_iter().find(|grant| grant.name == lock)?;
                in_slots(grant.fence, "ttl_ms", grant.slots)
            }
            // These leases may be shorter than their TTL.
            Kind::InSession(_) => granted(number("fence")?, "expires_in_ms"),
            Kind::Single(options) if options.max_hold_ms.is_some() => {
                granted(number("fence")?, "expires_in_ms")
            }
            Kind::Single(_) | Kind::Campaign => granted(number("fence")?, "ttl_ms"),
        },
        Call::Proclaim(_) => granted(number("fence")?, "expires_in_ms"),
        Call::Release(Attempt { kind: Kind::Many, .. }) => {
            let locks = ReleasedMany::deserialize(body).ok()?.locks;
            Some(Success::Released { fence: locks.iter().find(|released| released.name == lock)?.fence })
        }
        Call::Release(_) => {
            // During a minimum hold, a release takes effect later.
            let Released { fence, effective_in_ms, .. } = Released::deserialize(body).ok()?;
            effective_in_ms.is_none().then_some(Success::Released { fence })
        }
        Call::HandOver(..) => Some(Success::Released { fence: Some(number("fence")?) }),
        Call::RenewSession(_, holds) | Call::EndSession(_, holds) => {
            let fence = holds.iter().find(|(attempt, _)| *attempt.parts[0].lock == *lock)?.1;
            match call {
                // A session outlives a hold that is revoked.
                _ if may_be_forced(fence) => None,
                Call::RenewSession(..) => granted(fence, "expires_in_ms"),
                _ => (body["ended"] == true).then_some(Success::Released { fence: Some(fence) }),
            }
        }
        Call::Read(lock) => {
            let holders = body["holders"].as_array()?.iter().map(holder).collect::<Option<_>>()?;
            // A hand-over skips the queue, so an election's queue promises no order.
            let queue = body["queue"].as_array()?.iter().filter(|_| lock.usage != Usage::Election);
            let queue =
                queue.map(|waiter| waiter["owner"].as_str().map(Into::into)).collect::<Option<_>>()?;
            Some(Success::Seen { holders, queue })
        }
        Call::SetLimit(..) => Some(Success::Limited { limit: u32::deserialize(&body["limit"]).ok()? }),
        Call::Force(..) => Some(Success::Forced { fence: number("fence")? }),
        Call::OpenSession { .. } => None,
    }
}

fn holder(json: &Value) -> Option<Holder> {
    Some(Holder {
        owner: json["owner"].as_str()?.into(),
        fence: json["fence"].as_u64()?,
        expires_in_ms: json["expires_in_ms"].as_u64()?,
        mode: Mode::deserialize(&json["mode"]).unwrap_or_default(),
        permits: u32::deserialize(&json["permits"]).ok(),
        slots: slots(json),
    })
}

fn slots(json: &Value) -> Vec<u32> {
    Vec::deserialize(&json["slots"]).unwrap_or_default()
}

fn refusal(call: Call<'_>, lock: &str, body: &Value) -> Option<Refusal> {
    /// The history's code for "nothing was done, and nothing else is known".
    const NO_EFFECT: Code = Code::InvalidArgument;
    let error = ErrorCode::deserialize(&body["code"]).ok()?;
    if !error.had_no_effect() && error != ErrorCode::WaitTimeout {
        return None;
    }
    let code = Code::deserialize(&body["code"]).unwrap_or(NO_EFFECT);
    if let Call::Acquire(attempt) | Call::Renew(attempt, _) | Call::Release(attempt) = call {
        if matches!(attempt.kind, Kind::Many) && body["name"] != lock {
            let is_about_all = matches!(code, Code::WaitTimeout | Code::NoLeader);
            return Some(if is_about_all { code } else { NO_EFFECT }.into());
        }
        // A released hold stays until its minimum hold is over.
        if code == Code::LeaseReleased && attempt.options().min_hold_ms.is_some() {
            return Some(NO_EFFECT.into());
        }
    }
    let limit = u32::deserialize(&body["limit"]).ok().filter(|_| code == Code::LimitConflict);
    Some(Refusal { code, holder: holder(&body["holder"]), limit })
}

#[cfg(test)]
mod tests {
    use holdfast_history::HoldOptions;
    use serde_json::json;

    use super::super::call::Session;
    use super::super::workload::Part;
    use super::*;

    const FORCED: u64 = 8;

    fn attempt(kind: Kind, locks: &[&str]) -> Attempt {
        let part =
            |lock: &&str| Part { lock: (*lock).into(), mode: Mode::Exclusive, limit: None, permits: None };
        let parts = locks.iter().map(part).collect();
        Attempt { name: "c1-1".into(), token: String::new(), kind, parts, ttl_ms: 900, wait_ms: 0 }
    }

    /// The outcome for each lock, or `None` where it is unknown.
    fn outcomes(call: Call<'_>, status: u16, body: Value) -> Vec<Option<Outcome>> {
        let response = Response { status, body };
        let all = call
            .requests()
            .into_iter()
            .map(|request| response.outcome(call, request.lock(), |fence| fence == FORCED));
        all.map(|outcome| Some(outcome).filter(|it| !matches!(it, Outcome::Unknown { .. }))).collect()
    }

    #[test]
    fn an_inconclusive_response_is_recorded_as_an_unknown_outcome() {
        let plain = attempt(Kind::Single(HoldOptions::default()), &["a"]);
        for (status, body) in [
            (200, Value::Null),
            (200, json!({"name": "a", "fence": 7, "released": true, "effective_in_ms": 5})),
            (502, Value::Null),
            (409, json!({"code": "of_the_future"})),
            (500, json!({"code": "internal"})),
            (504, json!({"code": "unknown_outcome"})),
        ] {
            assert_eq!(outcomes(Call::Release(&plain), status, body), [None], "{status}");
        }
    }

    #[test]
    fn a_multi_lock_refusal_applies_to_the_lock_that_it_reports() {
        let many = attempt(Kind::Many, &["a", "b"]);
        let expected =
            [Code::InvalidArgument, Code::LeaseForced].map(|code| Some(Outcome::Refused(code.into())));
        assert_eq!(
            outcomes(Call::Renew(&many, None), 409, json!({"code": "lease_forced", "name": "b"})),
            expected
        );
    }

    #[test]
    fn a_session_renews_all_holds_but_the_forced_ones() {
        let session = Session { id: "1".into(), token: String::new(), ttl_ms: 900 };
        let holds = [("a", 7), ("b", FORCED)]
            .map(|(lock, fence)| (attempt(Kind::InSession(session.clone()), &[lock]), fence));
        let renewed =
            Outcome::Ok(Success::Granted { fence: 7, ttl_ms: 900, expires_in_ms: 900, slots: vec![] });
        assert_eq!(
            outcomes(Call::RenewSession(&session, &holds), 200, json!({"expires_in_ms": 900})),
            [Some(renewed), None]
        );
    }
}

//! Requests and responses for elections. An election is the lock of that name, and its value is the hold's metadata.

use holdfast_core::{Metadata, Owner};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::body::InvalidArgument;
use crate::declare::{Parse, request_body};
use crate::fields::{DELAY, MAX_HOLD, MIN_HOLD, ONCE, OWNER, Once, SESSION, TOKEN, TTL, VALUE, WAIT};
use crate::request::{AcquireRequest, Acquisition};
use crate::response::{Grant, Waiter};
use crate::token::Token;
use crate::validate::Validate;

request_body! {
    /// Body of `POST /v1/elections/{name}/campaign`. All fields are optional.
    #[derive(Default)]
    CampaignRequest {
        optional {
            /// Public label. Default `anonymous`.
            owner: Option<String> = OWNER,
            /// The attempt's secret token. Default: the node generates one.
            token: Option<String> = TOKEN,
            /// The length of the lease. Default 30000.
            ttl_ms: Option<u64> = TTL,
            /// How long to wait in the queue. Default 0: try once.
            wait_ms: Option<u64> = WAIT,
            /// The id of a session whose lease the hold uses, instead of `ttl_ms`.
            session: Option<String> = SESSION,
            /// The secret of that session.
            session_token: Option<String> = TOKEN,
            /// How long the lock stays blocked after this hold expires or is ended by force. Default 0.
            delay_ms: Option<u64> = DELAY,
            /// A release takes effect no earlier than this after the grant. At most `max_hold_ms`. Default 0.
            /// The server applies no tolerance, so a value equal to a job's schedule can block its next run. Use at most
            /// 3240000 for an hourly job and 77760000 for a daily job.
            min_hold_ms: Option<u64> = MIN_HOLD,
            /// The maximum hold time. Renewals cannot extend it. Default: no limit.
            max_hold_ms: Option<u64> = MAX_HOLD,
            /// `{"period_ms":P}`, up to 366 days: rejects the attempt if a run was completed within the period.
            /// The server applies no tolerance, so a period equal to a job's schedule skips runs that start slightly early.
            /// Use 3240000 for an hourly job and 77760000 for a daily job.
            once: Option<Once> = ONCE,
            /// The leader's public value: any JSON of at most 1024 bytes. Default null.
            value: Value = VALUE,
        }
    }

    /// Body of `POST /v1/elections/{name}/resign`.
    ResignRequest: Validate {
        required {
            /// The attempt's secret token.
            token: String = TOKEN => token: Token,
        }
    }

    /// Body of `POST /v1/elections/{name}/proclaim`.
    ProclaimRequest: Validate {
        required {
            /// The attempt's secret token.
            token: String = TOKEN => token: Token,
            /// The new value: any JSON of at most 1024 bytes.
            value: Value = VALUE => value: Metadata,
        }
    }

    /// Body of `POST /v1/elections/{name}/hand-over`.
    #[derive(Eq)]
    HandOverRequest: Validate {
        required {
            /// The attempt's secret token.
            token: String = TOKEN => token: Token,
            /// The label of the candidate to hand over to.
            to: String = OWNER => to: Owner,
        }
    }
}

impl Validate for CampaignRequest {
    type Valid = Acquisition;

    fn validate(self) -> Result<Self::Valid, InvalidArgument> {
        let (request, metadata) = self.into_acquire()?;
        Ok(Acquisition { metadata, ..request.validate()? })
    }
}

impl CampaignRequest {
    /// Converts it into an acquire, and the checked value that replaces its metadata.
    pub fn into_acquire(self) -> Result<(AcquireRequest, Metadata), InvalidArgument> {
        let value = Metadata::parse("value", &self.value)?;
        let request = AcquireRequest {
            owner: self.owner,
            token: self.token,
            ttl_ms: self.ttl_ms,
            wait_ms: self.wait_ms,
            session: self.session,
            session_token: self.session_token,
            delay_ms: self.delay_ms,
            min_hold_ms: self.min_hold_ms,
            max_hold_ms: self.max_hold_ms,
            once: self.once,
            ..AcquireRequest::default()
        };
        Ok((request, value))
    }
}

/// The response to a successful campaign, renewal or proclamation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Leadership {
    /// The election.
    pub name: String,
    /// Public label of the leader.
    pub owner: String,
    /// The secret token of the attempt.
    #[cfg_attr(feature = "openapi", schema(value_type = String, min_length = 16, max_length = 128, pattern = "^[A-Za-z0-9_-]+$"))]
    pub token: Token,
    /// The fencing token. Send it with every write of the leader.
    #[cfg_attr(feature = "openapi", schema(minimum = 1, maximum = 9_007_199_254_740_991_u64))]
    pub fence: u64,
    /// The length of the lease.
    pub ttl_ms: u64,
    /// The time left on the lease, by the cluster leader's clock.
    pub expires_in_ms: u64,
    /// The leader's value, or null.
    #[cfg_attr(feature = "openapi", schema(value_type = Value))]
    pub value: Value,
    /// With `max_hold_ms`: the time left until that limit is reached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub max_left_ms: Option<u64>,
}

/// An election is the lock of the same name.
impl From<Leadership> for Grant {
    fn from(leadership: Leadership) -> Self {
        let Leadership { name, owner, token, fence, ttl_ms, expires_in_ms, value: metadata, max_left_ms } =
            leadership;
        Self { name, owner, token, fence, ttl_ms, expires_in_ms, metadata, max_left_ms, slots: Vec::new() }
    }
}

impl From<Grant> for Leadership {
    fn from(grant: Grant) -> Self {
        let Grant { name, owner, token, fence, ttl_ms, expires_in_ms, metadata: value, max_left_ms, .. } =
            grant;
        Self { name, owner, token, fence, ttl_ms, expires_in_ms, value, max_left_ms }
    }
}

/// The public view of an election's leader.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Leader {
    /// Public label.
    pub owner: String,
    /// The caller's name, if authenticated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub caller: Option<String>,
    /// The fencing token. A later leader has a higher one.
    pub fence: u64,
    /// The leader's value, or null.
    #[cfg_attr(feature = "openapi", schema(value_type = Value))]
    pub value: Value,
    /// The time left on the lease.
    pub expires_in_ms: u64,
}

/// The public view of an election.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Election {
    /// Its name.
    pub name: String,
    /// The current leader; null if there is none.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub leader: Option<Leader>,
    /// The first 100 candidates.
    pub candidates: Vec<Waiter>,
    /// The number of waiting candidates.
    pub candidate_count: u64,
    /// The number of the last event that this response reflects.
    pub seq: u64,
    /// True for a stale read, which may be out of date.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
}

/// The response to a hand-over.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HandedOver {
    /// The election.
    pub name: String,
    /// The fence of the leadership that has ended.
    pub fence: u64,
    /// The label of the new leader.
    pub to: String,
    /// Always true.
    pub handed_over: bool,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::body::read_body;

    const TOKEN: &str = "0123456789abcdef";

    #[test]
    fn an_election_value_can_be_any_json_and_defaults_to_null() {
        for (field, text) in [
            ("", "null"),
            (r#""value":null"#, "null"),
            (r#""value":{}"#, "{}"),
            (r#""value": [1, "x"]"#, r#"[1,"x"]"#),
            (r#""value":"http://node/""#, r#""http://node/""#),
        ] {
            let request: CampaignRequest = read_body(format!("{{{field}}}").as_bytes()).unwrap();
            assert_eq!(request.into_acquire().unwrap().1.as_json(), text);
        }
    }

    #[test]
    fn a_value_has_at_most_1024_bytes() {
        let request = |len| ProclaimRequest { token: TOKEN.into(), value: "x".repeat(len).into() };
        assert_eq!(request(1_022).value().unwrap().as_json().len(), 1_024);
        let error = request(1_023).value().unwrap_err().to_string();
        assert!(error.starts_with("`value` is 1025 bytes long; at most 1024"), "{error}");
    }

    #[test]
    fn missing_fields_of_a_proclamation_or_hand_over_are_named() {
        let body = format!(r#"{{"token":"{TOKEN}"}}"#);
        let error = read_body::<ProclaimRequest>(body.as_bytes()).unwrap_err().to_string();
        assert!(error.starts_with("`value` is missing; it must be any JSON"), "{error}");
        let error = read_body::<HandOverRequest>(body.as_bytes()).unwrap_err().to_string();
        assert!(error.starts_with("`to` is missing; it must be a string of 1 to 256 bytes"), "{error}");
        let empty = HandOverRequest { token: TOKEN.into(), to: String::new() };
        assert!(empty.to().unwrap_err().to_string().starts_with("`to` must not be empty"));
    }
}

//! Requests and responses for sessions.

use holdfast_core::{Owner, SessionId, Ttl};
use serde::{Deserialize, Serialize};

use crate::declare::request_body;
use crate::fields::{OWNER, TOKEN, TTL};
use crate::response::Fenced;
use crate::token::Token;

request_body! {
    /// Body of `POST /v1/sessions`. All fields are optional.
    #[derive(Default, Eq)]
    OpenSessionRequest: Validate {
        optional {
            /// Public label. Default `anonymous`.
            owner: Option<String> = OWNER => owner: Owner,
            /// The session's secret. Default: the node generates one.
            token: Option<String> = TOKEN => token: Option<Token>,
            /// How long the session lives without renewal. Default 30000.
            ttl_ms: Option<u64> = TTL => ttl: Ttl,
        }
    }

    /// Body of `POST /v1/sessions/{id}/renew` and of `POST /v1/sessions/{id}/end`.
    #[derive(Eq)]
    SessionTokenRequest: Validate {
        required {
            /// The session's secret.
            token: String = TOKEN => token: Token,
        }
    }
}

/// Parses the id of a session.
pub fn parse_session_id(text: &str) -> Option<SessionId> {
    // Only the canonical form is accepted: no sign, no leading zero.
    text.parse().ok().map(SessionId).filter(|id| id.to_string() == text)
}

/// The response to opening or renewing a session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Session {
    /// The session's public id.
    pub id: String,
    /// Public label.
    pub owner: String,
    /// The secret token of the session.
    #[cfg_attr(feature = "openapi", schema(value_type = String, min_length = 16, max_length = 128, pattern = "^[A-Za-z0-9_-]+$"))]
    pub token: Token,
    /// The length of the lease.
    pub ttl_ms: u64,
    /// The time left on the lease, by the cluster leader's clock.
    pub expires_in_ms: u64,
}

/// A renewed session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SessionRenewed {
    /// The session.
    #[serde(flatten)]
    pub session: Session,
    /// Its holds that an operator has recently ended. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub forced: Vec<Fenced>,
}

/// A session that has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SessionEnded {
    /// The session.
    pub id: String,
    /// Always true.
    pub ended: bool,
    /// How many locks it held.
    pub released: u64,
}

/// The public view of a session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SessionInfo {
    /// The session's public id.
    pub id: String,
    /// Public label.
    pub owner: String,
    /// The caller's name, if authenticated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub caller: Option<String>,
    /// The length of the lease.
    pub ttl_ms: u64,
    /// The time left on the lease.
    pub expires_in_ms: u64,
    /// The locks that it holds, in the order in which they were asked for.
    pub holds: Vec<String>,
    /// The locks that it waits for, likewise.
    pub waits: Vec<String>,
    /// How many locks `holds` and `waits` leave out because the caller may not read them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub hidden: Option<u64>,
    /// The number of the last event that this response reflects.
    pub seq: u64,
    /// True for a stale read, which may be out of date.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
}

/// A session in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SessionSummary {
    /// The session's public id.
    pub id: String,
    /// Public label.
    pub owner: String,
    /// The caller's name, if authenticated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub caller: Option<String>,
    /// The length of the lease.
    pub ttl_ms: u64,
    /// The time left on the lease.
    pub expires_in_ms: u64,
    /// How many locks it holds.
    pub held: u64,
    /// How many locks it waits for.
    pub waiting: u64,
}

/// One page of sessions, in the order in which they were opened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SessionList {
    /// The open sessions.
    pub sessions: Vec<SessionSummary>,
    /// Pass this as `after` to get the next page; null on the last one.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub next: Option<String>,
    /// The number of the last event that this response reflects.
    pub seq: u64,
    /// True for a stale read, which may be out of date.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_canonical_form_of_a_session_id_is_parsed() {
        assert_eq!(parse_session_id("17"), Some(SessionId(17)));
        for text in ["", "017", "+17", "-1", "17 ", "x", "18446744073709551616"] {
            assert_eq!(parse_session_id(text), None, "{text}");
        }
    }
}

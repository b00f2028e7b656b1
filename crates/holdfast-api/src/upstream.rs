//! The move from an old Redis, which is called the upstream.

use holdfast_core::upstream::Phase;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::body::{FieldKind, InvalidArgument};
use crate::declare::{Spec, request_body};
use crate::validate::Validate;

const PATTERNS_MAX: usize = 32;
const PATTERN_LEN_MAX: usize = 256;
const PATTERNS: Spec = Spec::of(FieldKind::Texts("patterns of keys")).len(1, PATTERNS_MAX);
const OBSERVE_MS_MAX: u64 = 60_000;
const OBSERVE: Spec = Spec::millis(0, OBSERVE_MS_MAX);
const FLAG: Spec = Spec::of(FieldKind::Flag);

/// Who answers at the Redis port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RedisStore {
    /// The old Redis: the nodes forward to it.
    Upstream,
    /// Nobody, while the keys are copied to the cluster.
    TakingOver,
    /// The cluster.
    Cluster,
    /// Nobody, while the keys are copied to the old Redis.
    HandingBack,
    /// Nobody at the nodes that were given an old Redis, until most nodes reach it.
    Undecided,
}

impl From<Phase> for RedisStore {
    fn from(phase: Phase) -> Self {
        match phase {
            Phase::Forwarding => Self::Upstream,
            Phase::Draining | Phase::TakingOver => Self::TakingOver,
            Phase::Unused | Phase::Declined | Phase::TakenOver => Self::Cluster,
            Phase::HandingBack => Self::HandingBack,
        }
    }
}

/// The state of the move from Redis.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RedisStatus {
    /// Who answers.
    pub store: RedisStore,
    /// The patterns of the last take-over.
    pub patterns: Vec<String>,
    /// The first 100 kinds of keys that have passed through, such as `lock:*`.
    pub keys: Vec<String>,
    /// What stands in the way, each with what to do.
    pub problems: Vec<String>,
    /// What a running take-over or hand-back does now.
    #[schema(required)]
    pub progress: Option<String>,
    /// The members that have answered and have a Redis port.
    pub nodes: Vec<RedisNode>,
}

/// A member's part in the move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RedisNode {
    /// The node.
    pub id: u64,
    /// `HOST:PORT` of its `redis_upstream`.
    #[schema(required)]
    pub upstream: Option<String>,
    /// The version of the server there; null if the node does not reach it.
    #[schema(required)]
    pub upstream_version: Option<String>,
    /// The commands that it has forwarded since its start.
    pub forwarded: u64,
}

/// The result of a take-over or a hand-back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RedisSwitched {
    /// Who answers now.
    pub store: RedisStore,
    /// Whether that store had the keys before the request, so that there was nothing to do.
    pub was_done: bool,
    /// The keys that were copied, or that a dry run would copy.
    pub keys: u64,
    /// How long commands have waited. A dry run estimates it.
    pub pause_ms: u64,
}

request_body! {
    /// Body of `POST /v1/redis/take-over`.
    #[derive(Eq)]
    TakeOverRequest {
        required {
            /// The keys that move, in any database, as patterns of Redis' `SCAN`.
            patterns: Vec<String> = PATTERNS,
        }
        optional {
            /// Only check, and estimate the pause.
            dry_run: bool = FLAG,
            /// How long to watch for programs that still write to the old Redis directly. The default is 2000.
            observe_ms: Option<u64> = OBSERVE,
        }
    }

    /// Body of `POST /v1/redis/hand-back`.
    #[derive(Eq)]
    HandBackRequest {
        optional {
            /// Accept a Redis at a new address. If the cluster forwards, the locks in the former one are lost.
            new_redis: bool = FLAG,
        }
    }
}

impl Validate for TakeOverRequest {
    type Valid = Self;

    fn validate(self) -> Result<Self, InvalidArgument> {
        let is_valid = |pattern: &String| (1..=PATTERN_LEN_MAX).contains(&pattern.len());
        if !(1..=PATTERNS_MAX).contains(&self.patterns.len()) || !self.patterns.iter().all(is_valid) {
            let what = format_args!("must have 1 to {PATTERNS_MAX} patterns of 1 to {PATTERN_LEN_MAX} bytes");
            return Err(InvalidArgument::new("patterns", what));
        }
        if self.observe_ms > Some(OBSERVE_MS_MAX) {
            return Err(InvalidArgument::new("observe_ms", OBSERVE.kind));
        }
        Ok(self)
    }
}

impl Validate for HandBackRequest {
    type Valid = Self;

    fn validate(self) -> Result<Self, InvalidArgument> {
        Ok(self)
    }
}

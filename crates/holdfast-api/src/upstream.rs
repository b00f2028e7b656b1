//! The migration from an old Redis, which is called the upstream.

use std::collections::BTreeSet;

use holdfast_core::keys::DATABASES;
use holdfast_core::upstream::Phase;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::body::{FieldKind, FieldValue, InvalidArgument};
use crate::declare::{Spec, request_body};
use crate::validate::Validate;

const PATTERNS_MAX: usize = 32;
const PATTERN_LEN_MAX: usize = 256;
const PATTERNS: Spec = Spec::of(FieldKind::Texts("key patterns")).len(1, PATTERNS_MAX);
const OBSERVE_MS_MAX: u64 = 60_000;
const OBSERVE: Spec = Spec::millis(0, OBSERVE_MS_MAX);
const FLAG: Spec = Spec::of(FieldKind::Flag);
const DATABASE_LIST: Spec = Spec::of(FieldKind::Json("a list of one or more database numbers from 0 to 15"));
const MISSING: Spec = Spec::of(FieldKind::Word(&["write", "drop"])).schema::<MissingKeys>();

/// Which store serves Redis commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum RedisStore {
    /// The old Redis: the nodes forward to it.
    Upstream,
    /// Neither: keys are being copied to the cluster.
    TakingOver,
    /// The cluster.
    Cluster,
    /// Neither: keys are being copied to the old Redis.
    HandingBack,
    /// Neither, on nodes with `redis_upstream`, until a majority of the nodes can reach the old Redis.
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

/// The state of the migration from Redis.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RedisStatus {
    /// Which store serves Redis commands.
    pub store: RedisStore,
    /// The patterns of the last take-over.
    pub patterns: Vec<String>,
    /// The first 100 patterns for a sample of the keys that have passed through, such as `order:*:lock`.
    pub keys: Vec<String>,
    /// Problems that block the migration, each with advice.
    pub problems: Vec<String>,
    /// What a running take-over or hand-back does now.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub progress: Option<String>,
    /// The members that have responded and have a Redis port.
    pub nodes: Vec<RedisNode>,
    /// The databases in which forwarded commands have written; after a take-over, those that it was limited to.
    #[serde(default)]
    pub databases: Vec<u32>,
    /// Other effects of the switch on your applications.
    #[serde(default)]
    pub notes: Vec<String>,
}

impl RedisStatus {
    /// A status whose lists are empty.
    pub fn new(store: RedisStore) -> Self {
        Self {
            store,
            patterns: Vec::new(),
            keys: Vec::new(),
            problems: Vec::new(),
            progress: None,
            nodes: Vec::new(),
            databases: Vec::new(),
            notes: Vec::new(),
        }
    }
}

/// A member's part in the migration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RedisNode {
    /// The node.
    pub id: u64,
    /// `HOST:PORT` of its `redis_upstream`, or the Sentinels and their master.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub upstream: Option<String>,
    /// The version of the server there; null if the node does not reach it.
    #[cfg_attr(feature = "openapi", schema(required))]
    pub upstream_version: Option<String>,
    /// The commands that it has forwarded since its start.
    pub forwarded: u64,
}

/// The result of a take-over or a hand-back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RedisSwitched {
    /// Which store serves Redis commands.
    pub store: RedisStore,
    /// Whether that store had the keys before the request, so that there was nothing to do.
    pub was_done: bool,
    /// The keys that have moved, or would move. A hand-back writes only those that the cluster has changed.
    pub keys: u64,
    /// How long commands have waited. A dry run estimates it.
    pub pause_ms: u64,
    /// What happens to which keys. Empty groups are omitted.
    #[serde(default)]
    pub groups: Vec<KeyGroup>,
    /// Other effects of the switch on your applications.
    #[serde(default)]
    pub notes: Vec<String>,
}

impl RedisSwitched {
    /// A switch that has moved no key.
    pub fn new(store: RedisStore) -> Self {
        Self { store, was_done: false, keys: 0, pause_ms: 0, groups: Vec::new(), notes: Vec::new() }
    }
}

/// Keys of one database that a switch treats alike.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyGroup {
    /// `copy` to the cluster; `create`, `overwrite`, `delete` or `leave` at the old Redis; or `drop`, if only the cluster has them.
    pub action: String,
    /// Their database.
    pub database: u32,
    /// Whether they expire. Keys that do not are counters, or may be data.
    pub has_ttl: bool,
    /// The number of keys.
    pub count: u64,
    /// The first names, shortened and escaped.
    pub examples: Vec<String>,
}

impl KeyGroup {
    /// An empty group.
    pub fn new(action: &str, database: u32, has_ttl: bool) -> Self {
        Self { action: action.into(), database, has_ttl, count: 0, examples: Vec::new() }
    }
}

/// What a hand-back does with the cluster's copy of a key that has gone from the old Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum MissingKeys {
    /// Writes the key back, assuming that Redis lost it.
    Write,
    /// Drops the key, assuming that a client deleted it.
    Drop,
}

impl FieldValue for Option<MissingKeys> {}

request_body! {
    /// Body of `POST /v1/redis/take-over`.
    #[derive(Eq, Default)]
    TakeOverRequest {
        required {
            /// The keys that move, as patterns of Redis' `SCAN`.
            patterns: Vec<String> = PATTERNS,
        }
        optional {
            /// Only check, and estimate the pause.
            dry_run: bool = FLAG,
            /// How long to watch for clients that still write to the old Redis directly. The default is 2000.
            observe_ms: Option<u64> = OBSERVE,
            /// The numbers of the databases whose keys move. The default is all.
            databases: Value = DATABASE_LIST,
        }
    }

    /// Body of `POST /v1/redis/hand-back`.
    #[derive(Eq, Default)]
    HandBackRequest {
        optional {
            /// Accept a Redis at a new address. If the cluster is forwarding commands, the locks in the previous Redis are lost.
            new_redis: bool = FLAG,
            /// Only check, and say what would be written and deleted.
            dry_run: bool = FLAG,
            /// `write` or `drop` keys that have disappeared from the old Redis since the take-over. Default: fail.
            missing: Option<MissingKeys> = MISSING,
            /// Keeps the higher number where both stores changed one, and overwrites or deletes keys at Redis even if no record
            /// shows which store changed them. Default false.
            overwrite: bool = FLAG,
        }
    }
}

impl TakeOverRequest {
    /// `databases`, validated. None stands for all.
    pub fn databases(&self) -> Result<Option<BTreeSet<u8>>, InvalidArgument> {
        if self.databases.is_null() {
            return Ok(None);
        }
        let number = |item: &Value| u8::try_from(u64::read(item).ok()?).ok().filter(|db| *db < DATABASES);
        let items = self.databases.as_array().filter(|items| !items.is_empty());
        let numbers = items.and_then(|items| items.iter().map(number).collect());
        numbers.map(Some).ok_or_else(|| InvalidArgument::new("databases", DATABASE_LIST.kind))
    }
}

impl Validate for TakeOverRequest {
    type Valid = Self;

    fn validate(self) -> Result<Self, InvalidArgument> {
        check_take_over(&self.patterns, self.observe_ms)?;
        self.databases().map(|_| self)
    }
}

fn check_take_over(patterns: &[String], observe_ms: Option<u64>) -> Result<(), InvalidArgument> {
    let is_valid = |pattern: &String| (1..=PATTERN_LEN_MAX).contains(&pattern.len());
    if !(1..=PATTERNS_MAX).contains(&patterns.len()) || !patterns.iter().all(is_valid) {
        let what = format_args!("must have 1 to {PATTERNS_MAX} patterns of 1 to {PATTERN_LEN_MAX} bytes");
        return Err(InvalidArgument::new("patterns", what));
    }
    if observe_ms > Some(OBSERVE_MS_MAX) {
        return Err(InvalidArgument::new("observe_ms", OBSERVE.kind));
    }
    Ok(())
}

impl Validate for HandBackRequest {
    type Valid = Self;

    fn validate(self) -> Result<Self, InvalidArgument> {
        Ok(self)
    }
}

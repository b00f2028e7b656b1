//! The JSON requests, responses and error codes shared by the server, the client and the command line. It does no I/O.
//!
//! Responses and error codes can grow with each release, so match them with `..` and `_`.

mod access;
mod body;
mod code;
mod declare;
mod duration;
mod election;
mod fields;
mod force;
mod inspect;
mod limits;
mod lock_report;
mod many;
mod membership;
mod overview;
mod prefixes;
mod problem;
mod redis;
mod request;
mod response;
mod runs;
mod session;
mod token;
mod upstream;
mod validate;
mod watching;

pub use access::{AccessApplied, AccessText, ApplyAccessRequest, WhoAmI};
pub use body::{BYTE_ORDER_MARK, Field, FieldKind, InvalidArgument, Presence, RequestBody, read_body};
pub use code::ErrorCode;
pub use duration::parse_duration;
pub use election::{
    CampaignRequest, Election, HandOverRequest, HandedOver, Leader, Leadership, ProclaimRequest,
    ResignRequest,
};
pub use fields::{Once, parse_lock_name};
pub use force::{
    ForceEndSessionRequest, ForceLeaveRequest, ForceLeft, ForceReleaseAllRequest, ForceReleaseRequest,
    ForceReleased, OwnerHold, OwnerHolds, OwnerReleased, OwnerWait,
};
pub use inspect::{AttemptRequest, AttemptState, AttemptStatus, CheckRequest, FenceCheck};
pub use limits::{BODY_LEN_MAX, LIST_LIMIT_DEFAULT, LIST_LIMIT_MAX, SLOTS_GRANTED_MAX, SLOTS_LISTED_MAX};
pub use lock_report::{
    Durations, HoldSummary, HostSummary, LockSummary, LockTotals, NodeList, NodeReport, Overview,
    PrefixTotals, Timeline, TimelineStep,
};
pub use many::{AcquireManyRequest, LockItem, ReleaseManyRequest, RenewManyRequest};
pub use membership::{JoinRequest, Joined, MemberRemoved, RemoveMemberRequest, TransferRequest, Transferred};
pub use overview::{Activity, AttemptOptions, ClusterEvent, LockDetails, LostHold, StatusEvent};
pub use prefixes::{ClusterPrefixes, PrefixChange, SetPrefixesRequest, parse_prefix};
pub use problem::Problem;
pub use redis::{KeyTotals, PlainKey, RedisClients, RedisOverview, RedisPortStatus, RedisWaiter};
pub use request::{AcquireRequest, Acquisition, ReleaseRequest, RenewRequest, SetLimitRequest};
pub use response::{
    Cluster, ClusterHealth, Digest, Fenced, Grant, GrantMany, GrantedLock, Health, HeldBy, Holder, LimitSet,
    Lock, LockList, LockState, Member, MemberUrl, Mode, PlainCaller, ReadyCheck, ReadyWarning, Released,
    ReleasedLock, ReleasedMany, Upgrade, VersionRange, Waiter,
};
pub use runs::{ClearRunRequest, ClearRunsRequest, CompletedRun, RunCleared, RunList, RunsCleared};
pub use session::{
    OpenSessionRequest, Session, SessionEnded, SessionInfo, SessionList, SessionRenewed, SessionSummary,
    SessionTokenRequest, parse_session_id,
};
pub use token::{Token, TokenError};
pub use upstream::{
    HandBackRequest, KeyGroup, MissingKeys, RedisNode, RedisStatus, RedisStore, RedisSwitched,
    TakeOverRequest,
};
pub use validate::Validate;
pub use watching::{DoneRun, EventReset, LockEvent, PastHold, PastHolds, Why};

/// Another path to the crate's root.
pub use crate as latest;

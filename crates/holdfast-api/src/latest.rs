//! All types with all their current fields and codes, as the server uses them.
//!
//! Responses and codes in this module can grow with each release. Match on them with `..` and `_`.

pub use crate::access::{AccessApplied, AccessText, ApplyAccessRequest, WhoAmI};
pub use crate::body::{BYTE_ORDER_MARK, Field, FieldKind, InvalidArgument, Presence, RequestBody, read_body};
pub use crate::code::ErrorCode;
pub use crate::election::{
    CampaignRequest, Election, HandOverRequest, HandedOver, Leader, Leadership, ProclaimRequest,
    ResignRequest,
};
pub use crate::fields::{Once, parse_lock_name};
pub use crate::force::{
    ForceEndSessionRequest, ForceLeaveRequest, ForceLeft, ForceReleaseAllRequest, ForceReleaseRequest,
    ForceReleased, OwnerHold, OwnerHoldStatus, OwnerReleased, OwnerStatus, OwnerWait,
};
pub use crate::inspect::{AttemptRequest, AttemptState, AttemptStatus, CheckRequest, FenceCheck};
pub use crate::limits::{
    BODY_LEN_MAX, LIST_LIMIT_DEFAULT, LIST_LIMIT_MAX, SLOTS_GRANTED_MAX, SLOTS_LISTED_MAX,
};
pub use crate::lock_report::{
    Durations, HoldSummary, HostSummary, LockSummary, LockTotals, NodeList, NodeReport, Overview,
    PrefixTotals, Timeline, TimelineStep,
};
pub use crate::many::{AcquireManyRequest, LockItem, ReleaseManyRequest, RenewManyRequest};
pub use crate::membership::{
    JoinRequest, Joined, MemberRemoved, RemoveMemberRequest, TransferRequest, Transferred,
};
pub use crate::overview::{Activity, AttemptOptions, ClusterEvent, LockDetails, LostHold, StatusEvent};
pub use crate::prefixes::{ClusterPrefixes, PrefixChange, SetPrefixesRequest, parse_prefix};
pub use crate::problem::Problem;
pub use crate::redis::{KeyTotals, PlainKey, RedisClients, RedisOverview, RedisPortStatus, RedisWaiter};
pub use crate::request::{AcquireRequest, Acquisition, ReleaseRequest, RenewRequest, SetLimitRequest};
pub use crate::response::{
    Cluster, ClusterHealth, Digest, Fenced, Grant, GrantMany, GrantedLock, Health, HeldBy, Holder, LimitSet,
    Lock, LockList, LockState, Member, MemberUrl, Mode, PlainCaller, ReadyCheck, ReadyWarning, Released,
    ReleasedLock, ReleasedMany, Upgrade, VersionRange, Waiter,
};
pub use crate::runs::{ClearRunRequest, ClearRunsRequest, CompletedRun, RunCleared, RunList, RunsCleared};
pub use crate::session::{
    OpenSessionRequest, Session, SessionEnded, SessionInfo, SessionList, SessionRenewed, SessionSummary,
    SessionTokenRequest, parse_session_id,
};
pub use crate::token::{Token, TokenError};
pub use crate::upstream::{RedisNode, RedisStore};
pub use crate::v0_4::{HandBackRequest, OwnerHolds, RedisStatus, RedisSwitched, TakeOverRequest};
pub use crate::validate::Validate;
pub use crate::watching::{DoneRun, EventReset, LockEvent, PastHold, PastHolds, Why};

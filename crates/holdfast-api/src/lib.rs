//! JSON on the wire: requests, answers, error codes. Pure: shared by server, client and command line.

mod access;
mod answer;
mod body;
mod code;
mod election;
mod limits;
mod many;
mod membership;
mod problem;
mod request;
mod session;
mod steering;
mod token;
mod validate;
mod watching;

pub use access::{AccessApplied, AccessText, ApplyAccessRequest, WhoAmI};
pub use answer::{
    Cluster, ClusterHealth, Digest, Fenced, Grant, GrantMany, Health, HeldBy, Holder, LimitSet, Lock,
    LockList, LockState, Member, Mode, PlainCaller, ReadyCheck, ReadyWarning, Released, ReleasedLock,
    ReleasedMany, Upgrade, VersionRange, Waiter,
};
pub use body::{BYTE_ORDER_MARK, Field, FieldKind, Presence, RequestBody, read_body};
pub use code::ErrorCode;
pub use election::{
    CampaignRequest, Election, HandOverRequest, HandedOver, Leader, Leadership, ProclaimRequest,
    ResignRequest,
};
pub use limits::{BODY_LEN_MAX, LIST_LIMIT_DEFAULT, LIST_LIMIT_MAX};
pub use many::{AcquireManyRequest, LockItem, ReleaseManyRequest, RenewManyRequest, parse_lock_name};
pub use membership::{JoinRequest, Joined, MemberRemoved, RemoveMemberRequest, TransferRequest, Transferred};
pub use problem::Problem;
pub use request::{AcquireRequest, InvalidArgument, Once, ReleaseRequest, RenewRequest, SetLimitRequest};
pub use session::{
    OpenSessionRequest, Session, SessionEnded, SessionInfo, SessionList, SessionRenewed, SessionSummary,
    SessionTokenRequest, parse_session_id,
};
pub use steering::{
    AttemptRequest, AttemptState, AttemptStatus, CheckRequest, FenceCheck, ForceLeaveRequest, ForceLeft,
    ForceReleaseRequest, ForceReleased,
};
pub use token::{Token, TokenError};
pub use validate::{Acquisition, Validate};
pub use watching::{DoneRun, EventReset, LockEvent, PastHold, PastHolds, Why};

//! The JSON requests, responses and error codes shared by the server, the client and the command line. It does no I/O.
//!
//! The crate root keeps each type as it was first released. [`latest`] has the fields and codes added since.

mod access;
mod body;
mod code;
mod declare;
mod election;
mod fields;
mod force;
mod inspect;
pub mod latest;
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
pub mod upstream;
mod v0_1;
mod v0_3;
mod v0_4;
mod validate;
mod watching;

pub use latest::*;
pub use v0_1::{
    AttemptStatus, Cluster, Election, ErrorCode, Grant, GrantMany, HeldBy, Holder, Leader, Lock, LockEvent,
    LockList, PastHold, PastHolds, Problem, SessionInfo, SessionList, SessionSummary, Waiter, Why,
};
pub use v0_3::{LockSummary, LockTotals, Overview, OwnerHolds, PrefixTotals};

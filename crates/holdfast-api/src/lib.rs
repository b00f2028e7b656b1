//! JSON on the wire: requests, answers, error codes. Pure: shared by server, client and command line.
//!
//! The root keeps each type in the shape in which it was first released. [`latest`] has the fields and codes added since.

mod access;
mod answer;
mod body;
mod code;
mod declare;
mod election;
mod fields;
mod force;
mod inspect;
pub mod latest;
mod limits;
mod many;
mod membership;
mod overview;
mod prefixes;
mod problem;
mod redis;
mod request;
mod session;
mod survey;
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

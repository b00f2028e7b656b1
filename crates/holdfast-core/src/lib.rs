//! The rules of the locks: one deterministic state machine.
//!
//! [`LockTable`] is a value; [`LockTable::apply`] is the only thing that changes it. There is no clock, IO, randomness,
//! task, channel or hash-ordered map in this crate, so every replica computes the same bytes from the same log. A
//! rejection is an outcome like any other.
//!
//! Clippy holds it to that: `clippy.toml` names what may not be used here.

#![forbid(unsafe_code)]
#![deny(clippy::disallowed_methods, clippy::disallowed_types, clippy::disallowed_macros)]
#![deny(clippy::iter_over_hash_type, clippy::float_arithmetic)]
// The switch of the planted bugs, which only the simulation is built with.
#![cfg_attr(feature = "planted-bugs", allow(clippy::disallowed_macros, clippy::disallowed_types))]

mod acquire;
mod acquire_many;
mod command;
mod deadlock;
mod decode;
mod election;
mod ending;
mod event;
mod event_history;
mod force;
mod hold;
mod holders;
mod ids;
mod in_steps;
mod kept;
mod lease;
mod lock;
mod many;
mod many_ends;
mod name;
mod node;
mod origins;
mod outcome;
pub mod planted;
mod refound;
mod release;
mod seldom;
mod session;
mod several;
mod share;
mod snapshot;
mod table;
mod terms;
mod time;
mod timers;
mod version;
mod view;
mod waits;
mod wall_clock;

pub use command::{
    Acquire, AcquireMany, AcquireWithOptions, Batch, BatchEncoder, DecodeError, EncodedOp, Op, SessionRef,
};
pub use ending::{Cause, TOMBSTONE_TTL_MS};
pub use event::{Change, Event, EventKind, Intervention};
pub use event_history::{EVENTS_KEPT, EventHistory};
pub use ids::{AttemptKey, ClusterId, Fence, NodeId, Origin, SessionId, SessionKey, StorageId};
pub use in_steps::AppliedInSteps;
pub use kept::DoneView;
pub use lock::QUEUE_LEN_MAX;
pub use name::{LockName, Metadata, NameError, Owner, Reason};
pub use node::NODE_HEARTBEAT_MS;
pub use outcome::{Answer, Grant, HolderSummary, ManyGrant, Outcome, Rejection, SessionGrant};
pub use refound::{FENCES_PER_MS, FencesUsedUp, Holds, JUMP, Reseed};
pub use session::{SESSION_LEN_MAX, SessionDetail, SessionPage, SessionView};
pub use several::{Item, LockList, LockListError, MANY_MAX, OfLock, Place};
pub use share::{LIMIT_MAX, Limit, Permits, PermitsError, Share};
pub use snapshot::{SnapshotError, SnapshotReader, SnapshotView};
pub use table::{Applied, Arrival, LockTable};
pub use terms::{HoldOptions, HoldOptionsError, Run};
pub use time::{ClusterTime, RangeError, Ttl, Wait};
pub use version::{ClusterVersion, VersionRange};
pub use view::{HolderView, LockPage, LockView, Lookup, Standing, WAITERS_LISTED_MAX, WaiterView};

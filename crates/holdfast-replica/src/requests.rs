//! What a server or a peer may ask of a [`Replica`]: acquire and wait, renew, release, read, watch, status.

pub(crate) mod acquire;
pub(crate) mod backup;
pub(crate) mod calls;
pub(crate) mod members;
pub(crate) mod peer_service;
pub(crate) mod read_index;
pub(crate) mod readiness;
pub(crate) mod replica;
pub(crate) mod status;
pub(crate) mod watch;

pub use crate::apply::history_store::LockHistory;
pub use crate::propose::error::{CallFailure, Unanswered};
pub use acquire::Delivery;
pub use calls::*;
pub use readiness::{Check, CheckKind, Warning};
pub use replica::Replica;
pub use watch::{EventStream, WatchUpdate};

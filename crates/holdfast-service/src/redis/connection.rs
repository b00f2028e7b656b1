//! Per-connection state: identity, permissions, liveness and unread replies.

mod admission;
pub(super) mod caller;
pub(super) mod liveness;
pub(super) mod login;
mod token_expiry;
pub(super) mod unread;

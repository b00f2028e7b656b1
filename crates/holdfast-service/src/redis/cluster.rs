//! What the Redis port knows of the other members, and where it sends clients.

mod drain;
pub(super) mod peers;
pub(super) mod sentinel;

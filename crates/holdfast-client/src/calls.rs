//! The calls of the HTTP API, as methods of the client.

mod access;
pub(crate) mod acquire;
mod admission;
pub(crate) mod attempt;
pub(crate) mod cluster;
pub(crate) mod elections;
pub(crate) mod events;
mod force;
pub(crate) mod grant;
pub(crate) mod locks;
mod overview;
mod prefixes;
pub(crate) mod probe;
mod read;
pub(crate) mod sessions;
pub(crate) mod target;
mod upstream;

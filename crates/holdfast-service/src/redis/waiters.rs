//! The clients that wait for a change of a key, or for the end of a hold.

mod blocking;
pub(super) mod key_listeners;
mod wake;

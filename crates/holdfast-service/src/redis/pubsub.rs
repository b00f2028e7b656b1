//! Subscriptions, and the way of a published message to them.

pub(super) mod channels;
mod commands;
mod delivery;
mod mailbox;

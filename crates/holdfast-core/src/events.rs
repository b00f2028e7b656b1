//! The events that the rules emit, and their replicated history.

pub(crate) mod cause;
pub(crate) mod event;
pub(crate) mod history;

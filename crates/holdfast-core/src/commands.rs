//! The input and the output of the state machine.

pub(crate) mod op;
pub(crate) mod outcome;
pub mod typed;

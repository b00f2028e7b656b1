//! Calls to the key space. Start reading at `transact`.

mod clock;
pub(crate) mod numbers;
pub(crate) mod transact;
mod turns;

//! Requests on the key space. Start reading at `transact`.

pub(crate) mod call;
mod clock;
mod key_queues;
pub(crate) mod numbers;
mod transact;
pub(crate) mod upstream;
pub(crate) mod wall_clocks;

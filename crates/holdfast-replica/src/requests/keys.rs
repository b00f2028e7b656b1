//! Requests on the key space. Start reading at `transact`.

pub(crate) mod call;
mod clock;
mod key_queues;
mod transact;
pub(crate) mod transaction_numbers;
pub(crate) mod upstream;
pub(crate) mod wall_clocks;

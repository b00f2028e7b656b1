//! The lifecycle of an acquire request: propose the command, wait in the queue, claim the grant, and deliver it.

mod claim;
mod delivery;
mod start;
mod target;
mod wait;

pub use self::delivery::Delivery;
pub use self::start::{AcquireState, Waiting};
pub(crate) use self::start::{start_many, start_one};

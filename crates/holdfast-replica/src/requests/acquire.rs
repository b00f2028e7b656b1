//! One acquire call, from the client's connection to its answer: the start, the wait, the claim and the delivery.

mod claim;
mod delivery;
mod start;
mod target;
mod wait;

pub use self::delivery::Delivery;
pub use self::start::{Started, Waiting};
pub(crate) use self::start::{start_many, start_one};

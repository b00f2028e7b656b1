//! The vocabulary of the key space: keys, values, effects and transactions.

pub(crate) mod effect;
pub(crate) mod entry;
pub(crate) mod key;
pub(crate) mod limits;
mod ranked;
pub(crate) mod transaction;
pub mod upstream;
pub(crate) mod value;

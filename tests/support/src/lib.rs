//! What the tests of all crates share: waiting for conditions, and requiring tools.

mod eventually;
mod require;

pub use crate::eventually::{PATIENCE, eventually, let_pass, median};
pub use crate::require::{require, require_program};

//! What the tests of all crates share: waiting for conditions, copying directories, reserving ports, and requiring tools.

mod eventually;
mod files;
mod ports;
mod proxy;
mod require;

pub use crate::eventually::{PATIENCE, eventually, let_pass, median};
pub use crate::files::copy_dir;
pub use crate::ports::reserve_port;
pub use crate::proxy::TcpProxy;
pub use crate::require::{require, require_program};

//! What differs between Linux and other systems. `linux` and `portable` have the same functions.
//!
//! An fsync needs nothing here: on macOS, the standard library's `sync_all` and `sync_data` use `F_FULLFSYNC`.

mod clock;
mod descriptors;
#[cfg(target_os = "linux")]
mod linux;
// The tests compile it on Linux too.
#[cfg(any(test, not(target_os = "linux")))]
#[cfg_attr(target_os = "linux", allow(dead_code, unreachable_pub))]
mod portable;
mod stat;
mod thread_time;

pub use crate::clock::since_boot;
pub use crate::descriptors::{descriptors_max, raise_descriptor_limit};
#[cfg(target_os = "linux")]
use crate::linux as system;
#[cfg(not(target_os = "linux"))]
use crate::portable as system;
pub use crate::stat::{FileId, ProcessStat, file_id};
pub use crate::thread_time::thread_time;
pub use system::{
    abstract_socket_address, adopt_orphans, die_with_parent, disable_huge_pages, extra_fatal_signals,
    file_id_at, memory_max, memory_needed, open_descriptors, process_stat, restore_huge_pages,
    set_unacknowledged_timeout,
};

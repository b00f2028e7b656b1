//! What differs between Linux and other systems. `linux` and `portable` have the same functions, and `windows` has only
//! those that the client library needs.
//!
//! An fsync needs nothing here: on macOS, the standard library's `sync_all` and `sync_data` use `F_FULLFSYNC`.

#[cfg(unix)]
mod clock;
#[cfg(unix)]
mod descriptors;
#[cfg(unix)]
mod host;
#[cfg(target_os = "linux")]
mod linux;
// The tests compile it on Linux too.
#[cfg(all(unix, any(test, not(target_os = "linux"))))]
#[cfg_attr(target_os = "linux", allow(dead_code, unreachable_pub))]
mod portable;
#[cfg(unix)]
mod process;
mod resolver;
#[cfg(unix)]
mod stat;
#[cfg(unix)]
mod thread_time;
#[cfg(windows)]
mod windows;

#[cfg(target_os = "linux")]
use crate::linux as system;
#[cfg(all(unix, not(target_os = "linux")))]
use crate::portable as system;
pub use crate::resolver::{disable_nss_modules, resolve_host, resolve_host_in_background};
#[cfg(windows)]
pub use crate::windows::{descriptors_max, host_name, since_boot};
#[cfg(unix)]
pub use crate::{
    clock::since_boot,
    descriptors::{descriptors_max, raise_descriptor_limit},
    host::{host_name, physical_memory},
    process::Process,
    stat::{FileId, ProcessStat, file_id},
    thread_time::thread_time,
};
#[cfg(unix)]
pub use system::{
    abstract_socket_address, adopt_orphans, arguments, die_with_parent, disable_huge_pages,
    environment_contains, extra_fatal_signals, file_id_at, find_process, for_each_process, is_from_terminal,
    memory_hierarchical_max, memory_high, memory_max, memory_needed, newest_start_order, open_descriptors,
    own_process, process_stat, restore_huge_pages, set_tag, set_unacknowledged_timeout, set_unsent_limit,
    signal_process,
};

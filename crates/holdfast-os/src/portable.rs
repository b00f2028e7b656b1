//! Fallbacks for macOS and other Unix systems.

use std::ffi::c_int;
use std::io;
use std::os::unix::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use rustix::io::Errno;
use socket2::Socket;

use crate::descriptors;
use crate::process::Process;
use crate::stat::{FileId, ProcessStat, file_id};

/// Does nothing. The watchdog process of `holdfast lock` kills the command when its parent is gone.
pub fn die_with_parent(_parent: libc::pid_t) -> io::Result<()> {
    Ok(())
}

/// Does nothing. The system's first process reaps orphans, and `holdfast lock` polls until their group is empty.
pub fn adopt_orphans() -> io::Result<()> {
    Ok(())
}

/// None is forwarded beyond those that every Unix has.
pub fn extra_fatal_signals() -> impl Iterator<Item = c_int> {
    std::iter::empty()
}

/// Whether a SIGINT came from the terminal, rather than from another process's `kill`. It is async-signal-safe.
pub fn is_from_terminal(signal: &libc::siginfo_t) -> bool {
    // SAFETY: the system sets the sender of every SIGINT.
    unsafe { signal.si_pid() == 0 }
}

/// Unknown, because there is no `/proc`. `holdfast lock` then supervises only the command's process group.
pub fn own_process() -> Option<Process> {
    None
}

/// Unknown, because there is no `/proc`.
pub fn find_process(_pid: libc::pid_t) -> Option<Process> {
    None
}

/// Fails, because there is no `/proc`.
pub fn for_each_process(_visit: impl FnMut(Process)) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Unknown, so no process counts as newer.
pub fn newest_start_order() -> u64 {
    u64::MAX
}

/// Fails, because a reused process id could not be detected.
pub fn signal_process(_process: &Process, _signal: c_int) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Does nothing, because no other process could read the tag.
pub fn set_tag(_pid: libc::pid_t, _tag: u64) {}

/// Unknown, because there is no `/proc`.
pub fn arguments(_pid: libc::pid_t) -> Option<Vec<String>> {
    None
}

/// Returns false, because there is no `/proc`.
pub fn environment_contains(_pid: libc::pid_t, _text: &[u8]) -> bool {
    false
}

/// Does nothing on this platform. A dead peer is still detected: by TCP keepalive on an idle connection, and by the
/// system's retransmission limit on a busy one.
pub fn set_unacknowledged_timeout(_socket: &Socket, _timeout: Duration) -> io::Result<()> {
    Ok(())
}

/// Does nothing on this platform, where only the socket's send buffer limits the unsent bytes.
pub fn set_unsent_limit(_socket: &Socket, _bytes: u32) -> io::Result<()> {
    Ok(())
}

/// Fails, because only Linux has the abstract namespace.
pub fn abstract_socket_address(_name: &[u8]) -> io::Result<SocketAddr> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "only Linux has abstract socket names"))
}

/// The id of the file at `path`.
pub fn file_id_at(path: &Path) -> Result<FileId, Errno> {
    rustix::fs::stat(path).map(|found| file_id(&found))
}

/// Does nothing, because only Linux has this setting.
pub fn disable_huge_pages() {}

/// Does nothing, because only Linux has this setting.
pub fn restore_huge_pages() {}

/// Unknown. The metrics of CPU, memory and threads are left out.
pub fn process_stat() -> Option<ProcessStat> {
    None
}

/// How many descriptors are open.
pub fn open_descriptors() -> Option<u64> {
    descriptors::count_in("/dev/fd")
}

/// Unknown. The node does not warn about its memory.
pub fn memory_needed() -> Option<u64> {
    None
}

/// There are no cgroups, and so no limit.
pub fn memory_max() -> Option<u64> {
    None
}

/// There are no cgroups, and so no limit.
pub fn memory_hierarchical_max() -> Option<u64> {
    None
}

/// There are no cgroups, and so no limit.
pub fn memory_high() -> Option<u64> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_open_file_and_its_path_have_the_same_id() {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR"));
        let id = file_id(&rustix::fs::fstat(std::fs::File::open(directory).unwrap()).unwrap());
        assert_eq!((file_id_at(directory), crate::file_id_at(directory)), (Ok(id), Ok(id)));
        assert_ne!(file_id_at(&directory.join("src")), Ok(id));
        assert_eq!(file_id_at(&directory.join("missing")), Err(Errno::NOENT));
    }
}

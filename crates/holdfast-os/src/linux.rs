//! Linux implementations.

mod cgroup;
mod huge_pages;
mod processes;
mod usage;

use std::ffi::c_int;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use rustix::fs::{AtFlags, CWD, StatxFlags, makedev, stat, statx};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, getpid, getppid, set_child_subreaper, set_parent_process_death_signal};
use socket2::Socket;

pub use self::cgroup::{memory_hierarchical_max, memory_high, memory_max};
pub use self::huge_pages::{disable_huge_pages, restore_huge_pages};
pub use self::processes::{
    arguments, environment_contains, find_process, for_each_process, newest_start_order, own_process,
    set_tag, signal_process,
};
pub use self::usage::{memory_needed, open_descriptors, process_stat};
use crate::stat::{FileId, file_id};

/// Has the kernel kill this process as soon as the thread that forked it is gone. It is async-signal-safe.
///
/// # Errors
/// `ESRCH` if `parent` has died already.
pub fn die_with_parent(parent: libc::pid_t) -> io::Result<()> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    if Pid::as_raw(getppid()) == parent { Ok(()) } else { Err(Errno::SRCH.into()) }
}

/// Makes this process the parent of its descendants whose own parent dies, so that it can wait for them.
///
/// # Errors
/// Returns the OS error.
pub fn adopt_orphans() -> io::Result<()> {
    Ok(set_child_subreaper(Some(getpid()))?)
}

/// The signals that end a process, beyond those that every Unix has.
pub fn extra_fatal_signals() -> impl Iterator<Item = c_int> {
    [libc::SIGPWR, libc::SIGSTKFLT].into_iter().chain(libc::SIGRTMIN()..=libc::SIGRTMAX())
}

/// Whether a SIGINT came from the terminal, rather than from another process's `kill`. It is async-signal-safe.
pub fn is_from_terminal(signal: &libc::siginfo_t) -> bool {
    // The sender's process id is no evidence: it is also 0 for a sender outside of this PID namespace.
    signal.si_code == libc::SI_KERNEL
}

/// Closes a TCP connection whose peer has neither acknowledged nor read sent data for this long.
///
/// # Errors
/// Returns the OS error.
pub fn set_unacknowledged_timeout(socket: &Socket, timeout: Duration) -> io::Result<()> {
    socket.set_tcp_user_timeout(Some(timeout))
}

/// Makes writes wait while the kernel has this many unsent bytes. Bytes in flight do not count.
///
/// # Errors
/// Returns the OS error.
pub fn set_unsent_limit(socket: &Socket, bytes: u32) -> io::Result<()> {
    socket.set_tcp_notsent_lowat(bytes)
}

/// The address of a Unix socket in the abstract namespace.
///
/// # Errors
/// A name that is too long.
pub fn abstract_socket_address(name: &[u8]) -> io::Result<SocketAddr> {
    SocketAddr::from_abstract_name(name)
}

/// The id of the file at `path`.
///
/// It asks for no timestamps. Once they were read, Linux updates them at the next write, and the next fsync has to
/// write the inode as well.
///
/// # Errors
/// As `stat`.
pub fn file_id_at(path: &Path) -> Result<FileId, Errno> {
    match statx(CWD, path, AtFlags::empty(), StatxFlags::INO) {
        Ok(found) => Ok((makedev(found.stx_dev_major, found.stx_dev_minor), found.stx_ino)),
        Err(_) => stat(path).map(|found| file_id(&found)),
    }
}

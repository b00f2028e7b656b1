//! The system calls of `holdfast lock` that the standard library does not offer.

use std::ffi::{c_int, c_void};
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus};
use std::sync::atomic::AtomicU64;
use std::time::Duration;

/// A process, or the group that it leads.
pub(crate) type Pid = libc::pid_t;

/// A state change of a child.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// The child has exited.
    Ended(ExitStatus),
    /// A signal has stopped it; it may continue.
    Stopped(c_int),
}

/// What a child does between fork and exec.
pub(crate) struct BeforeExec<F> {
    /// The terminal whose foreground group the child's group becomes.
    pub(crate) terminal: Option<c_int>,
    /// The signal mask to go back to.
    pub(crate) mask: SignalMask,
    /// The last check before exec. It must neither allocate nor take a lock.
    pub(crate) may_run: F,
}

/// An upper bound for this program's file descriptors.
const OPEN_FILES_CLOSED: c_int = 1_024;

/// The child's errno if `may_run` is false. No exec fails with it.
pub(crate) const MAY_NOT_RUN: c_int = libc::ETIME;

/// Configures a command to run in its own process group and to die with this thread.
pub(crate) fn prepare<F>(command: &mut Command, before: BeforeExec<F>)
where
    F: Fn() -> bool + Send + Sync + 'static,
{
    // SAFETY: getpid has no preconditions.
    let parent = unsafe { libc::getpid() };
    let steps = move || {
        holdfast_os::die_with_parent(parent)?;
        if let Some(terminal) = before.terminal {
            // SAFETY: getpid and tcsetpgrp are async-signal-safe; SIGTTOU is blocked. If it does not work the
            // command starts in the background, as it would without a terminal.
            let _ = unsafe { libc::tcsetpgrp(terminal, libc::getpid()) };
        }
        before.mask.restore();
        holdfast_os::restore_huge_pages();
        if (before.may_run)() { Ok(()) } else { Err(io::Error::from_raw_os_error(MAY_NOT_RUN)) }
    };
    command.process_group(0);
    // SAFETY: the steps make system calls that are async-signal-safe, and nothing else.
    unsafe { command.pre_exec(steps) };
}

/// Runs `life` in a forked process with its own session and no open file but `kept`. Locks of other threads stay locked
/// after a fork, so `life` must neither allocate nor take one. Returns the id of the process.
pub(crate) fn fork_detached(kept: OwnedFd, life: impl FnOnce(OwnedFd)) -> io::Result<Pid> {
    // SAFETY: the child makes system calls that are async-signal-safe, and nothing else, until it ends.
    let child = checked(unsafe { libc::fork() })?;
    if child != 0 {
        return Ok(child);
    }
    // SAFETY: setsid has no preconditions. The owners of the closed descriptors never run in this child.
    unsafe {
        libc::setsid();
        for fd in (0..OPEN_FILES_CLOSED).filter(|fd| *fd != kept.as_raw_fd()) {
            libc::close(fd);
        }
    }
    life(kept);
    // SAFETY: `_exit` runs no exit handlers or destructors of the parent.
    unsafe { libc::_exit(0) }
}

/// Maps zeroed memory that this process shares with the children that it forks later. It is never unmapped.
pub(crate) fn shared_words(len: usize) -> io::Result<&'static [AtomicU64]> {
    let (size, access) = (len * size_of::<AtomicU64>(), libc::PROT_READ | libc::PROT_WRITE);
    let flags = libc::MAP_SHARED | libc::MAP_ANON | libc::MAP_NORESERVE;
    // SAFETY: the system chooses the address, so no existing memory is affected.
    let start = unsafe { libc::mmap(std::ptr::null_mut(), size, access, flags, -1, 0) };
    if start == libc::MAP_FAILED {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the mapping is aligned to a page, holds `len` zeroed words, and is only accessed through atomics.
    Ok(unsafe { std::slice::from_raw_parts(start.cast(), len) })
}

/// The id of this process.
pub(crate) fn own_pid() -> Pid {
    // SAFETY: getpid has no preconditions.
    unsafe { libc::getpid() }
}

/// Writes numbers to a pipe between fork and exec. It does not allocate, and ignores errors.
pub(crate) fn write_words(pipe: c_int, words: &[u64]) {
    // SAFETY: the pointer and the length are those of a slice.
    let _ = unsafe { libc::write(pipe, words.as_ptr().cast(), size_of_val(words)) };
}

/// Waits with a timeout until the pipe is readable or closed.
pub(crate) fn is_readable(file: &impl AsRawFd, within: Duration) -> bool {
    let mut asked = libc::pollfd { fd: file.as_raw_fd(), events: libc::POLLIN, revents: 0 };
    let ms = c_int::try_from(within.as_millis()).unwrap_or(c_int::MAX).saturating_add(1);
    // SAFETY: the pointer is to one structure of our own.
    unsafe { libc::poll(&raw mut asked, 1, ms) > 0 }
}

/// The next state change of any child, without blocking.
pub(crate) fn next_change() -> Option<(Pid, Change)> {
    let mut status: c_int = 0;
    // SAFETY: the pointer is to an integer of our own.
    let pid = unsafe { libc::waitpid(-1, &raw mut status, libc::WNOHANG | libc::WUNTRACED) };
    if pid <= 0 {
        return None;
    }
    let change = match libc::WIFSTOPPED(status) {
        true => Change::Stopped(libc::WSTOPSIG(status)),
        false => Change::Ended(ExitStatus::from_raw(status)),
    };
    Some((pid, change))
}

/// Reaps a child if it has exited, without blocking. Returns false only if the child is still running.
pub(crate) fn try_reap(child: Pid) -> bool {
    // SAFETY: a null pointer discards the status.
    unsafe { libc::waitpid(child, std::ptr::null_mut(), libc::WNOHANG) != 0 }
}

/// Whether this process has a child, which may be a zombie.
pub(crate) fn has_children() -> bool {
    // SAFETY: all zeros are a valid value of this plain structure.
    let mut info: libc::siginfo_t = unsafe { std::mem::zeroed() };
    // SAFETY: the pointer is to a structure of our own. The flags keep the call from blocking and from reaping.
    unsafe { libc::waitid(libc::P_ALL, 0, &raw mut info, libc::WEXITED | libc::WNOHANG | libc::WNOWAIT) == 0 }
}

/// The result of signalling a process or a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    /// At least one process got the signal.
    Delivered,
    /// The process or group is gone.
    Gone,
    /// All that is left of it belongs to another user.
    Forbidden,
}

impl Delivery {
    pub(crate) fn of<T>(result: io::Result<T>) -> Self {
        match result {
            Ok(_) => Self::Delivered,
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Self::Forbidden,
            Err(_) => Self::Gone,
        }
    }
}

/// Sends a signal to every process of a group that this user may signal.
pub(crate) fn signal_group(group: Pid, signal: c_int) -> Delivery {
    kill(-group, signal)
}

/// Sends a signal to a child. It must not have been reaped, or its id may belong to another process.
pub(crate) fn signal_child(child: Pid, signal: c_int) -> Delivery {
    kill(child, signal)
}

/// Whether no process is left in a group.
pub(crate) fn is_group_gone(group: Pid) -> bool {
    kill(-group, 0) == Delivery::Gone
}

/// Whether any process has this id.
pub(crate) fn process_exists(pid: Pid) -> bool {
    kill(pid, 0) != Delivery::Gone
}

/// Whether a process exists, and this user may signal it.
pub(crate) fn may_signal(pid: Pid) -> bool {
    kill(pid, 0) == Delivery::Delivered
}

fn kill(target: Pid, signal: c_int) -> Delivery {
    // SAFETY: kill takes two numbers.
    Delivery::of(checked(unsafe { libc::kill(target, signal) }))
}

/// Installs a signal handler that is told who sent the signal. The handler must be async-signal-safe.
pub(crate) fn set_handler(signal: c_int, handler: extern "C" fn(c_int, *mut libc::siginfo_t, *mut c_void)) {
    // SAFETY: an all-zero sigaction is a valid value of this plain structure.
    let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
    action.sa_sigaction = handler as libc::sighandler_t;
    action.sa_flags = libc::SA_SIGINFO | libc::SA_RESTART;
    // SAFETY: the pointer is to a structure of our own, and the handler has the signature that SA_SIGINFO requires.
    unsafe { libc::sigaction(signal, &raw const action, std::ptr::null_mut()) };
}

/// Whether a signal was set to be ignored by whoever started this process, as `nohup` does.
pub(crate) fn is_ignored(signal: c_int) -> bool {
    // SAFETY: an all-zero sigaction is a valid value of this plain structure.
    let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
    // SAFETY: the new action is null, so nothing is changed; the old one is written to a structure of our own.
    let status = unsafe { libc::sigaction(signal, std::ptr::null(), &raw mut action) };
    status == 0 && action.sa_sigaction == libc::SIG_IGN
}

/// A thread's blocked signals.
#[derive(Clone, Copy)]
pub(crate) struct SignalMask(libc::sigset_t);

impl SignalMask {
    /// Blocks signals in this thread, and returns the mask from before.
    pub(crate) fn block(signals: &[c_int]) -> Self {
        // SAFETY: all-zero signal sets are valid values of this plain structure.
        let (mut set, mut before): (libc::sigset_t, libc::sigset_t) = unsafe { std::mem::zeroed() };
        // SAFETY: the pointers are to signal sets of our own, and the signals exist.
        unsafe {
            libc::sigemptyset(&raw mut set);
            for signal in signals {
                libc::sigaddset(&raw mut set, *signal);
            }
            libc::pthread_sigmask(libc::SIG_BLOCK, &raw const set, &raw mut before);
        }
        Self(before)
    }

    /// Makes this the thread's mask.
    pub(crate) fn restore(&self) {
        // SAFETY: the pointer is to a signal set that pthread_sigmask itself has filled.
        unsafe { libc::pthread_sigmask(libc::SIG_SETMASK, &raw const self.0, std::ptr::null_mut()) };
    }
}

/// Which processes to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stopping {
    /// Only this process, because the others got the same signal.
    Itself,
    /// This process's whole group, which is the shell's job.
    Job,
}

/// Stops as Ctrl-Z does, until a shell continues what it has stopped.
///
/// Without job control, as under `ssh -t` and `kubectl exec`, the kernel ignores the signal and this returns immediately.
pub(crate) fn stop(who: Stopping) {
    signal_with_default_action(who, libc::SIGTSTP);
}

/// Sends a signal that affects this process as if it had no handler.
pub(crate) fn signal_with_default_action(who: Stopping, signal: c_int) {
    // SAFETY: all-zero actions are valid values of this plain structure, and mean the default action.
    let (default, mut before): (libc::sigaction, libc::sigaction) = unsafe { std::mem::zeroed() };
    // SAFETY: the pointers are to structures of our own; kill and raise take numbers. The signal comes before they return.
    unsafe {
        libc::sigaction(signal, &raw const default, &raw mut before);
        match who {
            Stopping::Itself => libc::raise(signal),
            Stopping::Job => libc::kill(0, signal),
        };
        libc::sigaction(signal, &raw const before, std::ptr::null_mut());
    }
}

/// The group that this process belongs to.
pub(crate) fn own_group() -> Pid {
    // SAFETY: getpgrp has no preconditions.
    unsafe { libc::getpgrp() }
}

/// The foreground group of a terminal, if it is this session's.
pub(crate) fn foreground_group(terminal: BorrowedFd<'_>) -> Option<Pid> {
    // SAFETY: the descriptor is open.
    let group = unsafe { libc::tcgetpgrp(terminal.as_raw_fd()) };
    (group > 0).then_some(group)
}

/// Makes a group the foreground group of a terminal. SIGTTOU must be blocked.
pub(crate) fn set_foreground_group(terminal: BorrowedFd<'_>, group: Pid) {
    // SAFETY: the descriptor is open.
    let _ = unsafe { libc::tcsetpgrp(terminal.as_raw_fd(), group) };
}

fn checked(status: c_int) -> io::Result<c_int> {
    if status == -1 { Err(io::Error::last_os_error()) } else { Ok(status) }
}

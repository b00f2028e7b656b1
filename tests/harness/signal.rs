//! Sends signals to child processes.

use std::process::Child;

/// The signals that tests can send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "named as the system names them")]
pub enum Signal {
    Term,
    Int,
    Kill,
    Stop,
    Continue,
    Hangup,
    User1,
    User2,
}

/// Sends a signal to a child. The child must not have been reaped, or its pid could have been reused.
pub(crate) fn send(child: &Child, signal: Signal) {
    let number = match signal {
        Signal::Term => libc::SIGTERM,
        Signal::Int => libc::SIGINT,
        Signal::Kill => libc::SIGKILL,
        Signal::Stop => libc::SIGSTOP,
        Signal::Continue => libc::SIGCONT,
        Signal::Hangup => libc::SIGHUP,
        Signal::User1 => libc::SIGUSR1,
        Signal::User2 => libc::SIGUSR2,
    };
    let pid = i32::try_from(child.id()).expect("process ids are small");
    // SAFETY: the call takes two numbers and touches no memory.
    let result = unsafe { libc::kill(pid, number) };
    assert_eq!(result, 0, "cannot signal process {pid}: {}", std::io::Error::last_os_error());
    if signal == Signal::Stop {
        wait_until_stopped(child);
    }
}

/// Waits until the child has stopped. Threads on other CPUs keep running briefly after SIGSTOP is sent.
fn wait_until_stopped(child: &Child) {
    // SAFETY: all zeros are a valid `siginfo_t`, and the call writes into this one only. `WNOWAIT` leaves the child to be
    // waited for by its owner.
    let result = unsafe {
        let mut info: libc::siginfo_t = std::mem::zeroed();
        libc::waitid(libc::P_PID, child.id(), &raw mut info, libc::WSTOPPED | libc::WEXITED | libc::WNOWAIT)
    };
    assert_eq!(result, 0, "cannot wait for process {}: {}", child.id(), std::io::Error::last_os_error());
}

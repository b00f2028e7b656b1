//! Makes Ctrl-C stop the script that runs `holdfast lock`.
//!
//! A shell script only stops if it gets the SIGINT itself and, in Bash, if the command that it waits for also dies of
//! SIGINT. Neither would happen here: the terminal may signal only the command's group, and this process handles the
//! signal in order to release the lock.

use std::sync::atomic::AtomicU8;
use std::sync::atomic::Ordering::SeqCst;

use super::system::{self, Stopping};

/// The sources of a SIGINT, as bits of [`SEEN`].
const FROM_PROCESS: u8 = 1;
const FROM_TERMINAL: u8 = 2;
const KILLED_COMMAND: u8 = 4;

static SEEN: AtomicU8 = AtomicU8::new(0);

/// Records who sent a SIGINT. It is async-signal-safe.
pub(crate) fn record_sender(info: Option<&libc::siginfo_t>) {
    let is_from_terminal = info.is_some_and(holdfast_os::is_from_terminal);
    SEEN.fetch_or(if is_from_terminal { FROM_TERMINAL } else { FROM_PROCESS }, SeqCst);
}

/// Records that the command had the terminal and died of a SIGINT that this process did not forward.
pub(crate) fn record_killed_command() {
    SEEN.fetch_or(KILLED_COMMAND, SeqCst);
}

/// Whether this process has received a SIGINT, which it forwards.
pub(crate) fn has_received_sigint() -> bool {
    SEEN.load(SeqCst) & (FROM_PROCESS | FROM_TERMINAL) != 0
}

/// Dies of SIGINT if the user has pressed Ctrl-C. Call it after the release. PID 1 cannot die this way, and returns.
pub(crate) fn die_if_pressed() {
    let seen = SEEN.load(SeqCst);
    if seen & FROM_TERMINAL != 0 {
        system::signal_with_default_action(Stopping::Itself, libc::SIGINT);
    } else if seen & KILLED_COMMAND != 0 {
        system::signal_with_default_action(Stopping::Job, libc::SIGINT);
    }
}

//! The signals that reach the program while it runs a command.

use std::ffi::{c_int, c_void};
use std::future::poll_fn;
use std::sync::atomic::AtomicI32;
use std::sync::atomic::Ordering::SeqCst;
use std::task::Poll;

use tokio::signal::unix::{Signal, SignalKind, signal};

use super::ctrl_c;
use super::job::Recipients;
use super::system::{self, SignalMask, Stopping, is_ignored};
use crate::output::exit::Failure;

/// Forwarded signals whose default action ends a process. Faults such as SIGSEGV are not forwarded, and SIGPIPE is
/// ignored.
const FATAL: [c_int; 15] = [
    libc::SIGTERM,
    libc::SIGINT,
    libc::SIGHUP,
    libc::SIGQUIT,
    libc::SIGUSR1,
    libc::SIGUSR2,
    libc::SIGALRM,
    libc::SIGVTALRM,
    libc::SIGPROF,
    libc::SIGIO,
    libc::SIGXCPU,
    libc::SIGXFSZ,
    libc::SIGABRT,
    libc::SIGTRAP,
    libc::SIGSYS,
];
/// Forwarded signals that do not end a process.
const HARMLESS: [c_int; 5] = [libc::SIGWINCH, libc::SIGCONT, libc::SIGTSTP, libc::SIGTTIN, libc::SIGURG];

const TERMINATION: [c_int; 4] = [libc::SIGTERM, libc::SIGINT, libc::SIGHUP, libc::SIGQUIT];

/// The number of the last termination signal, or 0.
static LAST_TERMINATION: AtomicI32 = AtomicI32::new(0);

/// Whether a signal requests termination. A service that manages its own children takes SIGHUP as a request to reload.
pub(crate) fn is_termination(number: c_int, recipients: Recipients) -> bool {
    TERMINATION.contains(&number) && (number, recipients) != (libc::SIGHUP, Recipients::MainProcess)
}

/// The last termination signal that this process has received, even if [`Signals`] has not returned it yet.
pub(crate) fn received_termination() -> Option<c_int> {
    Some(LAST_TERMINATION.load(SeqCst)).filter(|number| *number != 0)
}

extern "C" fn record_termination(number: c_int, info: *mut libc::siginfo_t, _: *mut c_void) {
    LAST_TERMINATION.store(number, SeqCst);
    if number == libc::SIGINT {
        // SAFETY: the system passes a valid pointer to a handler that was installed with SA_SIGINFO.
        ctrl_c::record_sender(unsafe { info.as_ref() });
    }
}

/// The exit status with which a shell reports a signal.
pub(crate) fn signal_status(number: c_int) -> u8 {
    u8::try_from(128 + number).unwrap_or(u8::MAX)
}

/// Whether a forwarded signal ends a process that does not handle it.
pub(crate) fn is_fatal(number: c_int) -> bool {
    !HARMLESS.contains(&number)
}

/// The handlers of all forwarded signals.
pub(crate) struct Signals {
    streams: Vec<(c_int, Signal)>,
    children: Signal,
}

impl Signals {
    /// Installs the handlers, inside a runtime. SIGHUP stays ignored under `nohup`.
    pub(crate) fn new(recipients: Recipients) -> Result<Self, Failure> {
        let wanted = FATAL.into_iter().chain(holdfast_os::extra_fatal_signals()).chain(HARMLESS);
        let wanted = wanted.filter(|number| *number != libc::SIGHUP || !is_ignored(libc::SIGHUP));
        // A signal between the two handlers would be recorded, but never acted on.
        let mask = SignalMask::block(&TERMINATION);
        let install = |number| {
            if is_termination(number, recipients) {
                system::set_handler(number, record_termination); // tokio's handler calls the one that it replaces.
            }
            Ok((number, take(number)?))
        };
        let streams = wanted.map(install).collect::<Result<_, Failure>>();
        mask.restore();
        Ok(Self { streams: streams?, children: take(libc::SIGCHLD)? })
    }

    /// The next signal that is passed on.
    pub(crate) async fn next(&mut self) -> c_int {
        next_of(&mut self.streams).await
    }

    /// Waits for a fatal signal. In the meantime, Ctrl-Z suspends this process as usual.
    pub(crate) async fn next_fatal(&mut self) -> c_int {
        loop {
            let number = self.next().await;
            if number == libc::SIGTSTP {
                system::stop(Stopping::Itself);
            }
            if is_fatal(number) {
                return number;
            }
        }
    }

    /// Returns once a termination signal has arrived, now or earlier. It discards all other signals.
    pub(crate) async fn until_termination(&mut self) {
        while received_termination().is_none() {
            self.next().await;
        }
    }

    /// The next signal to forward, or `None` for SIGCHLD.
    pub(crate) async fn next_or_child(&mut self) -> Option<c_int> {
        tokio::select! {
            _ = self.children.recv() => None,
            number = next_of(&mut self.streams) => Some(number),
        }
    }
}

fn take(number: c_int) -> Result<Signal, Failure> {
    signal(SignalKind::from_raw(number))
        .map_err(|error| Failure::other(format!("cannot install a handler for signal {number}: {error}")))
}

async fn next_of(streams: &mut [(c_int, Signal)]) -> c_int {
    poll_fn(|context| {
        let ready = streams
            .iter_mut()
            .find_map(|(number, stream)| stream.poll_recv(context).is_ready().then_some(*number));
        ready.map_or(Poll::Pending, Poll::Ready)
    })
    .await
}

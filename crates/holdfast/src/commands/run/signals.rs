//! The signals that reach the program while it runs a command.

use std::ffi::c_int;
use std::future::poll_fn;
use std::task::Poll;

use tokio::signal::unix::{Signal, SignalKind, signal};

use super::ctrl_c;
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

/// Whether a signal requests termination.
pub(crate) fn is_termination(number: c_int) -> bool {
    [libc::SIGTERM, libc::SIGINT, libc::SIGHUP, libc::SIGQUIT].contains(&number)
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
    pub(crate) fn new() -> Result<Self, Failure> {
        let wanted = FATAL.into_iter().chain(holdfast_os::extra_fatal_signals()).chain(HARMLESS);
        let wanted = wanted.filter(|number| *number != libc::SIGHUP || !is_ignored(libc::SIGHUP));
        // A SIGINT between the two handlers would be recorded, but never acted on.
        let mask = SignalMask::block(libc::SIGINT);
        ctrl_c::record_senders();
        let streams = wanted.map(|number| Ok((number, take(number)?))).collect::<Result<_, Failure>>();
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

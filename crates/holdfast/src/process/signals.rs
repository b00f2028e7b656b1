//! Signal handling. At a node, the first SIGTERM or SIGINT starts a graceful shutdown, and a second one exits immediately.

use holdfast_tls::Certificates;
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::runtime;
use crate::output::exit::Failure;

/// Makes SIGTERM and SIGINT end process 1 of a container, which the kernel otherwise protects from them.
pub(crate) fn exit_on_stop_as_process_1() -> Result<(), Failure> {
    if std::process::id() != 1 {
        return Ok(());
    }
    let runtime = runtime::single_threaded()?;
    let mut signals = runtime.block_on(async { StopSignals::new() })?;
    std::thread::Builder::new()
        .spawn(move || std::process::exit(128 + runtime.block_on(signals.next())))
        .map(drop)
        .map_err(|error| Failure::other(format!("cannot start a thread: {error}")))
}

/// Keeps SIGHUP, SIGUSR1 and SIGUSR2 from ending the process, as they would by default: tools that rotate logs send them to all
/// nodes at the same minute. SIGHUP reloads the certificates. Within a runtime only.
pub(crate) fn handle_others(certificates: Option<&Certificates>) -> Result<(), Failure> {
    for kind in [SignalKind::hangup(), SignalKind::user_defined1(), SignalKind::user_defined2()] {
        let mut signal = take(kind)?;
        let reloaded = certificates.filter(|_| kind == SignalKind::hangup()).cloned();
        tokio::spawn(async move {
            while signal.recv().await.is_some() {
                if let Some(certificates) = &reloaded {
                    holdfast_server::reload_certificates(certificates).await;
                    continue;
                }
                let signal = kind.as_raw_value();
                tracing::info!(
                    signal,
                    "ignoring the signal: the node keeps running and writes to the same log"
                );
            }
        });
    }
    Ok(())
}

fn take(kind: SignalKind) -> Result<Signal, Failure> {
    signal(kind).map_err(|error| Failure::other(format!("cannot install signal handlers: {error}")))
}

/// The handlers for SIGTERM and SIGINT.
pub(crate) struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
}

impl StopSignals {
    /// Installs the handlers. Must be called inside a runtime.
    pub(crate) fn new() -> Result<Self, Failure> {
        Ok(Self { terminate: take(SignalKind::terminate())?, interrupt: take(SignalKind::interrupt())? })
    }

    /// Completes at the first signal. The second one ends the process immediately.
    pub(crate) async fn first(mut self) {
        let number = self.next().await;
        tracing::info!(signal = number, "stopping; send the signal again to exit immediately");
        tokio::spawn(async move {
            let number = self.next().await;
            std::process::exit(128 + number);
        });
    }

    async fn next(&mut self) -> i32 {
        tokio::select! {
            _ = self.terminate.recv() => SignalKind::terminate().as_raw_value(),
            _ = self.interrupt.recv() => SignalKind::interrupt().as_raw_value(),
        }
    }
}

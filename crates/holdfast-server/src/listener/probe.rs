//! Lets the watchdog check that the accept loop is not stuck.

use tokio::sync::{mpsc, oneshot};

/// The watchdog's side of the probe channel.
#[derive(Clone, Debug)]
pub(crate) struct AcceptLoopProbe(mpsc::Sender<oneshot::Sender<()>>);

/// The accept loop's side of the probe channel.
#[derive(Debug)]
pub(crate) struct ProbeResponder(mpsc::Receiver<oneshot::Sender<()>>);

impl AcceptLoopProbe {
    pub(crate) fn new() -> (Self, ProbeResponder) {
        let (sender, receiver) = mpsc::channel(1);
        (Self(sender), ProbeResponder(receiver))
    }

    /// Resolves to true when the loop answers, and to false if it has ended.
    pub(crate) async fn responds(&self) -> bool {
        let (response, responded) = oneshot::channel();
        self.0.send(response).await.is_ok() && responded.await.is_ok()
    }
}

impl ProbeResponder {
    /// Answers the next probe. Cancel-safe.
    pub(super) async fn respond_to_next(&mut self) {
        match self.0.recv().await {
            Some(asked) => {
                let _ = asked.send(()); // The probe may have been cancelled.
            }
            None => std::future::pending().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_probe_succeeds_only_while_the_loop_runs() {
        let (probe, mut responder) = AcceptLoopProbe::new();
        assert!(probe.responds().now_or_never().is_none(), "nobody answers");
        let (responds, ()) = tokio::join!(probe.responds(), async {
            responder.respond_to_next().await; // The cancelled probe.
            responder.respond_to_next().await;
        });
        assert!(responds);
        drop(responder);
        assert!(!probe.responds().await, "there is no loop any more");
    }
}

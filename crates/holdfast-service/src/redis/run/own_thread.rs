//! Keeps long computations off the threads that serve Raft and renewals.

use std::future::pending;
use std::panic::resume_unwind;

use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

/// Polls `work` on a thread of its own. If this future is dropped, the work ends when it next waits.
pub(crate) async fn on_own_thread<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> T {
    let (_awaited, abandoned) = oneshot::channel::<()>();
    let until_abandoned = async move {
        tokio::select! {
            biased;
            _ = abandoned => None,
            result = work => Some(result),
        }
    };
    match spawn_blocking(|| Handle::current().block_on(until_abandoned)).await {
        Ok(result) => result.expect("the work is still awaited"),
        Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
        // The runtime shuts down, and drops this task next.
        Err(_) => pending().await,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn the_runtime_goes_on_while_the_work_blocks() {
        let (sender, receiver) = mpsc::channel();
        let work = on_own_thread(async move { receiver.recv_timeout(Duration::from_secs(30)) });
        let (received, _) = tokio::join!(work, async { sender.send(7) });
        assert_eq!(received, Ok(7));
    }

    #[tokio::test]
    async fn work_that_nobody_awaits_is_dropped() {
        let (sender, dropped) = oneshot::channel::<()>();
        let work = async move {
            let _sender = sender;
            pending::<()>().await;
        };
        assert_eq!(on_own_thread(work).now_or_never(), None);
        assert!(dropped.await.is_err());
    }
}

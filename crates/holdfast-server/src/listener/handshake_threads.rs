//! The threads for the TLS handshakes of clients, and the order of their work.
//!
//! Thousands of clients reconnect simultaneously when their node dies. On the node's own runtime, Raft's heartbeats
//! would queue behind their signatures, and the leader would lose its quorum.
//!
//! In order of arrival, most handshakes would finish after their clients had given up and tried again. So a thread
//! first continues the started handshakes that have input, and then starts the newest one from the queue. A started
//! handshake is an ordinary task, and delays no other while it waits for the network.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};

use futures_util::future::BoxFuture;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::{Notify, oneshot};

/// A full queue drops its oldest handshake. Few nodes could finish more before they time out.
const QUEUE_LEN_MAX: usize = 16_384;

/// The threads of this process.
pub(super) static THREADS: LazyLock<HandshakeThreads> =
    LazyLock::new(|| HandshakeThreads::start(Handle::current().metrics().num_workers()));

pub(super) struct HandshakeThreads {
    queue: Arc<Queue>,
    /// It needs no I/O driver, because a socket stays registered with the runtime that accepted it.
    _runtime: Runtime,
}

#[derive(Default)]
struct Queue {
    waiting: Mutex<Waiting>,
    filled: Notify,
}

#[derive(Default)]
struct Waiting {
    /// Keyed in order of arrival.
    handshakes: BTreeMap<u64, BoxFuture<'static, ()>>,
    last: u64,
}

/// Removes its handshake from the queue when dropped.
struct Place<'a> {
    queue: &'a Queue,
    serial: u64,
}

impl HandshakeThreads {
    pub(super) fn start(count: usize) -> Self {
        let runtime = Builder::new_multi_thread()
            .worker_threads(count)
            .thread_name("tls-handshake")
            .build()
            .expect("a runtime without drivers opens no files");
        let queue = Arc::<Queue>::default();
        for _ in 0..count {
            runtime.spawn(queue.clone().start_handshakes());
        }
        Self { queue, _runtime: runtime }
    }

    /// Queues `handshake` and runs it. Returns `None` if the queue overflowed. Dropping the future cancels it.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        handshake: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let (mut result, received) = oneshot::channel();
        let _place = self.queue.push(Box::pin(async move {
            tokio::select! {
                biased;
                () = result.closed() => {}
                output = handshake => drop(result.send(output)),
            }
        }));
        received.await.ok()
    }
}

impl Queue {
    fn push(&self, handshake: BoxFuture<'static, ()>) -> Place<'_> {
        let mut waiting = self.waiting();
        waiting.last += 1;
        let serial = waiting.last;
        waiting.handshakes.insert(serial, handshake);
        if waiting.handshakes.len() > QUEUE_LEN_MAX {
            waiting.handshakes.pop_first();
        }
        drop(waiting);
        self.filled.notify_one();
        Place { queue: self, serial }
    }

    async fn start_handshakes(self: Arc<Self>) {
        loop {
            tokio::task::yield_now().await; // The started handshakes that have input run first.
            let newest = self.waiting().handshakes.pop_last();
            match newest {
                Some((_, handshake)) => drop(tokio::spawn(handshake)),
                None => self.filled.notified().await,
            }
        }
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let _handshake = self.queue.waiting().handshakes.remove(&self.serial);
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::pin::Pin;
    use std::sync::mpsc;

    use futures_util::FutureExt;
    use test_support::PATIENCE;

    use super::*;

    /// Polls a future once, so that its handshake is queued.
    fn queued<F: Future>(future: F) -> Pin<Box<F>> {
        let mut future = Box::pin(future);
        assert!(future.as_mut().now_or_never().is_none());
        future
    }

    /// Keeps one thread busy until the result is dropped.
    pub(in crate::listener) fn occupy(threads: &HandshakeThreads) -> impl Sized {
        let ((start, started), (end, ended)) = (mpsc::channel(), mpsc::channel::<()>());
        let busy = queued(threads.run(async move { (start.send(()), ended.recv()) }));
        started.recv_timeout(PATIENCE).unwrap();
        (end, busy)
    }

    #[test]
    fn started_handshakes_with_input_run_first_and_then_the_newest() {
        let threads = HandshakeThreads::start(1);
        let (step, steps) = mpsc::channel();
        let next_step = || steps.recv_timeout(PATIENCE).unwrap();
        let connect = |client: u32| {
            let (step, (reply, replied)) = (step.clone(), oneshot::channel::<()>());
            let handshake = threads.run(async move {
                step.send(("start", client)).unwrap();
                replied.await.map(|()| step.send(("finish", client)))
            });
            (queued(handshake), reply)
        };
        let [_stalled, (_distant, reply)] = [1, 2].map(|client| {
            let connecting = connect(client);
            assert_eq!(next_step(), ("start", client));
            connecting
        });
        let busy = occupy(&threads);
        let _waiting = [3, 4, 5].map(connect);
        reply.send(()).unwrap();
        drop(busy);
        assert_eq!([(); 4].map(|()| next_step()), [("finish", 2), ("start", 5), ("start", 4), ("start", 3)]);
    }

    #[test]
    fn a_full_queue_drops_its_oldest_handshake() {
        let threads = HandshakeThreads::start(1);
        let _busy = occupy(&threads);
        let mut all: Vec<_> = (0..=QUEUE_LEN_MAX).map(|_| queued(threads.run(async {}))).collect();
        assert_eq!(all[0].as_mut().now_or_never(), Some(None));
        assert_eq!(all[1].as_mut().now_or_never(), None);
    }

    #[test]
    fn a_cancelled_handshake_drops_its_socket() {
        let threads = HandshakeThreads::start(1);
        let connect = || {
            let (socket, client) = mpsc::channel();
            (
                queued(threads.run(async move { (socket.send(()), std::future::pending::<()>().await) })),
                client,
            )
        };
        let (started, client) = connect();
        client.recv_timeout(PATIENCE).unwrap();
        drop(started);
        assert_eq!(client.recv_timeout(PATIENCE), Err(mpsc::RecvTimeoutError::Disconnected));
        let _busy = occupy(&threads);
        let (waiting, client) = connect();
        drop(waiting);
        assert_eq!(client.try_recv(), Err(mpsc::TryRecvError::Disconnected), "it needs no thread");
    }
}

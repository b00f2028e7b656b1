//! A thread with a sandbox. Callers take turns at it, so one with many connections delays another by one job.

use std::collections::{HashMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc;

use futures_channel::oneshot;

use crate::sandbox::Sandbox;

/// Deeply nested text overflows a small stack in the compiler.
const STACK_BYTES: usize = 8 * 1_024 * 1_024;

type Job = Box<dyn FnOnce(&Sandbox) + Send>;

/// Its queue has one job for each connection that waits, with the hash of the job's caller.
#[derive(Clone, Debug)]
pub(crate) struct Worker(mpsc::Sender<(u64, Job)>);

impl Worker {
    pub(crate) fn start(name: &str) -> io::Result<Self> {
        let (sender, jobs) = mpsc::channel();
        std::thread::Builder::new()
            .name(name.to_owned())
            .stack_size(STACK_BYTES)
            .spawn(move || serve(&jobs))?;
        Ok(Self(sender))
    }

    /// Runs `work` on the thread. If this future is dropped first, the work is skipped.
    pub(crate) async fn call<T: Send + 'static>(
        &self,
        caller: &str,
        work: impl FnOnce(&Sandbox) -> T + Send + 'static,
    ) -> T {
        let (sender, result) = oneshot::channel();
        let job = move |sandbox: &Sandbox| {
            if !sender.is_canceled() {
                // The caller may have gone meanwhile.
                let _ = sender.send(work(sandbox));
            }
        };
        let mut hasher = DefaultHasher::new();
        caller.hash(&mut hasher);
        self.0.send((hasher.finish(), Box::new(job))).expect("the thread lives as long as its sender");
        result.await.expect("the thread answers every caller that waits")
    }
}

fn serve(jobs: &mpsc::Receiver<(u64, Job)>) {
    let new_sandbox = || Sandbox::new().expect("the sandbox is made of fixed text, without a limit");
    let mut sandbox = new_sandbox();
    let mut waiting = RoundRobin::new();
    loop {
        for (caller, job) in jobs.try_iter() {
            waiting.push(caller, job);
        }
        let Some(job) = waiting.pop().or_else(|| jobs.recv().ok().map(|(_, job)| job)) else { return };
        // A bug that one script meets fails its caller alone.
        if catch_unwind(AssertUnwindSafe(|| job(&sandbox))).is_err() {
            sandbox = new_sandbox();
        }
    }
}

/// A queue for each caller. No queue is empty.
struct RoundRobin<T> {
    order: VecDeque<u64>,
    queues: HashMap<u64, VecDeque<T>>,
}

impl<T> RoundRobin<T> {
    fn new() -> Self {
        Self { order: VecDeque::new(), queues: HashMap::new() }
    }

    fn push(&mut self, caller: u64, job: T) {
        let queue = self.queues.entry(caller).or_default();
        if queue.is_empty() {
            self.order.push_back(caller);
        }
        queue.push_back(job);
    }

    fn pop(&mut self) -> Option<T> {
        let caller = self.order.pop_front()?;
        let queue = self.queues.get_mut(&caller)?;
        let job = queue.pop_front();
        if queue.is_empty() {
            self.queues.remove(&caller);
        } else {
            self.order.push_back(caller);
        }
        job
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_waits_for_one_job_of_each_other_caller() {
        let mut waiting = RoundRobin::new();
        for (caller, job) in [(1, 'a'), (1, 'b'), (1, 'c'), (2, 'x'), (2, 'y')] {
            waiting.push(caller, job);
        }
        assert_eq!(String::from_iter(std::iter::from_fn(|| waiting.pop())), "axbyc");
    }
}

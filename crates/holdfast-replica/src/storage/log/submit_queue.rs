//! Submits jobs to the disk in order, without holding a lock.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard};

use crate::runtime::env::{Disk, DiskDone, DiskLane, DiskOp};

pub(super) struct Job {
    pub(super) ops: Vec<DiskOp>,
    pub(super) done: DiskDone,
}

/// `submit` may call `done`, which may write to the log again. So the first caller submits all queued jobs, and others
/// only enqueue.
#[derive(Default)]
pub(super) struct SubmitQueue(Mutex<State>);

#[derive(Default)]
struct State {
    jobs: VecDeque<Job>,
    is_flushing: bool,
}

impl SubmitQueue {
    pub(super) fn push(&self, job: Job) {
        self.state().jobs.push_back(job);
    }

    /// Submits all queued jobs, unless another caller is doing so.
    pub(super) fn flush(&self, disk: &dyn Disk) {
        {
            let mut state = self.state();
            if state.is_flushing {
                return;
            }
            state.is_flushing = true;
        }
        while let Some(job) = self.next() {
            disk.submit(DiskLane::Log, job.ops, job.done);
        }
    }

    fn next(&self) -> Option<Job> {
        let mut state = self.state();
        let job = state.jobs.pop_front();
        state.is_flushing = job.is_some();
        job
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("the mutex is not poisoned")
    }
}

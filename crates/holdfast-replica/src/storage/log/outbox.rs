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
pub(super) struct Outbox(Mutex<Line>);

#[derive(Default)]
struct Line {
    jobs: VecDeque<Job>,
    somebody_hands_over: bool,
}

impl Outbox {
    pub(super) fn push(&self, job: Job) {
        self.line().jobs.push_back(job);
    }

    /// Submits all queued jobs, unless another caller is doing so.
    pub(super) fn flush(&self, disk: &dyn Disk) {
        {
            let mut line = self.line();
            if line.somebody_hands_over {
                return;
            }
            line.somebody_hands_over = true;
        }
        while let Some(job) = self.next() {
            disk.submit(DiskLane::Log, job.ops, job.done);
        }
    }

    fn next(&self) -> Option<Job> {
        let mut line = self.line();
        let job = line.jobs.pop_front();
        line.somebody_hands_over = job.is_some();
        job
    }

    fn line(&self) -> MutexGuard<'_, Line> {
        self.0.lock().expect("no holder panics")
    }
}

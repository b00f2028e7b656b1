//! Kills a job, and reports each process that does not die.

use std::collections::HashMap;
use std::time::Duration;

use holdfast_client::Moment;
use holdfast_os::Process;

use super::job::Job;
use super::system::{Delivery, Pid};
use crate::output::exit::note;

/// The message for a process that cannot be signalled.
pub(crate) const OF_ANOTHER_USER: &str = "belongs to another user (sudo?) and cannot be stopped";

/// How long a killed process may take to exit before it is reported.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

/// The processes that were still running at the last SIGKILL.
#[derive(Default)]
pub(crate) struct Survivors {
    by_pid: HashMap<Pid, Survivor>,
}

#[derive(Clone, Copy)]
struct Survivor {
    started: u64,
    /// When it will be reported, or `None` if it or one of its ancestors has been.
    report_at: Option<Moment>,
}

impl Survivors {
    /// Sends SIGKILL to all processes of the job.
    pub(crate) fn kill(&mut self, job: Job<'_>, now: Moment) {
        let mut running = Vec::new();
        job.kill(|process, delivery| running.push((*process, delivery)));
        self.update(running, now).iter().for_each(|message| note(message));
    }

    /// Whether a process that is still running has been reported.
    pub(crate) fn is_any_reported(&self) -> bool {
        self.by_pid.values().any(|survivor| survivor.report_at.is_none())
    }

    /// Replaces the survivors, and returns the messages that are due.
    fn update(&mut self, running: Vec<(Process, Delivery)>, now: Moment) -> Vec<String> {
        let mut before = std::mem::take(&mut self.by_pid);
        let mut messages = Vec::new();
        for (process, delivery) in running {
            let known = before.get(&process.pid).filter(|known| known.started == process.started).copied();
            // A script that cannot be killed starts one command after another, which would flood the log.
            let is_parent_reported = before.get(&process.parent).is_some_and(|it| it.report_at.is_none());
            let report_at = (!is_parent_reported).then(|| now.after(EXIT_TIMEOUT));
            let mut survivor = known.unwrap_or(Survivor { started: process.started, report_at });
            before.insert(process.pid, survivor);
            let problem = match (survivor.report_at, delivery) {
                (Some(_), Delivery::Forbidden) => Some(OF_ANOTHER_USER),
                (Some(at), Delivery::Delivered) if now >= at => Some("is still running after SIGKILL"),
                _ => None,
            };
            if let Some(problem) = problem {
                messages.push(format!("process {process} {problem}: waiting for it to exit"));
                survivor.report_at = None;
            }
            self.by_pid.insert(process.pid, survivor);
        }
        messages
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use holdfast_client::Clock;

    use super::*;

    fn process(pid: Pid, parent: Pid) -> Process {
        let mut process = holdfast_os::own_process().expect("the tests run with /proc");
        (process.pid, process.parent) = (pid, parent);
        process
    }

    #[test]
    fn a_process_that_survives_sigkill_is_reported_once_after_a_delay() {
        let (mut survivors, start, stuck) = (Survivors::default(), Clock::system().now(), process(10, 1));
        let mut update = |seconds| {
            survivors.update(vec![(stuck, Delivery::Delivered)], start.after(Duration::from_secs(seconds)))
        };
        assert_eq!([0, 1].map(|seconds| update(seconds).len()), [0, 0]);
        assert_eq!(
            update(2),
            [format!("process {stuck} is still running after SIGKILL: waiting for it to exit")]
        );
        assert!(update(9).is_empty());
    }

    #[test]
    fn the_later_descendants_of_a_reported_process_are_not_reported() {
        let (mut survivors, now) = (Survivors::default(), Clock::system().now());
        let mut update = |tree: &[(Pid, Pid)]| {
            let running = tree.iter().map(|&(pid, parent)| (process(pid, parent), Delivery::Forbidden));
            survivors.update(running.collect(), now).len()
        };
        assert_eq!(update(&[(10, 1), (11, 10)]), 2);
        assert_eq!(update(&[(10, 1), (12, 10), (13, 12)]), 0);
    }
}

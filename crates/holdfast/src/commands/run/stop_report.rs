//! Tells the user which processes are stopped outside the command's group, or with SIGKILL. One of them may be a
//! service that was meant to keep running. Likewise, a daemon that starts during the stop may be a step that was meant to end.

use std::collections::HashSet;

use holdfast_os::Process;

use super::job::Job;
use super::system::{self, Pid};
use crate::output::exit::note;

/// The maximum number of processes that a message lists.
const LISTED_MAX: usize = 10;

/// Remembers a job's processes, because their names can no longer be read once a signal has ended them.
#[derive(Default)]
pub(crate) struct StopReport {
    running: Vec<Process>,
    /// The processes outside the group that have been reported.
    reported: HashSet<Pid>,
}

impl StopReport {
    /// Must be called before the signals. Other users' processes are left to [`Survivors`](super::survivors::Survivors).
    pub(crate) fn scan(&mut self, job: Job<'_>) {
        let mut found = running(job);
        found.retain(|process| system::may_signal(process.pid));
        // If the watchdog has killed processes before this scan reached them, only the previous scan has their names.
        if job.is_killed_by_watchdog() {
            found.append(&mut self.running);
        }
        found.sort_by_key(Process::start_order);
        found.dedup_by_key(|process| process.start_order());
        self.running = found;
    }

    /// Reports the orphans that have had SIGTERM. An orphan may be a wrapper such as `sudo`, so its descendants are
    /// listed too.
    pub(crate) fn report_terminated(&mut self, mut orphans: Vec<Process>) {
        orphans.retain(|orphan| self.reported.insert(orphan.pid));
        if orphans.is_empty() {
            return;
        }
        for process in &self.running {
            if self.reported.contains(&process.parent) && self.reported.insert(process.pid) {
                orphans.push(*process);
            }
        }
        note(&format!("stopping {}, which the job started outside its process group", list(&orphans)));
    }

    /// Reports the processes of the last scan as killed.
    pub(crate) fn report_killed(&self) {
        if !self.running.is_empty() {
            note(&format!("sent SIGKILL to {}", list(&self.running)));
        }
    }
}

/// Reports the processes that have become daemons during the stop, once the job is gone.
pub(crate) fn report_late_daemons(job: Job<'_>) {
    let mut daemons = Vec::new();
    job.for_each_late_daemon(|process| daemons.push(process));
    daemons.sort_by_key(Process::start_order);
    if !daemons.is_empty() {
        note(&format!("daemons that started during the stop keep running: {}", list(&daemons)));
    }
}

/// The running processes of a job, for a message.
pub(crate) fn list_processes(job: Job<'_>) -> String {
    list(&running(job))
}

fn running(job: Job<'_>) -> Vec<Process> {
    let mut processes = Vec::new();
    job.for_each_running(|process| processes.push(*process));
    processes
}

/// Lists processes for a message. An empty list stands for a group whose members are unknown.
pub(crate) fn list(processes: &[Process]) -> String {
    let names = processes.iter().take(LISTED_MAX).map(Process::to_string).collect::<Vec<_>>().join(", ");
    match processes.len() {
        0 => "the rest of its process group".to_owned(),
        1..=LISTED_MAX => names,
        len => format!("{names} and {} more", len - LISTED_MAX),
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::os::unix::process::CommandExt;
    use std::process::{Child, Command, Stdio};

    use super::*;
    use crate::commands::run::descendants::{Descendants, OtherChildren};
    use crate::commands::run::job::JobState;
    use crate::commands::run::watchdog;

    /// The number of processes that would be reported as killed after `steps` and one more scan. The job is a single
    /// process, which runs until it is killed or awaited.
    fn listed_after(steps: impl FnOnce(&mut StopReport, Job<'_>, &mut Child)) -> usize {
        let state = JobState::new(Descendants::new("unused".to_owned(), OtherChildren::None)).unwrap();
        let mut child = Command::new("cat").stdin(Stdio::piped()).process_group(0).spawn().unwrap();
        let job = state.job(child.id().try_into().unwrap());
        job.mark_succeeded(); // Limits the job to its group, which spares the children of other tests.
        let mut report = StopReport::default();
        steps(&mut report, job, &mut child);
        report.scan(job);
        child.wait().unwrap();
        report.running.len()
    }

    #[test]
    fn a_late_scan_keeps_the_processes_that_the_watchdog_has_killed() {
        let listed = listed_after(|report, job, child| {
            report.scan(job);
            watchdog::kill(job);
            child.wait().unwrap();
        });
        assert_eq!(listed, 1);
    }

    #[test]
    fn late_scans_add_a_new_process_once() {
        let listed = listed_after(|report, job, _| {
            job.mark_killed_by_watchdog();
            report.scan(job);
        });
        assert_eq!(listed, 1);
    }

    #[test]
    fn a_process_that_exits_before_the_watchdog_kills_it_is_not_listed() {
        let listed = listed_after(|report, job, child| {
            report.scan(job);
            job.mark_stopped_by_watchdog();
            child.wait().unwrap();
        });
        assert_eq!(listed, 0);
    }
}

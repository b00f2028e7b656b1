//! Signals the processes of a job: the command's group and, on Linux, its other [descendants](super::descendants).
//!
//! The supervisor and the watchdog both stop a job through this module. They share its progress in memory, so the job
//! gets one graceful signal, whichever of them acts first. The watchdog is a forked child, so the methods of [`Job`]
//! neither allocate nor take a lock, except for [`Job::background`].

use std::ffi::c_int;
use std::io;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;

use holdfast_os::Process;

use super::descendants::Descendants;
use super::system::{self, Delivery, Pid};

/// The state of a job that the supervisor shares with its watchdog. It must be created before the watchdog is forked.
#[derive(Clone)]
pub(crate) struct JobState {
    stage: &'static AtomicU64,
    group_state: &'static AtomicU64,
    /// Not zero once the watchdog has begun to stop the job.
    watchdog_stop: &'static AtomicU64,
    /// Not zero once the watchdog is about to send SIGKILL.
    watchdog_kill: &'static AtomicU64,
    /// `None` if only the group can be supervised.
    descendants: Option<Descendants>,
}

/// How far the graceful stop has come. Without `/proc`, the job is only the group at every stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Running,
    /// Some processes of the group have had a termination signal, but not the whole group.
    PartlySignalled,
    GroupSignalled,
    /// The command has exited with 0 before any stop, and no work is awaited. From here on, the job is only the group.
    Succeeded,
    LeftoversSignalled,
}

/// Whether the group's id still means the command's group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum GroupState {
    /// The id cannot be reused, because the main process has not been reaped.
    Reserved,
    /// The id can be reused as soon as the group is empty.
    MainReaped,
    Gone,
}

/// Which processes get a forwarded signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Recipients {
    Group,
    MainProcess,
}

impl JobState {
    pub(crate) fn new(descendants: Option<Descendants>) -> io::Result<Self> {
        let words = system::shared_words(4)?;
        Ok(Self {
            stage: &words[0],
            group_state: &words[1],
            watchdog_stop: &words[2],
            watchdog_kill: &words[3],
            descendants,
        })
    }

    /// The [tag](Descendants::command_tag) that the command must set before exec.
    pub(crate) fn command_tag(&self) -> Option<u64> {
        self.descendants.as_ref().map(Descendants::command_tag)
    }

    /// Records that a child of this process is not part of the job.
    pub(crate) fn exclude(&self, pid: Pid) {
        self.descendants.iter().for_each(|descendants| descendants.exclude(pid));
    }

    /// The job whose main process has this id.
    pub(crate) fn job(&self, main: Pid) -> Job<'_> {
        Job { main, state: self }
    }
}

/// A command that has started, with everything that it has started in turn, except for daemons.
#[derive(Clone, Copy)]
pub(crate) struct Job<'a> {
    /// The id of the main process, and of its group.
    pub(crate) main: Pid,
    state: &'a JobState,
}

impl Job<'_> {
    /// Records that the main process has been reaped, after which its id may be reused.
    pub(crate) fn mark_main_reaped(self) {
        self.state.group_state.fetch_max(GroupState::MainReaped as u64, SeqCst);
    }

    /// Limits the job to its group, unless a stop has begun.
    pub(crate) fn mark_succeeded(self) {
        self.advance(Stage::Running, Stage::Succeeded);
    }

    /// Records that the watchdog is stopping the job, because the supervisor did not do so in time.
    pub(crate) fn mark_stopped_by_watchdog(self) {
        self.state.watchdog_stop.store(1, SeqCst);
    }

    pub(crate) fn is_stopped_by_watchdog(self) -> bool {
        self.state.watchdog_stop.load(SeqCst) != 0
    }

    /// Must be called before the watchdog's SIGKILL, so that the supervisor knows that a scan may be incomplete.
    pub(crate) fn mark_killed_by_watchdog(self) {
        self.state.watchdog_kill.store(1, SeqCst);
    }

    pub(crate) fn is_killed_by_watchdog(self) -> bool {
        self.state.watchdog_kill.load(SeqCst) != 0
    }

    /// Sends a signal that does not begin a stop. Signal 0 only tests the permission.
    pub(crate) fn signal(self, recipients: Recipients, signal: c_int) -> Delivery {
        match recipients {
            Recipients::Group => {
                self.group().map_or(Delivery::Gone, |group| system::signal_group(group, signal))
            }
            Recipients::MainProcess if self.is_main_reaped() => Delivery::Gone,
            Recipients::MainProcess => system::signal_child(self.main, signal),
        }
    }

    /// Must be called before a signal that can end a process. During a stop, it keeps the steps of a `trap` handler in
    /// the job, because the signal may kill the handler.
    pub(crate) fn prepare_further_signal(self) {
        if let (Stage::PartlySignalled | Stage::GroupSignalled, Some(descendants)) =
            (self.stage(), &self.state.descendants)
        {
            self.for_each(|_| ()); // Finds the daemons that have already detached.
            descendants.forbid_new_daemons();
        }
    }

    /// Forwards a termination signal that this process has received.
    pub(crate) fn forward_termination(self, recipients: Recipients, signal: c_int) -> Delivery {
        self.prepare_further_signal();
        match recipients {
            Recipients::Group => {
                self.begin_stop(Stage::GroupSignalled, |_| false);
                self.advance(Stage::PartlySignalled, Stage::GroupSignalled);
            }
            Recipients::MainProcess => {
                self.begin_stop(Stage::PartlySignalled, |process| process.pid == self.main);
            }
        }
        self.signal_and_resume(recipients, signal)
    }

    /// Begins a stop after Ctrl-C has killed the main process. The rest of the group has had that SIGINT too, and a
    /// process that handles it must not get a second signal.
    pub(crate) fn terminate_after_ctrl_c(self) {
        let handles_sigint = |process: &Process| process.group == self.main && process.handles(libc::SIGINT);
        let mut is_handled = false;
        self.for_each_running(|process| is_handled |= handles_sigint(process));
        if is_handled {
            self.begin_stop(Stage::PartlySignalled, handles_sigint);
        } else {
            self.terminate();
        }
    }

    /// Sends SIGTERM to the processes of the group that have not had a termination signal yet.
    pub(crate) fn terminate(self) {
        if self.begin_stop(Stage::GroupSignalled, |_| false)
            || self.advance(Stage::Succeeded, Stage::LeftoversSignalled)
        {
            self.signal_and_resume(Recipients::Group, libc::SIGTERM);
        } else if self.stage() == Stage::PartlySignalled {
            self.terminate_each(|_| (), |_, process| process.group == self.main);
            self.advance(Stage::PartlySignalled, Stage::GroupSignalled);
        }
    }

    /// Sends SIGTERM to the processes that have lost their parent, which would otherwise have passed the signal on.
    /// The system does not report an adoption, so call this regularly during a stop. It reports the recipients that
    /// are outside the group.
    pub(crate) fn terminate_orphans(self, report: impl FnMut(&Process)) {
        match (self.stage(), &self.state.descendants) {
            (Stage::GroupSignalled, Some(_)) => self.terminate_each(report, |descendants, process| {
                let is_in_group = process.group == self.main;
                if is_in_group {
                    descendants.mark_signalled(process); // It may still leave the group.
                }
                !is_in_group && descendants.is_adopted(process)
            }),
            // Until the main process exits, it manages the others itself.
            (Stage::PartlySignalled, Some(_)) if self.is_main_reaped() => {
                self.terminate_each(report, Descendants::is_adopted);
            }
            (Stage::PartlySignalled, None)
                if self.is_main_reaped() && self.advance(Stage::PartlySignalled, Stage::GroupSignalled) =>
            {
                self.signal_and_resume(Recipients::Group, libc::SIGTERM);
            }
            _ => {}
        }
    }

    /// Sends SIGKILL to every process, and reports each one that was still running. A process may fork before the
    /// signal reaches it, so repeat the call until the job is gone.
    pub(crate) fn kill(self, mut report: impl FnMut(&Process, Delivery)) {
        self.begin_stop(Stage::GroupSignalled, |_| false);
        self.state.descendants.iter().for_each(Descendants::forbid_new_daemons);
        self.signal(Recipients::Group, libc::SIGKILL);
        self.for_each_running(|process| {
            report(process, Delivery::of(holdfast_os::signal_process(process, libc::SIGKILL)));
        });
    }

    /// Whether one scan finds no running process. It can miss a process whose parent exits during the scan.
    pub(crate) fn is_gone(self) -> bool {
        let (mut is_any_running, mut has_group_zombie) = (false, false);
        self.for_each(|process| {
            is_any_running |= !process.is_zombie;
            has_group_zombie |= process.is_zombie && process.group == self.main;
        });
        // The group may have members that `/proc` does not show, but zombies also keep it in existence.
        !is_any_running && (has_group_zombie || self.group().is_none())
    }

    /// The running processes of a job that has not been stopped, or `None` if it [is gone](Job::is_gone). Each call decides
    /// again which processes are daemons, because `setsid CMD &` often detaches only after its script has exited.
    pub(crate) fn background(self) -> Option<Vec<Process>> {
        let found = self.state.descendants.iter().flat_map(|descendants| descendants.peek(self.group()));
        let (zombies, running): (Vec<_>, Vec<_>) = found.partition(|process| process.is_zombie);
        let has_group_zombie = zombies.iter().any(|zombie| zombie.group == self.main);
        (!running.is_empty() || (!has_group_zombie && self.has_group())).then_some(running)
    }

    /// Whether any process is left in the command's group.
    pub(crate) fn has_group(self) -> bool {
        self.group().is_some()
    }

    /// Visits the processes that have not exited. Without `/proc`, it visits none.
    pub(crate) fn for_each_running(self, mut visit: impl FnMut(&Process)) {
        self.for_each(|process| {
            if !process.is_zombie {
                visit(&process);
            }
        });
    }

    /// Visits the running processes that have left the job by becoming daemons during its stop.
    pub(crate) fn for_each_late_daemon(self, visit: impl FnMut(Process)) {
        if let Some(descendants) = &self.state.descendants {
            descendants.for_each_late_daemon(self.group(), visit);
        }
    }

    fn for_each(self, mut visit: impl FnMut(Process)) {
        let Some(descendants) = &self.state.descendants else { return };
        // If `/proc` cannot be listed, the group is still signalled and awaited.
        let _ = match (self.stage(), self.group()) {
            (Stage::Running | Stage::PartlySignalled | Stage::GroupSignalled, group) => {
                descendants.for_each(group, visit)
            }
            (Stage::Succeeded | Stage::LeftoversSignalled, None) => Ok(()),
            (Stage::Succeeded | Stage::LeftoversSignalled, Some(group)) => {
                holdfast_os::for_each_process(|process| {
                    if process.group == group {
                        visit(process);
                    }
                })
            }
        };
    }

    /// Records which processes belong to the job, while their parents are still alive, and which of them get their
    /// signal from elsewhere. Returns false if a stop had already begun or the command has succeeded.
    fn begin_stop(self, next: Stage, is_signalled: impl Fn(&Process) -> bool) -> bool {
        if let (Stage::Running, Some(descendants)) = (self.stage(), &self.state.descendants) {
            self.for_each_running(|process| {
                let gets_group_signal = next == Stage::GroupSignalled && process.group == self.main;
                descendants.prepare_first_signal(process, gets_group_signal || is_signalled(process));
                if is_signalled(process) {
                    descendants.mark_signalled(process);
                }
            });
            descendants.record_signal();
        }
        self.advance(Stage::Running, next)
    }

    /// Sends SIGTERM to each selected process, unless it has had a termination signal.
    fn terminate_each(
        self,
        mut report: impl FnMut(&Process),
        is_selected: impl Fn(&Descendants, &Process) -> bool,
    ) {
        let Some(descendants) = &self.state.descendants else { return };
        let awaits_signal = |process: &Process| {
            !descendants.is_signalled(process)
                && (process.group != self.main || self.stage() != Stage::GroupSignalled)
        };
        let mut is_first = true;
        self.for_each_running(|process| {
            if !is_selected(descendants, process) || descendants.is_signalled(process) {
                return;
            }
            // A child that is first seen after its parent's signal would be taken for the command of a `trap` handler.
            if std::mem::take(&mut is_first) {
                self.for_each(|process| descendants.keep_in_job(&process, awaits_signal));
            }
            if descendants.mark_signalled(process) {
                descendants.record_signal();
                // A process that cannot be signalled is reported at the kill time.
                if holdfast_os::signal_process(process, libc::SIGTERM).is_ok() && process.group != self.main {
                    report(process);
                }
                let _ = holdfast_os::signal_process(process, libc::SIGCONT);
            }
        });
    }

    fn signal_and_resume(self, recipients: Recipients, signal: c_int) -> Delivery {
        let delivery = self.signal(recipients, signal);
        if delivery != Delivery::Forbidden {
            self.signal(Recipients::Group, libc::SIGCONT); // A stopped process would not handle the signal.
        }
        delivery
    }

    /// The id of the command's group, or `None` once the group has been empty.
    fn group(self) -> Option<Pid> {
        let state = self.state.group_state;
        // After the main process was reaped, a process with its id proves that the id has been reused.
        if state.load(SeqCst) == GroupState::MainReaped as u64
            && (system::is_group_gone(self.main) || system::process_exists(self.main))
        {
            state.store(GroupState::Gone as u64, SeqCst);
        }
        (state.load(SeqCst) != GroupState::Gone as u64).then_some(self.main)
    }

    fn is_main_reaped(self) -> bool {
        self.state.group_state.load(SeqCst) != GroupState::Reserved as u64
    }

    fn stage(self) -> Stage {
        let word = self.state.stage.load(SeqCst);
        let later =
            [Stage::PartlySignalled, Stage::GroupSignalled, Stage::Succeeded, Stage::LeftoversSignalled];
        later.into_iter().find(|stage| *stage as u64 == word).unwrap_or(Stage::Running)
    }

    /// Returns whether this call has changed the stage.
    fn advance(self, from: Stage, to: Stage) -> bool {
        self.state.stage.compare_exchange(from as u64, to as u64, SeqCst, SeqCst).is_ok()
    }
}

//! Watching over a running command: its end, its lease, the signals for it.

use std::ffi::c_int;
use std::process::ExitStatus;
use std::time::Duration;

use holdfast_client::{Clock, Guard, LeaseState, Moment};

use super::lease::LastMoments;
use super::say;
use super::sentinel::Sentinel;
use super::signals::{Signals, asks_to_end};
use super::system::{self, Change, Pid, Reach, Stopping};
use super::terminal::Terminal;

/// How often to look for the last of a group: those that are not children of ours end without our being told.
const LOOK_AGAIN: Duration = Duration::from_millis(50);

/// Of a command that no signal reaches.
const OF_ANOTHER_USER: &str = "belongs to another user (sudo?) and cannot be stopped";

/// How a command and its group have ended.
pub(crate) struct Ended {
    pub(crate) status: ExitStatus,
    /// The group was stopped because the lock was about to be lost, or was.
    pub(crate) lost: bool,
}

/// A command that runs under a lock, as the leader of its group.
pub(crate) struct Supervision<'a> {
    pub(crate) group: Pid,
    pub(crate) guard: &'a Guard,
    pub(crate) clock: &'a Clock,
    pub(crate) terminal: Option<&'a Terminal>,
    /// How long the group may take to end after it was told to.
    pub(crate) kill_after: Duration,
    /// Ends the group in time if this program cannot. None where the system gives no process for it.
    sentinel: Option<Sentinel>,
    progress: Progress,
}

#[derive(Default)]
struct Progress {
    /// The command's own, once it is over. Others of its group may live on.
    status: Option<ExitStatus>,
    lost: bool,
    told_to_stop: bool,
    kill_at: Option<Moment>,
    killed: bool,
    /// The deadline before which the command should have been stopped, and could not be.
    unstoppable: Option<Moment>,
    /// The command is stopped until SIGCONT comes, from a shell or from whoever has stopped it.
    is_suspended: bool,
    /// The command was continued together with this program, whose SIGCONT is still to be taken note of.
    is_resumed: bool,
}

impl<'a> Supervision<'a> {
    pub(crate) fn new(
        group: Pid,
        guard: &'a Guard,
        clock: &'a Clock,
        terminal: Option<&'a Terminal>,
        kill_after: Duration,
        sentinel: Option<Sentinel>,
    ) -> Self {
        Self { group, guard, clock, terminal, kill_after, sentinel, progress: Progress::default() }
    }

    /// Returns when no process of the group is left.
    pub(crate) async fn run(mut self, signals: &mut Signals) -> Ended {
        let mut standing = self.guard.watch();
        loop {
            self.heed_children();
            if let (Some(status), true) = (self.progress.status, system::is_group_gone(self.group)) {
                if let Some(sentinel) = self.sentinel.take() {
                    sentinel.dismiss();
                }
                return Ended { status, lost: self.progress.lost || self.is_late() };
            }
            self.heed_orphans();
            self.heed_lease();
            self.kill_if_due();
            let wake_at = self.wake_at();
            tokio::select! {
                happening = signals.next_or_child() => {
                    if let Some(number) = happening {
                        self.pass_on(number);
                    }
                }
                Ok(()) = standing.changed() => {}
                () = self.clock.sleep_until(wake_at.unwrap_or_else(|| self.clock.now())), if wake_at.is_some() => {}
                () = tokio::time::sleep(LOOK_AGAIN), if self.progress.status.is_some() => {}
            }
        }
    }

    /// Takes note of the children that have ended or stopped: the command, and orphans of its making.
    fn heed_children(&mut self) {
        while let Some((pid, change)) = system::next_change() {
            match change {
                Change::Ended(status) if pid == self.group => self.progress.status = Some(status),
                Change::Stopped(signal) if pid == self.group => self.heed_stop(signal),
                Change::Ended(_) | Change::Stopped(_) => {}
            }
        }
    }

    /// Once the command is over, the rest of its group has to end too. The lock is held until then.
    fn heed_orphans(&mut self) {
        if self.progress.status.is_some() && !self.progress.told_to_stop {
            let kill_at = self.clock.now().after(self.kill_after);
            if self.tell_to_stop(libc::SIGTERM, kill_at) == Reach::Forbidden {
                say(&format!(
                    "what the command has left behind {OF_ANOTHER_USER}: the lock is held until it ends"
                ));
            }
        }
    }

    /// Stops the group in time if the lease is not renewed, and at once if it is lost already.
    fn heed_lease(&mut self) {
        let now = self.clock.now();
        match self.guard.state() {
            LeaseState::Held { deadline } => {
                let LastMoments { terminate_at, kill_at } = self.last_moments(deadline);
                if !self.progress.lost && self.progress.unstoppable != Some(deadline) && now >= terminate_at {
                    self.stop_in_time(deadline, kill_at);
                }
                let (group, is_told) = (self.group, self.progress.lost);
                if let Some(sentinel) = &mut self.sentinel {
                    sentinel.order(group, LastMoments { terminate_at, kill_at }, is_told);
                }
            }
            LeaseState::Lost(reason) => {
                let reach = self.tell_to_stop(libc::SIGTERM, now);
                if !self.progress.lost {
                    say(&match reach {
                        Reach::Forbidden => format!(
                            "the lock is lost ({reason}), and the command {OF_ANOTHER_USER}: it goes on without the lock"
                        ),
                        Reach::Somebody | Reach::Nobody => {
                            format!("the lock is lost ({reason}): the command is killed")
                        }
                    });
                }
                self.progress.lost = true;
            }
            LeaseState::Released => {}
        }
    }

    /// The last moments of the lease have come. A command that cannot be stopped keeps it for as long as it can be had: a
    /// renewal may still succeed.
    fn stop_in_time(&mut self, deadline: Moment, kill_at: Moment) {
        let is_at_most = self.guard.latest().is_some_and(|latest| latest <= deadline);
        let why = match is_at_most {
            true => "the longest hold is nearly over",
            false => "the lease could not be renewed in time",
        };
        if self.tell_to_stop(libc::SIGTERM, kill_at) == Reach::Forbidden {
            say(&format!("{why}, and the command {OF_ANOTHER_USER}: it goes on, and so do the renewals"));
            self.progress.unstoppable = Some(deadline);
        } else {
            say(&format!("{why}: the command is told to stop"));
            self.progress.lost = true;
        }
    }

    fn last_moments(&self, deadline: Moment) -> LastMoments {
        LastMoments::before(deadline, self.guard.ttl(), self.kill_after)
    }

    /// Whether this program has been stopped beyond the last moments of the lease: the sentinel has done its work.
    fn is_late(&self) -> bool {
        match self.guard.state() {
            LeaseState::Held { deadline } => self.clock.now() >= self.last_moments(deadline).kill_at,
            LeaseState::Lost(_) => true,
            LeaseState::Released => false,
        }
    }

    /// Tells the group to stop, and when it will be killed at the latest.
    fn tell_to_stop(&mut self, signal: c_int, kill_at: Moment) -> Reach {
        self.progress.told_to_stop = true;
        if self.progress.killed {
            return Reach::Somebody;
        }
        let reach = system::signal_group(self.group, signal);
        if reach != Reach::Forbidden {
            system::signal_group(self.group, libc::SIGCONT); // A stopped process would not hear it.
            self.progress.kill_at = Some(self.progress.kill_at.map_or(kill_at, |before| before.min(kill_at)));
        }
        reach
    }

    fn kill_if_due(&mut self) {
        let is_due = self.progress.kill_at.is_some_and(|kill_at| self.clock.now() >= kill_at);
        if is_due && !self.progress.killed {
            if system::signal_group(self.group, libc::SIGKILL) == Reach::Forbidden {
                say(&format!("what is left of the command {OF_ANOTHER_USER}: it goes on"));
            }
            self.progress.killed = true;
        }
    }

    /// When the clock alone makes something due; none if nothing does.
    fn wake_at(&self) -> Option<Moment> {
        let kill_at = self.progress.kill_at.filter(|_| !self.progress.killed);
        let terminate_at = match self.guard.state() {
            LeaseState::Held { deadline }
                if !self.progress.lost && self.progress.unstoppable != Some(deadline) =>
            {
                Some(self.last_moments(deadline).terminate_at)
            }
            _ => None,
        };
        kill_at.into_iter().chain(terminate_at).min()
    }

    /// Passes a signal on to the whole group.
    fn pass_on(&mut self, number: c_int) {
        let reach = match asks_to_end(number) {
            true => self.tell_to_stop(number, self.clock.now().after(self.kill_after)),
            false if number == libc::SIGCONT && std::mem::take(&mut self.progress.is_suspended) => {
                self.terminal.map(|terminal| terminal.hand_to(self.group));
                return self.go_on();
            }
            // The command goes on already. By now it may have been stopped anew.
            false if number == libc::SIGCONT && std::mem::take(&mut self.progress.is_resumed) => return,
            false => system::signal_group(self.group, number),
        };
        if reach == Reach::Forbidden {
            say(&format!(
                "signal {number} does not reach the command, which {OF_ANOTHER_USER}: it goes on under the lock"
            ));
        }
    }

    /// The command was stopped. In a session with a terminal this is job control: the command may be asking for the terminal;
    /// otherwise all of the job stops, so that its shell takes over, until it is continued.
    fn heed_stop(&mut self, signal: c_int) {
        let Some(terminal) = self.terminal else { return };
        let wants_terminal = [libc::SIGTTIN, libc::SIGTTOU].contains(&signal);
        if wants_terminal && terminal.hand_to(self.group) {
            return self.go_on();
        }
        let had_terminal = terminal.take_from(self.group);
        system::stop(Stopping::Job);
        // Where there is no shell, Ctrl-Z means nothing. Whoever has stopped the command in another way has to continue it.
        self.progress.is_suspended = signal != libc::SIGTSTP;
        if !self.progress.is_suspended {
            if had_terminal {
                terminal.hand_to(self.group);
            }
            self.go_on();
            self.progress.is_resumed = true;
        }
    }

    /// Continues the command, unless the lease has not outlived the time that this program was stopped for.
    fn go_on(&self) {
        let deadline = self.guard.deadline();
        if deadline.is_some_and(|deadline| self.clock.now() < self.last_moments(deadline).terminate_at) {
            system::signal_group(self.group, libc::SIGCONT);
        }
    }
}

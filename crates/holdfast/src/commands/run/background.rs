//! Decides how long the background processes of a successful command may keep the lock.

use std::time::Duration;

use holdfast_client::Moment;
use holdfast_os::Process;

use super::helpers::is_helper;
use super::stop_report::list;
use super::system::Pid;
use crate::output::duration;
use crate::output::exit::note;

/// How long after the command's exit its helpers are stopped, and a longer wait is reported.
const SHORT_WAIT: Duration = Duration::from_secs(10);

/// What the release waits for after a successful command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Awaited {
    /// The command's group, for `--kill-after`. A service that has exited must not delay its successor.
    Group,
    /// The whole job, until the limit of `--background-wait` if there is one.
    Job { limit: Option<Duration> },
}

/// The wait for a job's background processes, any of which may still be working.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BackgroundWait {
    short_end: Moment,
    limit: Option<Moment>,
    is_reported: bool,
}

/// The last part of a wait, after which the rest of the group is stopped and the command's success stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Drain {
    pub(super) until: Moment,
    limit: DrainLimit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DrainLimit {
    KillAfter,
    BackgroundWait,
    Helpers,
}

impl BackgroundWait {
    pub(super) fn new(exited_at: Moment, limit: Option<Duration>) -> Self {
        Self {
            short_end: exited_at.after(SHORT_WAIT),
            limit: limit.map(|limit| exited_at.after(limit)),
            is_reported: false,
        }
    }

    /// Returns how the wait ends, once it has reached its limit or only helpers are running. `running` is empty if the
    /// group has members that cannot be listed.
    pub(super) fn check(&mut self, running: &[Process], group: Pid, now: Moment) -> Option<Drain> {
        if !running.is_empty() && running.iter().all(is_helper) {
            return Some(match self.limit.filter(|limit| *limit < self.short_end) {
                Some(until) => Drain { until, limit: DrainLimit::BackgroundWait },
                None => Drain { until: self.short_end, limit: DrainLimit::Helpers },
            });
        }
        if let Some(until) = self.limit.filter(|limit| now >= *limit) {
            let outside: Vec<_> = running.iter().filter(|process| process.group != group).copied().collect();
            if !outside.is_empty() {
                note(&format!(
                    "--background-wait has ended, so these processes outside the command's group keep running without the lock: {}",
                    list(&outside)
                ));
            }
            return Some(Drain { until, limit: DrainLimit::BackgroundWait });
        }
        if now >= self.short_end && !std::mem::replace(&mut self.is_reported, true) {
            note(&format!(
                "the command succeeded, but the lock stays held until its background processes exit: {}. To avoid the wait, stop background \
                 processes in the script, start a service with setsid, or set a limit with --background-wait",
                list(running)
            ));
        }
        None
    }

    /// Whether the wait has already lasted long, so that frequent scans would only waste CPU time.
    pub(super) fn is_long(self) -> bool {
        self.is_reported
    }

    pub(super) fn limit(self) -> Option<Moment> {
        self.limit
    }
}

impl Drain {
    pub(super) fn for_kill_after(until: Moment) -> Self {
        Self { until, limit: DrainLimit::KillAfter }
    }

    /// Why the processes that remain at the end are stopped.
    pub(super) fn why(self) -> String {
        let limit = match self.limit {
            DrainLimit::KillAfter => "--kill-after".into(),
            DrainLimit::BackgroundWait => "--background-wait".into(),
            DrainLimit::Helpers => duration::text_of(SHORT_WAIT),
        };
        format!("its background processes did not finish within {limit}")
    }
}

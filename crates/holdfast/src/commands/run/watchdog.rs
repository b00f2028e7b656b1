//! A second process that ends the command in time if `holdfast lock` itself is killed or stopped.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

use holdfast_client::{Clock, Moment};

use super::job::{Job, JobState, Recipients};
use super::lease::StopTimes;
use super::system::{self, Delivery, Pid};

/// The longest sleep between two reads of the clock, which runs during a suspension.
const SLICE: Duration = Duration::from_millis(250);
/// The interval between two scans of the processes while the job is being stopped.
const POLL_EVERY: Duration = Duration::from_millis(50);
/// How long the watchdog may take to exit, and how often that is checked.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);
const EXIT_POLL_EVERY: Duration = Duration::from_millis(1);

/// The process group, and the times of SIGTERM and SIGKILL in nanoseconds since boot. It fits into one atomic pipe
/// write.
type Schedule = [u64; 3];
const SCHEDULE_LEN: usize = size_of::<Schedule>();
/// Tells the watchdog to exit.
const DISMISSED: Schedule = [0; 3];

/// The pipe to the watchdog. If it closes without [`Watchdog::dismiss`], the watchdog kills the group.
pub(crate) struct Watchdog {
    pub(crate) pid: Pid,
    pipe: io::PipeWriter,
    sent: Schedule,
}

impl Watchdog {
    /// Starts the process in its own session, so that signals for this program's group do not reach it.
    pub(crate) fn start(clock: &Clock, state: &JobState) -> io::Result<Self> {
        let (reader, writer) = io::pipe()?;
        let pid = system::fork_detached(OwnedFd::from(reader), |reader| watch(reader, clock, state))?;
        state.exclude(pid);
        Ok(Self { pid, pipe: writer, sent: DISMISSED })
    }

    /// A function that the child calls before exec to register its group. So the command never runs unwatched.
    pub(crate) fn registration(&self, times: StopTimes) -> impl Fn() + Send + Sync + use<> {
        let pipe = self.pipe.as_raw_fd();
        move || system::write_words(pipe, &schedule(system::own_pid(), times))
    }

    /// Sets the times of the signals.
    pub(crate) fn set_times(&mut self, group: Pid, times: StopTimes) {
        self.notify(schedule(group, times));
    }

    /// Ends the watchdog, once the job is gone.
    pub(crate) fn dismiss(mut self) {
        self.notify(DISMISSED);
    }

    fn notify(&mut self, schedule: Schedule) {
        if self.sent != schedule || schedule == DISMISSED {
            self.sent = schedule;
            // If the watchdog is gone, this program still supervises the command.
            let _ = self.pipe.write_all(&schedule.map(u64::to_ne_bytes).concat());
        }
    }
}

/// Reaps a watchdog whose pipe has been closed, because process 1 of a container may never do that. It gives up on a
/// watchdog that does not exit in time, for example because it is suspended.
pub(crate) async fn reap(pid: Pid) {
    let exit = async {
        while !system::try_reap(pid) {
            tokio::time::sleep(EXIT_POLL_EVERY).await;
        }
    };
    let _ = tokio::time::timeout(EXIT_TIMEOUT, exit).await;
}

fn schedule(group: Pid, StopTimes { terminate_at, kill_at }: StopTimes) -> Schedule {
    // The watchdog acts a little later, so normally this program sends the signals.
    let terminate_at = terminate_at.after(kill_at.since(terminate_at) / 4);
    [u64::try_from(group).unwrap_or_default(), nanos(terminate_at), nanos(kill_at)]
}

fn nanos(moment: Moment) -> u64 {
    u64::try_from(moment.since_boot().as_nanos()).unwrap_or(u64::MAX)
}

/// The watchdog's main loop. It runs after a fork, so it must neither allocate nor take a lock.
fn watch(pipe: OwnedFd, clock: &Clock, state: &JobState) {
    let mut pipe = File::from(pipe);
    let [mut group, mut terminate_at, mut kill_at] = DISMISSED;
    loop {
        let job = Pid::try_from(group).ok().filter(|group| *group != 0).map(|group| state.job(group));
        let now = nanos(clock.now());
        let until = |moment: u64| Duration::from_nanos(moment.saturating_sub(nanos(clock.now())));
        let pause = match job {
            None => SLICE,
            Some(_) if now < terminate_at => until(terminate_at).min(SLICE),
            Some(job) if now < kill_at => {
                terminate(job);
                until(kill_at).min(POLL_EVERY)
            }
            Some(job) => match kill(job) {
                Some(pause) => pause,
                None => return,
            },
        };
        if !system::is_readable(&pipe, pause) {
            continue;
        }
        let mut bytes = [0; SCHEDULE_LEN];
        if pipe.read_exact(&mut bytes).is_err() {
            // This program is dead, so its orphans have gone to another parent and cannot be found.
            if let Some(job) = job {
                job.signal(Recipients::Group, libc::SIGKILL);
            }
            return;
        }
        let word = |at: usize| {
            let mut word = [0; 8];
            word.copy_from_slice(&bytes[at * 8..at * 8 + 8]);
            u64::from_ne_bytes(word)
        };
        [group, terminate_at, kill_at] = [word(0), word(1), word(2)];
        if [group, terminate_at, kill_at] == DISMISSED {
            return;
        }
    }
}

/// Does what the supervisor would do to stop the job gracefully. Signals that it has already sent are not repeated.
fn terminate(job: Job<'_>) {
    if take_over(job) {
        job.terminate();
        job.terminate_orphans(|_| ());
    }
}

/// Kills the job. Returns how long to wait before trying again, or `None` if the job is gone.
pub(super) fn kill(job: Job<'_>) -> Option<Duration> {
    if take_over(job) {
        job.mark_killed_by_watchdog();
    }
    let mut pause = SLICE;
    job.kill(|_, delivery| {
        if delivery != Delivery::Forbidden {
            pause = POLL_EVERY;
        }
    });
    // The second scan finds a process whose parent exited during the first one.
    (!(0..2).all(|_| job.is_gone())).then_some(pause)
}

/// Tells the supervisor that the job counts as stopped. Returns false instead if the command cannot be signalled: it
/// keeps running, and a late renewal may still save its lock.
fn take_over(job: Job<'_>) -> bool {
    let is_stoppable = job.signal(Recipients::Group, 0) != Delivery::Forbidden;
    if is_stoppable {
        job.mark_stopped_by_watchdog();
    }
    is_stoppable
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `holdfast` may be suspended right after the command's exec, before it can send the watchdog another schedule.
    #[test]
    fn the_registration_alone_schedules_sigterm_before_sigkill() {
        let (mut reader, writer) = io::pipe().unwrap();
        let start = Clock::from_fn(|| Duration::ZERO).now();
        let [terminate_at, kill_at] = [100, 500].map(|nanos| start.after(Duration::from_nanos(nanos)));
        let watchdog = Watchdog { pid: 0, pipe: writer, sent: DISMISSED };
        watchdog.registration(StopTimes { terminate_at, kill_at })();
        let mut bytes = [0; SCHEDULE_LEN];
        reader.read_exact(&mut bytes).unwrap();
        assert_eq!(bytes[..], [u64::from(std::process::id()), 200, 500].map(u64::to_ne_bytes).concat());
    }
}

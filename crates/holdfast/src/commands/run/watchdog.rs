//! A second process that ends the command in time if `holdfast lock` itself is killed or stopped.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

use holdfast_client::{Clock, Moment};

use super::lease::StopTimes;
use super::system::{self, Pid};

/// The longest sleep between two reads of the clock, which runs during a suspension.
const SLICE: Duration = Duration::from_millis(250);

/// The process group, and the times of SIGTERM and SIGKILL in nanoseconds since boot. It fits into one atomic pipe
/// write.
type Schedule = [u64; 3];
const SCHEDULE_LEN: usize = size_of::<Schedule>();
/// Tells the watchdog to exit.
const DISMISSED: Schedule = [0; 3];

/// The pipe to the watchdog. If it closes without [`Watchdog::dismiss`], the watchdog kills the group.
pub(crate) struct Watchdog {
    pipe: io::PipeWriter,
    sent: Schedule,
}

impl Watchdog {
    /// Starts the process in its own session, so that signals for this program's group do not reach it.
    pub(crate) fn start(clock: &Clock) -> io::Result<Self> {
        let (reader, writer) = io::pipe()?;
        let clock = clock.clone();
        system::fork_detached(OwnedFd::from(reader), move |reader| watch(reader, &clock))?;
        Ok(Self { pipe: writer, sent: DISMISSED })
    }

    /// A function that the child calls before exec to register its group. So the command never runs unwatched.
    pub(crate) fn registration(&self, times: StopTimes) -> impl Fn() + Send + Sync + use<> {
        let pipe = self.pipe.as_raw_fd();
        move || system::write_words(pipe, &schedule(system::own_pid(), times))
    }

    /// Sets the times of the signals. `is_terminating` means that the group has had its SIGTERM.
    pub(crate) fn set_times(&mut self, group: Pid, times: StopTimes, is_terminating: bool) {
        let [group, terminate_at, kill_at] = schedule(group, times);
        self.notify([group, if is_terminating { u64::MAX } else { terminate_at }, kill_at]);
    }

    /// Ends the watchdog, once the group is empty.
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

fn schedule(group: Pid, StopTimes { terminate_at, kill_at }: StopTimes) -> Schedule {
    // The watchdog acts a little later, so normally this program sends the signals.
    let terminate_at = terminate_at.after(kill_at.since(terminate_at) / 4);
    [u64::try_from(group).unwrap_or_default(), nanos(terminate_at), nanos(kill_at)]
}

fn nanos(moment: Moment) -> u64 {
    u64::try_from(moment.since_boot().as_nanos()).unwrap_or(u64::MAX)
}

/// The watchdog's main loop. It runs after a fork, so it must neither allocate nor take a lock.
fn watch(pipe: OwnedFd, clock: &Clock) {
    let mut pipe = File::from(pipe);
    let [mut group, mut terminate_at, mut kill_at] = DISMISSED;
    loop {
        let now = nanos(clock.now());
        if group != 0 && now >= kill_at {
            return end(group, libc::SIGKILL);
        }
        if group != 0 && now >= terminate_at {
            end(group, libc::SIGTERM);
            end(group, libc::SIGCONT); // A stopped process would not handle it.
            terminate_at = u64::MAX;
        }
        let next = if group == 0 { u64::MAX } else { terminate_at.min(kill_at) };
        if !system::is_readable(&pipe, Duration::from_nanos(next.saturating_sub(now)).min(SLICE)) {
            continue;
        }
        let mut bytes = [0; SCHEDULE_LEN];
        if pipe.read_exact(&mut bytes).is_err() {
            return end(group, libc::SIGKILL); // This program is dead.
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

fn end(group: u64, signal: libc::c_int) {
    if let Ok(group) = Pid::try_from(group)
        && group != 0
    {
        let _ = system::signal_group(group, signal); // This program reports the result, if it still runs.
    }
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
        let watchdog = Watchdog { pipe: writer, sent: DISMISSED };
        watchdog.registration(StopTimes { terminate_at, kill_at })();
        let mut bytes = [0; SCHEDULE_LEN];
        reader.read_exact(&mut bytes).unwrap();
        assert_eq!(bytes[..], [u64::from(std::process::id()), 200, 500].map(u64::to_ne_bytes).concat());
    }
}

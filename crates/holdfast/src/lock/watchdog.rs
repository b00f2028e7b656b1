//! A second process that ends the command in time if `holdfast lock` itself is killed or stopped.

use std::fs::File;
use std::io::{self, Read, Write, pipe};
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
const ORDERS_LEN: usize = size_of::<Schedule>();
/// Tells the watchdog to exit.
const DISMISSED: Schedule = [0; 3];

/// The pipe to the watchdog. If it closes without [`Watchdog::dismiss`], the watchdog kills the group.
pub(crate) struct Watchdog {
    line: io::PipeWriter,
    told: Schedule,
}

impl Watchdog {
    /// Starts the process in its own session, so that signals for this program's group do not reach it.
    pub(crate) fn start(clock: &Clock) -> io::Result<Self> {
        let (schedule, line) = pipe()?;
        let clock = clock.clone();
        system::fork_detached(OwnedFd::from(schedule), move |schedule| watch(schedule, &clock))?;
        Ok(Self { line, told: DISMISSED })
    }

    /// A function that the child calls before exec to register its group. So the command never runs unwatched.
    pub(crate) fn registration(&self, times: StopTimes) -> impl Fn() + Send + Sync + use<> {
        let (line, kill_at) = (self.line.as_raw_fd(), nanos(times.kill_at));
        move || {
            let schedule: Schedule =
                [u64::try_from(system::own_pid()).unwrap_or_default(), u64::MAX, kill_at];
            system::write_words(line, &schedule);
        }
    }

    /// Sets the times of the signals. `is_terminating` means that the group has had its SIGTERM.
    pub(crate) fn set_times(&mut self, group: Pid, times: StopTimes, is_terminating: bool) {
        let StopTimes { terminate_at, kill_at } = times;
        // The watchdog acts a little later, so normally this program sends the signals.
        let terminate_at = terminate_at.after(kill_at.since(terminate_at) / 4);
        let terminate_at = if is_terminating { u64::MAX } else { nanos(terminate_at) };
        self.notify([u64::try_from(group).unwrap_or_default(), terminate_at, nanos(kill_at)]);
    }

    /// Ends the watchdog, once the group is empty.
    pub(crate) fn dismiss(mut self) {
        self.notify(DISMISSED);
    }

    fn notify(&mut self, schedule: Schedule) {
        if self.told != schedule || schedule == DISMISSED {
            self.told = schedule;
            // If the watchdog is gone, this program still supervises the command.
            let _ = self.line.write_all(&schedule.map(u64::to_ne_bytes).concat());
        }
    }
}

fn nanos(moment: Moment) -> u64 {
    u64::try_from(moment.since_boot().as_nanos()).unwrap_or(u64::MAX)
}

/// The watchdog's main loop. It runs after a fork, so it must neither allocate nor take a lock.
fn watch(schedule: OwnedFd, clock: &Clock) {
    let mut line = File::from(schedule);
    let [mut group, mut terminate_at, mut kill_at] = DISMISSED;
    loop {
        let now = nanos(clock.now());
        if group != 0 && now >= kill_at {
            return end(group, libc::SIGKILL);
        }
        if group != 0 && now >= terminate_at {
            end(group, libc::SIGTERM);
            end(group, libc::SIGCONT); // A stopped process would not hear it.
            terminate_at = u64::MAX;
        }
        let next = if group == 0 { u64::MAX } else { terminate_at.min(kill_at) };
        if !system::is_readable(&line, Duration::from_nanos(next.saturating_sub(now)).min(SLICE)) {
            continue;
        }
        let mut bytes = [0; ORDERS_LEN];
        if line.read_exact(&mut bytes).is_err() {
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
        let _ = system::signal_group(group, signal); // This program says what comes of it, if it lives.
    }
}

//! Writes the history file.

use std::collections::HashSet;
use std::fmt;
use std::fs::File;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use holdfast_history::format::{Complete, Entry, Header, Invoke};
use holdfast_history::{Outcome, Request, Writer};

/// The number of operations by outcome.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    ok: u64,
    refused: u64,
    unknown: u64,
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { ok, refused, unknown } = self;
        let operations = crate::output::count(ok + refused + unknown, "operation");
        write!(f, "{operations}: {ok} ok, {refused} refused, {unknown} unknown")
    }
}

/// The history of a run. Lines are not buffered, so they survive a crash of this process.
#[derive(Debug)]
pub(crate) struct Recorder {
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    writer: Writer<File>,
    last_id: u64,
    /// The fences of the holds that a client has tried to force-release.
    forced: HashSet<u64>,
    counts: Counts,
    /// The first write error. Nothing is written after it.
    failure: Option<io::Error>,
}

impl Recorder {
    pub(crate) fn begin(file: File, clock: String, about: String) -> io::Result<Self> {
        let writer = Writer::begin(file, &Header { about, ..Header::of_one_clock(clock) })?;
        let state =
            State { writer, last_id: 0, forced: HashSet::new(), counts: Counts::default(), failure: None };
        Ok(Self { state: Mutex::new(state) })
    }

    /// Call this before sending the request. Returns the operation's id.
    pub(crate) fn invoke(&self, process: &Arc<str>, node: &Arc<str>, request: Request) -> u64 {
        self.invoke_at(monotonic_ns(), process, node, request)
    }

    /// Records a request that began at an earlier time.
    pub(crate) fn invoke_at(&self, at_ns: u64, process: &Arc<str>, node: &Arc<str>, request: Request) -> u64 {
        let mut state = self.state();
        if let Request::Force { fence, .. } = request {
            state.forced.insert(fence);
        }
        state.last_id += 1;
        let id = state.last_id;
        let (process, node) = (process.clone(), node.clone());
        state.write(&Entry::Invoke(Invoke { id, process, at_ns, node, request }));
        id
    }

    /// Call this once the response has arrived.
    pub(crate) fn complete(&self, id: u64, outcome: Outcome) {
        let at_ns = monotonic_ns();
        let mut state = self.state();
        match &outcome {
            Outcome::Ok(_) => state.counts.ok += 1,
            Outcome::Refused(_) => state.counts.refused += 1,
            Outcome::Unknown { .. } => state.counts.unknown += 1,
        }
        state.write(&Entry::Complete(Complete { id, at_ns, outcome }));
    }

    pub(crate) fn may_be_forced(&self, fence: u64) -> bool {
        self.state().forced.contains(&fence)
    }

    /// Records a mark at the current time.
    pub(crate) fn mark(&self, make: impl FnOnce(u64) -> Entry) {
        self.state().write(&make(monotonic_ns()));
    }

    /// Returns the counts, or the first write error.
    pub(crate) fn finish(&self) -> io::Result<Counts> {
        let mut state = self.state();
        match state.failure.take() {
            Some(error) => Err(error),
            None => Ok(state.counts),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("the mutex is not poisoned")
    }
}

impl State {
    fn write(&mut self, entry: &Entry) {
        if self.failure.is_none() {
            self.failure = self.writer.write(entry).err();
        }
    }
}

/// The monotonic clock of this machine, the same for all its processes.
pub(crate) fn monotonic_ns() -> u64 {
    let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `now` is a valid place for the result.
    let result = unsafe { libc::clock_gettime(libc::CLOCK_MONOTONIC, &raw mut now) };
    assert_eq!(result, 0, "every system has a monotonic clock");
    let seconds = u64::try_from(now.tv_sec).expect("the clock is not negative");
    seconds * 1_000_000_000 + u64::try_from(now.tv_nsec).expect("nanoseconds are not negative")
}

/// Names the clock by the boot id, because monotonic times compare only within one boot.
pub(crate) fn clock_name() -> String {
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id");
    let boot = boot.unwrap_or_else(|_| format!("process-{}", std::process::id()));
    format!("{}/monotonic", boot.trim())
}

//! What the operating system reports about any process.

use std::ffi::c_int;
use std::fmt;

use libc::pid_t;

/// The kernel truncates a program's name to this many bytes.
pub(crate) const NAME_LEN_MAX: usize = 15;

/// A tag is stored as this `RLIMIT_RSS` plus the tag. It is far more memory than any machine has.
pub(crate) const TAG_BASE: u64 = 1 << 62;

/// Linux's process ids are below `PID_MAX_LIMIT`, which is 2<sup>22</sup>.
pub(crate) const PID_BITS: u32 = 22;

/// A process at the moment when it was read. It is displayed as `"gzip" (pid 42)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Process {
    /// The process id, which the system reuses after the process has been reaped.
    pub pid: pid_t,
    /// The start time in clock ticks since boot. Together with `pid`, it identifies the process.
    pub started: u64,
    /// The current parent, or 0 if the parent is outside of this PID namespace.
    pub parent: pid_t,
    /// The process group, or 0 if it was created outside of this PID namespace.
    pub group: pid_t,
    /// The session, or 0 if it was created outside of this PID namespace.
    pub session: pid_t,
    /// Whether all its threads have exited.
    pub is_zombie: bool,
    /// The program's name, padded with zeros.
    pub(crate) name: [u8; NAME_LEN_MAX],
    /// The soft `RLIMIT_RSS`, which stores the tag.
    pub(crate) rss_limit: u64,
    /// Bit `n - 1` is set if the process has a handler for signal `n`.
    pub(crate) handled_signals: u64,
}

impl Process {
    /// A number that identifies the process, and is higher for a later one. Within one clock tick, the id decides.
    pub fn start_order(&self) -> u64 {
        (self.started << PID_BITS) | u64::from(self.pid.unsigned_abs())
    }

    /// Whether the program has this name, which must be at most 15 bytes long.
    pub fn has_name(&self, name: &str) -> bool {
        self.name.split(|byte| *byte == 0).next() == Some(name.as_bytes())
    }

    /// The number that [`set_tag`](crate::set_tag) gave to this process or to an ancestor, or 0 if there is none.
    pub fn tag(&self) -> u64 {
        self.rss_limit.checked_sub(TAG_BASE).filter(|tag| *tag < TAG_BASE).unwrap_or(0)
    }

    /// Whether the process has a handler for a signal from 1 to 31.
    pub fn handles(&self, signal: c_int) -> bool {
        (1..32).contains(&signal) && self.handled_signals & (1 << (signal - 1)) != 0
    }
}

impl fmt::Display for Process {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = String::from_utf8_lossy(&self.name);
        write!(formatter, "{:?} (pid {})", name.trim_end_matches('\0'), self.pid)
    }
}

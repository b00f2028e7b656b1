//! Reads memory and CPU time from `/proc`.

use serde::{Deserialize, Serialize};

/// Clock ticks a second in `/proc`: the same on every Linux.
const TICKS_PER_SECOND: u64 = 100;

/// The statistics of a process could not be read from `/proc`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot read {what} of process {pid}: {why}")]
pub struct ProcessError {
    pid: u32,
    what: &'static str,
    why: String,
}

/// Resident memory of a process, in bytes.
///
/// # Errors
/// There is no such process.
pub fn resident(pid: u32) -> Result<u64, ProcessError> {
    read(pid, "status", "the resident memory", vm_rss)
}

/// CPU time that a process has taken so far, in microseconds, to a hundredth of a second.
///
/// # Errors
/// There is no such process.
pub fn cpu_us(pid: u32) -> Result<u64, ProcessError> {
    read(pid, "stat", "the CPU time", ticks).map(|ticks| ticks * 1_000_000 / TICKS_PER_SECOND)
}

fn read(
    pid: u32,
    file: &str,
    what: &'static str,
    parse: fn(&str) -> Option<u64>,
) -> Result<u64, ProcessError> {
    let failed = |why: String| ProcessError { pid, what, why };
    let text =
        std::fs::read_to_string(format!("/proc/{pid}/{file}")).map_err(|error| failed(error.to_string()))?;
    parse(&text).ok_or_else(|| failed(format!("the value is missing from /proc/{pid}/{file}")))
}

fn vm_rss(status: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kib * 1024)
}

/// User and system time: fields 14 and 15. The name before them may hold anything, but ends with the last parenthesis.
fn ticks(stat: &str) -> Option<u64> {
    let (_, rest) = stat.rsplit_once(')')?;
    let mut times = rest.split_whitespace().skip(11).map(str::parse::<u64>);
    Some(times.next()?.ok()? + times.next()?.ok()?)
}

/// CPU time, in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cpu {
    /// The load generator's time.
    pub generator_us: u64,
    /// The total of the system's processes.
    pub system_us: u64,
}

impl Cpu {
    /// The CPU time used so far.
    ///
    /// # Errors
    /// One of the system's processes does not exist.
    pub fn taken(system: &[u32]) -> Result<Self, ProcessError> {
        let system_us = system.iter().map(|&pid| cpu_us(pid)).sum::<Result<u64, _>>()?;
        Ok(Self { generator_us: cpu_us(std::process::id())?, system_us })
    }

    /// The CPU time used since `earlier`.
    pub fn since(self, earlier: Self) -> Self {
        Self {
            generator_us: self.generator_us - earlier.generator_us,
            system_us: self.system_us - earlier.system_us,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resident_memory_is_read_as_the_kernel_writes_it() {
        assert_eq!(vm_rss("Name:\tx\nVmRSS:\t   12 kB\nRssAnon:\t 1 kB\n"), Some(12 * 1024));
        assert_eq!(vm_rss("Name:\tkthreadd\n"), None);
        assert!(resident(std::process::id()).unwrap() > 0);
    }

    #[test]
    fn cpu_time_is_parsed_whatever_the_process_name_contains() {
        assert_eq!(ticks("7 (a) b) c) S 1 7 7 0 -1 4194560 100 0 0 0 250 50 0 0 20 0 1 0 5 0 0"), Some(300));
        assert_eq!(ticks("7 (x) S 1"), None);
        cpu_us(std::process::id()).unwrap();
    }
}

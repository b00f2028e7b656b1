//! Resource usage of this process, from `/proc` and `/sys`. These functions read files, so they block.

use std::fs;
use std::sync::OnceLock;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::clock::since_boot;
use crate::descriptors;
use crate::stat::ProcessStat;

/// CPU time, memory and threads.
pub fn process_stat() -> Option<ProcessStat> {
    ProcessStat::parse(&fs::read_to_string("/proc/self/stat").ok()?, booted_at(), units())
}

/// How many descriptors are open.
pub fn open_descriptors() -> Option<u64> {
    // Since Linux 6.2 the directory's size is the count. Listing tens of thousands of entries takes milliseconds.
    let reported = fs::metadata("/proc/self/fd").map_or(0, |directory| directory.len());
    if reported > 0 { Some(reported) } else { descriptors::count_in("/proc/self/fd") }
}

/// The anonymous resident memory, which the kernel cannot reclaim, in bytes.
pub fn memory_needed() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let kib = status.lines().find_map(|line| line.strip_prefix("RssAnon:"))?;
    Some(kib.trim().trim_end_matches(" kB").parse::<u64>().ok()? * 1024)
}

/// The units of the numbers in `/proc`.
#[derive(Clone, Copy, Debug)]
struct Units {
    ticks_per_second: f64,
    page_bytes: u64,
}

fn units() -> Units {
    // SAFETY: the call takes no pointer and changes nothing.
    let ask = |name| unsafe { libc::sysconf(name) };
    Units {
        ticks_per_second: u32::try_from(ask(libc::_SC_CLK_TCK)).map_or(100.0, f64::from),
        page_bytes: u64::try_from(ask(libc::_SC_PAGESIZE)).unwrap_or(4096),
    }
}

/// When the machine was started, in seconds since 1970.
///
/// Determined once: the wall clock may be set later, and the start of a process must not change with it. `/proc/stat` has it
/// as well, but a service that sees only processes below `/proc` (`ProcSubset=pid`) cannot read that.
fn booted_at() -> Option<f64> {
    static BOOTED_AT: OnceLock<Option<f64>> = OnceLock::new();
    *BOOTED_AT.get_or_init(|| {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).ok()?;
        Some(now.saturating_sub(since_boot()).as_secs_f64())
    })
}

impl ProcessStat {
    /// Reads the line. The program's name in it may contain anything, also parentheses.
    fn parse(text: &str, booted_at: Option<f64>, units: Units) -> Option<Self> {
        let (_, behind_name) = text.rsplit_once(')')?;
        let fields: Vec<&str> = behind_name.split_ascii_whitespace().collect();
        // Counted as in proc(5), where the field behind the name is the third.
        let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
        let seconds = |ticks: u64| ticks as f64 / units.ticks_per_second;
        Some(Self {
            cpu_seconds: seconds(field(14)? + field(15)?),
            resident_bytes: field(24)? * units.page_bytes,
            virtual_bytes: field(23)?,
            threads: field(20)?,
            started_at: booted_at.zip(field(22)).map(|(booted, started)| booted + seconds(started)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_with_parentheses_shifts_no_field() {
        let line = "7 (a) b) c) S 1 7 7 0 -1 4194560 100 0 0 0 150 50 0 0 20 0 9 0 1000 1048576 25 184467\n";
        let units = Units { ticks_per_second: 100.0, page_bytes: 4_096 };
        let stat = ProcessStat::parse(line, Some(1_700_000_000.0), units).unwrap();
        let expected = ProcessStat {
            cpu_seconds: 2.0,
            resident_bytes: 102_400,
            virtual_bytes: 1_048_576,
            threads: 9,
            started_at: Some(1_700_000_010.0),
        };
        assert_eq!(stat, expected);
        assert_eq!(ProcessStat::parse("7 (cut", None, units), None);
    }

    #[test]
    fn this_process_has_memory_threads_and_descriptors() {
        let stat = process_stat().unwrap();
        assert!(stat.resident_bytes > 100_000 && stat.virtual_bytes >= stat.resident_bytes, "{stat:?}");
        assert!(memory_needed().unwrap() > 10_000);
        assert!(stat.threads >= 1, "{stat:?}");
        let open = open_descriptors().unwrap();
        assert!(open >= 3 && open <= descriptors::descriptors_max().unwrap(), "{open}");
    }

    #[test]
    fn the_process_start_time_is_recent_and_stable() {
        let started_at = || process_stat().unwrap().started_at.unwrap();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs_f64();
        assert!((now - 600.0..=now + 1.0).contains(&started_at()), "{} at {now}", started_at());
        assert_eq!(started_at().to_bits(), started_at().to_bits());
    }
}

//! Resource usage of this process: CPU, memory, threads, file descriptors.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Log lines that could not be written.
static LOG_LINES_DROPPED: AtomicU64 = AtomicU64::new(0);

/// Counts lines of the log that could not be written, for the node's metrics and warnings.
pub fn count_dropped_log_lines(count: u64) {
    LOG_LINES_DROPPED.fetch_add(count, Ordering::Relaxed);
}

/// How many lines of the log could not be written.
pub(crate) fn log_lines_dropped() -> u64 {
    LOG_LINES_DROPPED.load(Ordering::Relaxed)
}

/// How often the process was paused, and for how long in total.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Stalls {
    pub(crate) count: u64,
    pub(crate) total: Duration,
}

/// A sample of the process. Values that the operating system does not report are none.
#[derive(Debug, Default)]
pub(crate) struct Process {
    pub(crate) stat: Option<Stat>,
    pub(crate) open_descriptors: Option<u64>,
    pub(crate) descriptors_max: Option<u64>,
    pub(crate) memory_max: Option<u64>,
}

/// The fields of `/proc/self/stat`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Stat {
    /// In user and in system mode.
    pub(crate) cpu_seconds: f64,
    pub(crate) resident_bytes: u64,
    pub(crate) virtual_bytes: u64,
    pub(crate) threads: u64,
    /// In seconds since 1970.
    pub(crate) started_at: Option<f64>,
}

impl Process {
    /// Takes a sample. It reads files, so call it on a blocking thread.
    pub(crate) fn sample() -> Self {
        let stat = fs::read_to_string("/proc/self/stat").ok();
        let stat = stat.and_then(|text| Stat::parse(&text, booted_at(), units()));
        Self {
            stat,
            open_descriptors: open_descriptors(),
            descriptors_max: descriptors_max(),
            memory_max: memory_max(),
        }
    }
}

/// How many descriptors are open.
pub(crate) fn open_descriptors() -> Option<u64> {
    // Since Linux 6.2 the folder's size is the count. Listing tens of thousands of entries takes milliseconds.
    let reported = fs::metadata("/proc/self/fd").map_or(0, |folder| folder.len());
    if reported > 0 { Some(reported) } else { count_descriptors() }
}

/// Listing the folder needs a descriptor, which is not counted. If none is left, all are open.
fn count_descriptors() -> Option<u64> {
    match fs::read_dir("/proc/self/fd") {
        Ok(open) => Some((open.count() as u64).saturating_sub(1)),
        Err(error) if error.raw_os_error() == Some(libc::EMFILE) => descriptors_max(),
        Err(_) => None,
    }
}

/// The anonymous resident memory, which the kernel cannot reclaim, in bytes.
pub(crate) fn memory_needed() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let kib = status.lines().find_map(|line| line.strip_prefix("RssAnon:"))?;
    Some(kib.trim().trim_end_matches(" kB").parse::<u64>().ok()? * 1024)
}

/// The cgroup memory limit of this process, in bytes; none if unlimited.
pub(crate) fn memory_max() -> Option<u64> {
    let groups = fs::read_to_string("/proc/self/cgroup").ok()?;
    let limits = groups.lines().filter_map(memory_cgroup).flat_map(|(root, group, file)| {
        let above = Path::new(group)
            .ancestors()
            .map(move |above| Path::new(root).join(above.strip_prefix("/").unwrap_or(above)).join(file));
        above.filter_map(|file| fs::read_to_string(file).ok()?.trim().parse::<u64>().ok()).collect::<Vec<_>>()
    });
    limits.min().filter(|limit| *limit < UNLIMITED)
}

/// cgroup v1 reports "unlimited" as a number near 2^63.
const UNLIMITED: u64 = 1 << 60;

/// Locates the memory limit from a line of `/proc/self/cgroup`: mount point, group and file name.
fn memory_cgroup(line: &str) -> Option<(&'static str, &str, &'static str)> {
    let mut parts = line.splitn(3, ':').skip(1);
    let (controllers, group) = (parts.next()?, parts.next()?);
    match controllers {
        "" => Some(("/sys/fs/cgroup", group, "memory.max")),
        _ => controllers.split(',').any(|controller| controller == "memory").then_some((
            "/sys/fs/cgroup/memory",
            group,
            "memory.limit_in_bytes",
        )),
    }
}

/// How many descriptors the operating system allows this process.
pub(crate) fn descriptors_max() -> Option<u64> {
    descriptor_limit().ok().map(|limit| limit.rlim_cur)
}

fn descriptor_limit() -> io::Result<libc::rlimit> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the pointer is valid for the whole call.
    let result = unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) };
    if result == 0 { Ok(limit) } else { Err(io::Error::last_os_error()) }
}

/// Raises the soft limit of open files to the hard one, and returns it.
///
/// Most programs are started with a soft limit of 1,024, for the sake of those that call `select`.
///
/// # Errors
/// What the operating system said. The limit is then what it was.
pub fn raise_descriptor_limit() -> io::Result<u64> {
    let limit = descriptor_limit()?;
    let raised = libc::rlimit { rlim_cur: limit.rlim_max, ..limit };
    // SAFETY: the pointer is valid for the whole call.
    let result = unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &raw const raised) };
    if result == 0 { Ok(raised.rlim_cur) } else { Err(io::Error::last_os_error()) }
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
        let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: the pointer is valid for the whole call.
        let result = unsafe { libc::clock_gettime(libc::CLOCK_BOOTTIME, &raw mut time) };
        let up = Duration::new(time.tv_sec.try_into().ok()?, time.tv_nsec.try_into().ok()?);
        let now = SystemTime::now().duration_since(UNIX_EPOCH).ok()?;
        (result == 0).then(|| now.saturating_sub(up).as_secs_f64())
    })
}

impl Stat {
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
        let stat = Stat::parse(line, Some(1_700_000_000.0), units).unwrap();
        let expected = Stat {
            cpu_seconds: 2.0,
            resident_bytes: 102_400,
            virtual_bytes: 1_048_576,
            threads: 9,
            started_at: Some(1_700_000_010.0),
        };
        assert_eq!(stat, expected);
        assert_eq!(Stat::parse("7 (cut", None, units), None);
    }

    #[test]
    fn the_limit_of_memory_is_looked_for_in_both_kinds_of_control_groups() {
        let first = Some(("/sys/fs/cgroup/memory", "/a:b", "memory.limit_in_bytes"));
        assert_eq!(memory_cgroup("7:cpu,memory:/a:b"), first);
        assert_eq!(
            memory_cgroup("0::/system.slice"),
            Some(("/sys/fs/cgroup", "/system.slice", "memory.max"))
        );
        assert_eq!(memory_cgroup("3:pids:/a"), None);
        assert!(memory_needed().unwrap() > 10_000);
    }

    #[test]
    fn this_process_has_memory_threads_and_descriptors() {
        let process = Process::sample();
        let stat = process.stat.unwrap();
        assert!(stat.resident_bytes > 100_000 && stat.virtual_bytes >= stat.resident_bytes, "{stat:?}");
        assert!(stat.threads >= 1, "{stat:?}");
        let open = process.open_descriptors.unwrap();
        assert!(open >= 3 && open <= process.descriptors_max.unwrap(), "{open}");
    }

    #[test]
    fn this_process_was_started_a_moment_ago_whenever_it_is_asked() {
        let started_at = || Process::sample().stat.unwrap().started_at.unwrap();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs_f64();
        assert!((now - 600.0..=now + 1.0).contains(&started_at()), "{} at {now}", started_at());
        assert_eq!(started_at().to_bits(), started_at().to_bits());
    }
}

//! Lists and signals the processes in `/proc`.
//!
//! Except for [`own_process`] and [`arguments`], these functions neither allocate nor take a lock, so a forked child may call them.

use std::ffi::{CStr, c_int};
use std::fs::File;
use std::io::{self, Read, Write};
use std::mem::MaybeUninit;

use libc::pid_t;
use rustix::fs::{Mode, OFlags, RawDir, open};
use rustix::io::Errno;
use rustix::process::{
    Pid, PidfdFlags, Resource, Rlimit, Signal, getpid, kill_process, pidfd_open, pidfd_send_signal, prlimit,
};

use crate::process::{NAME_LEN_MAX, PID_BITS, Process, TAG_BASE};

/// The size of the buffers for directory entries and for environments, in bytes.
const BUFFER_LEN: usize = 8_192;

/// The unit of start times in `/proc`. `USER_HZ` is 100 on every architecture that Rust supports.
const TICK_MS: u64 = 10;

/// This process. Returns `None` if `/proc` is missing or belongs to another PID namespace, in which case the other
/// functions must not be used: the ids in that `/proc` mean other processes here.
pub fn own_process() -> Option<Process> {
    let pid = getpid().as_raw_pid();
    let status = std::fs::read("/proc/self/status").ok()?;
    let status = String::from_utf8_lossy(&status);
    let field = |name| status.lines().find_map(|line| line.strip_prefix(name));
    // `NSpid` has one id for each namespace, from that of `/proc` down to ours. Some sandboxes only have `Pid`.
    let ids = field("NSpid:").or_else(|| field("Pid:"))?;
    if ids.trim().parse() == Ok(pid) { find_process(pid) } else { None }
}

/// The process with this id, unless it has been reaped or is hidden from this user.
pub fn find_process(pid: pid_t) -> Option<Process> {
    let mut stat = [0; 1_024];
    let len = open_file(pid, "stat")?.read(&mut stat).ok()?;
    parse_stat(pid, &stat[..len])
}

/// Visits all processes in the order of their ids. The list is not a snapshot, so it may miss a process that starts
/// during the call.
///
/// # Errors
/// Returns the OS error if `/proc` cannot be listed.
pub fn for_each_process(mut visit: impl FnMut(Process)) -> io::Result<()> {
    let directory = open(c"/proc", OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?;
    let mut buffer = [MaybeUninit::uninit(); BUFFER_LEN];
    let mut entries = RawDir::new(directory, &mut buffer);
    while let Some(entry) = entries.next() {
        let pid = entry?.file_name().to_str().ok().and_then(|name| name.parse().ok());
        if let Some(process) = pid.and_then(find_process) {
            visit(process);
        }
    }
    Ok(())
}

/// The [`Process::start_order`] that only processes which start after this call exceed. If the kernel does not report its
/// last process id, all processes of the current clock tick count as earlier.
pub fn newest_start_order() -> u64 {
    let pid = last_pid().unwrap_or((1 << PID_BITS) - 1);
    let now = crate::since_boot();
    let ticks = (now.as_secs() * 1_000 + u64::from(now.subsec_millis())) / TICK_MS;
    (ticks << PID_BITS) | pid
}

fn last_pid() -> Option<u64> {
    let file = open(c"/proc/sys/kernel/ns_last_pid", OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty()).ok()?;
    let mut text = [0; 16];
    let len = File::from(file).read(&mut text).ok()?;
    str::from_utf8(&text[..len]).ok()?.trim().parse().ok()
}

/// Sends a signal to exactly this process, and never to a later one with the same id.
///
/// # Errors
/// `ESRCH` if the process is gone, and `EPERM` if this user may not signal it.
pub fn signal_process(process: &Process, signal: c_int) -> io::Result<()> {
    let pid = Pid::from_raw(process.pid).ok_or(Errno::SRCH)?;
    let signal = Signal::from_named_raw(signal).ok_or(Errno::INVAL)?;
    // A pidfd keeps referring to one process, so the start time is compared after opening it.
    let pidfd = pidfd_open(pid, PidfdFlags::empty());
    if find_process(process.pid).is_none_or(|current| current.started != process.started) {
        return Err(Errno::SRCH.into());
    }
    match pidfd.and_then(|pidfd| pidfd_send_signal(pidfd, signal)) {
        // Linux before 5.3 has no pidfds, and some seccomp profiles deny them.
        Err(error) if error != Errno::SRCH => Ok(kill_process(pid, signal)?),
        result => Ok(result?),
    }
}

/// Gives a process a number below 2<sup>62</sup>, which its future descendants inherit and every user can read. The
/// tag 0 removes it.
///
/// The tag is stored in the soft `RLIMIT_RSS`, which Linux does not enforce. Nothing happens if the process has a real
/// limit there, or if this user may not change its limits.
pub fn set_tag(pid: pid_t, tag: u64) {
    if find_process(pid).is_some_and(|process| process.rss_limit >= TAG_BASE) {
        let limit = Rlimit { current: (tag != 0).then_some(TAG_BASE | tag), maximum: None };
        let _ = prlimit(Pid::from_raw(pid), Resource::Rss, limit);
    }
}

/// The command line of a process, starting with the program. Invalid UTF-8 is replaced.
pub fn arguments(pid: pid_t) -> Option<Vec<String>> {
    let mut bytes = Vec::new();
    open_file(pid, "cmdline")?.read_to_end(&mut bytes).ok()?;
    Some(String::from_utf8_lossy(&bytes).split_terminator('\0').map(str::to_owned).collect())
}

/// Whether the environment that a process was started with contains `text`, which must have 1 to 4,096 bytes.
/// Returns false if this user may not read the environment.
pub fn environment_contains(pid: pid_t, text: &[u8]) -> bool {
    open_file(pid, "environ").is_some_and(|file| contains(file, text))
}

fn contains(mut file: impl Read, text: &[u8]) -> bool {
    let mut buffer = [0; BUFFER_LEN];
    let mut kept = 0;
    while let Ok(len @ 1..) = file.read(&mut buffer[kept..]) {
        let end = kept + len;
        if buffer[..end].windows(text.len()).any(|window| window == text) {
            return true;
        }
        // The text may continue in the next read.
        kept = end.min(text.len() - 1);
        buffer.copy_within(end - kept..end, 0);
    }
    false
}

fn open_file(pid: pid_t, name: &str) -> Option<File> {
    let mut path = [0; 32];
    write!(&mut path[..], "/proc/{pid}/{name}").ok()?;
    let path = CStr::from_bytes_until_nul(&path).ok()?;
    open(path, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty()).ok().map(File::from)
}

/// Parses `/proc/PID/stat`. The name is in parentheses, and may contain any bytes, including parentheses.
fn parse_stat(pid: pid_t, stat: &[u8]) -> Option<Process> {
    let name_start = stat.iter().position(|byte| *byte == b'(')? + 1;
    let name_end = stat.iter().rposition(|byte| *byte == b')')?;
    let mut name = [0; NAME_LEN_MAX];
    name.iter_mut().zip(stat.get(name_start..name_end)?).for_each(|(to, from)| *to = *from);
    // The fields have the numbers of proc_pid_stat(5).
    let mut fields = (3..).zip(str::from_utf8(&stat[name_end + 1..]).ok()?.split_ascii_whitespace());
    let mut field = |wanted: u32| fields.find(|(number, _)| *number == wanted).map(|(_, text)| text);
    let has_main_thread_exited = matches!(field(3)?, "Z" | "X");
    Some(Process {
        pid,
        name,
        parent: field(4)?.parse().ok()?,
        group: field(5)?.parse().ok()?,
        session: field(6)?.parse().ok()?,
        is_zombie: field(20)?.parse::<u32>().ok()? <= 1 && has_main_thread_exited,
        started: field(22)?.parse().ok()?,
        rss_limit: field(25)?.parse().ok()?,
        handled_signals: field(34)?.parse().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    fn stat(name: &[u8], state: char, threads: u32) -> Vec<u8> {
        let rest =
            format!(") {state} 4 5 6 0 -1 0 0 0 0 0 0 0 0 0 20 0 {threads} 0 22 0 0 0 0 0 0 0 0 0 0 0 2 0\n");
        [b"9 (", name, rest.as_bytes()].concat()
    }

    #[test]
    fn a_name_cannot_forge_the_other_fields() {
        let process = parse_stat(9, &stat(b"a) Z 1 1\n\xff", 'S', 1)).unwrap();
        assert_eq!((process.parent, process.group, process.session, process.started), (4, 5, 6, 22));
        assert!(!process.is_zombie && process.handles(libc::SIGINT) && !process.handles(libc::SIGHUP));
        assert_eq!(process.to_string(), "\"a) Z 1 1\\n\u{fffd}\" (pid 9)");
    }

    #[test]
    fn a_process_is_no_zombie_while_one_of_its_threads_runs() {
        let is_zombie = |threads| parse_stat(9, &stat(b"java", 'Z', threads)).unwrap().is_zombie;
        assert_eq!([1, 2].map(is_zombie), [true, false]);
    }

    #[test]
    fn a_process_with_a_reused_id_is_not_signalled() {
        let mut child = std::process::Command::new("sleep").arg("300").spawn().unwrap();
        let process = find_process(child.id().try_into().unwrap()).unwrap();
        let earlier = Process { started: process.started - 1, ..process };
        let error = signal_process(&earlier, libc::SIGKILL).unwrap_err();
        signal_process(&process, libc::SIGTERM).unwrap();
        assert_eq!(child.wait().unwrap().signal(), Some(libc::SIGTERM));
        assert_eq!(error.raw_os_error(), Some(libc::ESRCH));
    }

    #[test]
    fn a_process_is_ordered_between_the_moments_around_its_start() {
        let before = newest_start_order();
        let mut child = std::process::Command::new("true").spawn().unwrap();
        let after = newest_start_order();
        let order = find_process(child.id().try_into().unwrap()).unwrap().start_order();
        child.wait().unwrap();
        let pid = |order: u64| order % (1 << PID_BITS);
        let have_ids_wrapped = pid(after) <= pid(before);
        assert!(have_ids_wrapped || (before < order && order <= after), "{before} {order} {after}");
    }

    #[test]
    fn a_text_is_found_across_two_reads() {
        for offset in BUFFER_LEN - 6..=BUFFER_LEN {
            let bytes = [&vec![b'x'; offset][..], b"7 db\0"].concat();
            assert!(contains(&bytes[..], b"7 db") && !contains(&bytes[..], b"8 db"), "{offset}");
        }
    }
}

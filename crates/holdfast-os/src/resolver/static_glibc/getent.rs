//! Runs the host's `getent` for one lookup.

use std::io::{self, PipeReader, Read};
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus};

use super::nsswitch::Sources;

/// `PATH` is only searched if this file is missing, because a service or a cron job may have no useful `PATH`.
const USUAL_PATH: &str = "/usr/bin/getent";
const EXIT_NOT_FOUND: i32 = 2;

/// Looks `host` up in `sources`, or else in all sources of the host. Returns `None` if they have no address for it.
///
/// # Errors
/// Fails if `getent` cannot be started or does not complete the lookup.
pub(super) fn lookup(
    host: &str,
    port: u16,
    sources: Option<&Sources>,
) -> io::Result<Option<Vec<SocketAddr>>> {
    let mut command = Command::new(if Path::new(USUAL_PATH).exists() { USUAL_PATH } else { "getent" });
    command.args(sources.map(|sources| format!("--service=hosts:{sources}")));
    command.args(["--no-idn", "--", "ahosts", host]);
    let (output, status) =
        run(command).map_err(|error| io::Error::new(error.kind(), format!("cannot run getent: {error}")))?;
    interpret(&output, status, port)
}

/// Returns everything that the command printed, and its exit status. There is no status if another thread has reaped
/// the child, as `holdfast lock` does with all children, or if SIGCHLD is ignored.
fn run(mut command: Command) -> io::Result<(String, Option<ExitStatus>)> {
    let (mut reader, writer) = io::pipe()?;
    let (stdin, _open_until_exit) = io::pipe()?;
    // In its own group, the child does not get the signals of a terminal, such as Ctrl-C.
    command.stdin(stdin.try_clone()?).stdout(writer.try_clone()?).stderr(writer).process_group(0);
    let mut child = command.spawn()?;
    // The command owns copies of the pipe's write end, which would prevent the end of file.
    drop(command);
    terminate_on_close(&child, stdin);
    let mut output = Vec::new();
    let read = reader.read_to_end(&mut output);
    let status = child.wait().ok();
    read.map(|_| (String::from_utf8_lossy(&output).into_owned(), status))
}

/// Has the kernel terminate `child` with SIGIO when the write end of its `stdin` closes, which happens however this
/// process exits. A hanging child would otherwise keep the descriptors that it inherited open.
///
/// `PR_SET_PDEATHSIG` would need `pre_exec`, which makes the standard library use `fork` instead of `posix_spawn`. A
/// `fork` copies the page tables, and would stall a large node on every lookup.
fn terminate_on_close(child: &Child, stdin: PipeReader) {
    // SAFETY: the descriptor is open, and both commands take a number. If they fail, the child exits after its lookup.
    unsafe {
        libc::fcntl(stdin.as_raw_fd(), libc::F_SETOWN, child.id().cast_signed());
        libc::fcntl(stdin.as_raw_fd(), libc::F_SETFL, libc::O_ASYNC);
    }
}

fn interpret(output: &str, status: Option<ExitStatus>, port: u16) -> io::Result<Option<Vec<SocketAddr>>> {
    let addresses: Vec<_> = output.lines().filter_map(|line| parse_line(line, port)).collect();
    if !addresses.is_empty() {
        return Ok(Some(addresses));
    }
    if status.map_or(output.is_empty(), |status| status.code() == Some(EXIT_NOT_FOUND)) {
        return Ok(None);
    }
    let status = status.map(|status| format!(" ({status})")).unwrap_or_default();
    let message = output.lines().next().map(|line| format!(": {line:.200}")).unwrap_or_default();
    Err(io::Error::other(format!("getent failed{status}{message}")))
}

/// Parses a line such as `fe80::1%2 STREAM n1`. Each address is repeated for the other socket types.
fn parse_line(line: &str, port: u16) -> Option<SocketAddr> {
    let mut words = line.split_ascii_whitespace();
    let (Some(ip), Some("STREAM")) = (words.next(), words.next()) else { return None };
    let text = if ip.contains(':') { format!("[{ip}]:{port}") } else { format!("{ip}:{port}") };
    let mut address: SocketAddr = text.parse().ok()?;
    // On a host without IPv4 interfaces, getent prints IPv4 addresses as `::ffff:127.0.0.1`.
    address.set_ip(address.ip().to_canonical());
    Some(address)
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    fn exited(code: i32) -> Option<ExitStatus> {
        Some(ExitStatus::from_raw(code << 8))
    }

    #[test]
    fn addresses_keep_their_order_and_zone_even_without_an_exit_status() {
        let output = "a module's warning\nfe80::1%2       STREAM n1\nfe80::1%2       DGRAM  \n\
                      10.0.0.2        STREAM \n10.0.0.2        RAW    \n::ffff:10.0.0.1 STREAM \n";
        let expected = ["[fe80::1%2]:7", "10.0.0.2:7", "10.0.0.1:7"].map(|text| text.parse().unwrap());
        for status in [exited(0), None] {
            assert_eq!(interpret(output, status, 7).unwrap().unwrap(), expected);
        }
    }

    #[test]
    fn a_failure_of_getent_is_not_mistaken_for_an_unknown_name() {
        assert_eq!(interpret("", exited(EXIT_NOT_FOUND), 7).unwrap(), None);
        assert_eq!(interpret("", None, 7).unwrap(), None);
        let error = |output, status| interpret(output, status, 7).unwrap_err().to_string();
        assert_eq!(error("no libc\nmore", exited(127)), "getent failed (exit status: 127): no libc");
        assert_eq!(error("no libc", None), "getent failed: no libc");
        assert!(error("", Some(ExitStatus::from_raw(libc::SIGKILL))).contains("SIGKILL"));
    }

    #[test]
    fn a_host_name_is_never_taken_for_an_option() {
        let files = Sources::parse("hosts: files");
        assert_eq!(lookup("--version", 7, Some(&files)).unwrap(), None);
        assert_eq!(lookup("127.0.0.1", 7, Some(&files)).unwrap().unwrap(), [([127, 0, 0, 1], 7).into()]);
    }
}

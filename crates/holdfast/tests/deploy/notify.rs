//! The notifications that a real node sends to its service manager.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::tools::holdfast;

const PATIENCE: Duration = Duration::from_secs(60);

/// A node and its notification socket.
struct NotifyingNode {
    process: Child,
    hears: UnixDatagram,
    _directory: TempDir,
}

impl NotifyingNode {
    fn start(watchdog: Option<Duration>, is_abstract: bool, more: &[&str]) -> Self {
        Self::start_with(holdfast(), watchdog, is_abstract, more)
    }

    fn start_with(
        mut command: Command,
        watchdog: Option<Duration>,
        is_abstract: bool,
        more: &[&str],
    ) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let (hears, name) = if is_abstract {
            let name = format!("holdfast-test-{}", directory.path().file_name().unwrap().to_str().unwrap());
            let address = SocketAddr::from_abstract_name(&name).unwrap();
            (UnixDatagram::bind_addr(&address).unwrap(), format!("@{name}"))
        } else {
            let path = directory.path().join("notify");
            (UnixDatagram::bind(&path).unwrap(), path.to_str().unwrap().into())
        };
        hears.set_read_timeout(Some(PATIENCE)).unwrap();
        command.args(["serve", "--node-id", "1", "--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0"]);
        command.arg("--data-dir").arg(directory.path().join("data")).args(more);
        command.env("NOTIFY_SOCKET", name).env_remove("WATCHDOG_PID").env_remove("WATCHDOG_USEC");
        if let Some(span) = watchdog {
            command.env("WATCHDOG_USEC", span.as_micros().to_string());
        }
        let process = command.stdin(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        Self { process, hears, _directory: directory }
    }

    /// The next notification.
    fn next(&self) -> String {
        let mut buffer = [0; 4096];
        let len = self.hears.recv(&mut buffer).expect("something is told in time");
        String::from_utf8(buffer[..len].to_vec()).unwrap()
    }

    /// Returns the next notification that matches.
    fn until(&self, fits: impl Fn(&str) -> bool) -> String {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let message = self.next();
            if fits(&message) {
                return message;
            }
            assert!(Instant::now() < deadline, "it was not told; the last was {message}");
        }
    }

    /// Reads the node's client URL from its log.
    fn url(&mut self) -> String {
        let log = BufReader::new(self.process.stderr.take().unwrap());
        let mut lines = log.lines().map(Result::unwrap);
        let line = lines.find(|line| line.contains("serving") && line.contains("url=")).unwrap();
        // Drains the log, so that a full pipe cannot block the node.
        std::thread::spawn(move || lines.for_each(drop));
        line.split("http://").nth(1).unwrap().trim_end_matches('"').into()
    }

    fn signal(&self, number: i32) {
        // SAFETY: kill takes only integers. The child has not been reaped, so its process id cannot have been reused.
        assert_eq!(unsafe { libc::kill(self.process.id().cast_signed(), number) }, 0);
    }
}

impl Drop for NotifyingNode {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn livez(addr: &str) -> String {
    let mut stream = TcpStream::connect(addr).unwrap();
    stream.write_all(b"GET /livez HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n").unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

#[test]
fn a_node_notifies_systemd_of_ready_status_watchdog_and_stopping() {
    for is_abstract in [false, true] {
        let mut node = NotifyingNode::start(Some(Duration::from_millis(300)), is_abstract, &[]);
        assert!(node.next().starts_with("STATUS=opening "));
        let ready = node.next();
        assert!(ready.starts_with("READY=1\nSTATUS="), "{ready}");
        let addr = node.url();
        assert!(livez(&addr).starts_with("HTTP/1.1 200 "));
        let serves = |message: &str| message.contains("STATUS=serving: leader in term ");
        if !serves(&ready) {
            node.until(serves); // Each status is sent only once, with the next notification.
        }
        for _ in 0..3 {
            node.until(|message| message == "WATCHDOG=1");
        }
        node.signal(libc::SIGTERM);
        node.until(|message| message == "STOPPING=1");
        assert!(node.process.wait().unwrap().success());
    }
}

#[test]
fn a_node_without_a_quorum_is_ready_for_systemd_but_not_serving() {
    let alone = "1=127.0.0.1:1,2=127.0.0.1:2,3=127.0.0.1:3";
    let node = NotifyingNode::start(Some(Duration::from_millis(300)), false, &["--initial-cluster", alone]);
    let ready = node.until(|message| message.starts_with("READY=1"));
    assert!(ready.contains("STATUS=not serving: "), "{ready}");
    for _ in 0..3 {
        node.until(|message| message == "WATCHDOG=1");
    }
}

#[test]
fn a_node_that_does_not_start_is_never_ready() {
    let mut node = NotifyingNode::start(None, false, &["--peer-listen", "127.0.0.1:1:1"]);
    assert!(!node.process.wait().unwrap().success());
    node.hears.set_nonblocking(true).unwrap();
    let mut buffer = [0; 4096];
    while let Ok(len) = node.hears.recv(&mut buffer) {
        assert!(!buffer[..len].starts_with(b"READY"));
    }
}

/// A library that makes a directory named `hung` behave like a dead network disk. It creates the directory to show that a call hangs.
const HUNG_DISK: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <string.h>
#include <unistd.h>
int mkdirat(int, const char *, unsigned);
long CALL(const char *path, unsigned mode) {
    if (strcmp(basename(path), "hung") == 0) {
        mkdirat(-1, path, 0700);
        for (;;) pause();
    }
    return ((long (*)(const char *, unsigned))dlsym(RTLD_NEXT, __func__))(path, mode);
}
"#;

#[test]
fn a_hung_backup_directory_blocks_no_client_watchdog_or_shutdown() {
    // The first call looks for the last backup, and the second one begins a new backup.
    for call in ["-DCALL=opendir", "-DCALL=mkdir"] {
        let place = tempfile::tempdir().unwrap();
        std::fs::write(place.path().join("disk.c"), HUNG_DISK).unwrap();
        let compile = ["-shared", "-fPIC", call, "-o", "disk.so", "disk.c", "-ldl"];
        assert!(Command::new("cc").args(compile).current_dir(&place).status().unwrap().success());
        let (mut command, directory) = (holdfast(), place.path().join("hung"));
        command.env("LD_PRELOAD", place.path().join("disk.so"));
        let backups = ["--backup-every", "1s", "--backup-dir", directory.to_str().unwrap()];
        let mut node = NotifyingNode::start_with(command, Some(Duration::from_millis(300)), false, &backups);
        let addr = node.url();
        node.until(|_| directory.exists());
        for _ in 0..3 {
            node.until(|message| message == "WATCHDOG=1");
        }
        assert!(livez(&addr).starts_with("HTTP/1.1 200 "));
        node.signal(libc::SIGTERM);
        node.until(|message| message == "STOPPING=1");
        assert!(node.process.wait().unwrap().success());
    }
}

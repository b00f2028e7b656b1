//! Directory and process management shared by the database servers.

use std::fs;
use std::os::unix::fs::chown;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;

/// `nobody` and `nogroup`: database servers refuse to run as root.
const NOBODY: u32 = 65_534;
const PATIENCE: Duration = Duration::from_secs(60);

/// Creates a server's directory. Its path is short, because a Unix socket path is limited to 107 bytes.
pub(crate) fn directory(prefix: &str) -> TempDir {
    let directory = tempfile::Builder::new().prefix(prefix).tempdir().unwrap();
    if is_root() {
        chown(directory.path(), Some(NOBODY), Some(NOBODY)).unwrap();
    }
    directory
}

/// Builds a command that does not run as root.
pub(crate) fn unprivileged(program: &Path) -> Command {
    let mut command = Command::new(program);
    command.current_dir("/").stdin(Stdio::null());
    if is_root() {
        command.uid(NOBODY).gid(NOBODY);
    }
    command
}

/// Runs a command and asserts that it succeeds.
pub(crate) fn run(command: &mut Command) {
    let output = command.output().unwrap();
    let said = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    assert!(output.status.success(), "{command:?}:\n{}{}", said(&output.stdout), said(&output.stderr));
}

/// A running database server.
pub(crate) struct Server {
    process: Child,
    /// The signal that stops the server and its children immediately.
    end: libc::c_int,
    log: PathBuf,
}

impl Server {
    /// Starts the server, which logs to a file in its directory.
    pub(crate) fn start(command: &mut Command, directory: &Path, end: libc::c_int) -> Self {
        let log = directory.join("server.log");
        let file = fs::File::create(&log).unwrap();
        command.stdout(file.try_clone().unwrap()).stderr(file);
        Self { process: command.spawn().unwrap(), end, log }
    }

    /// Waits until the server accepts connections.
    pub(crate) fn serves<E: std::fmt::Display>(&mut self, mut connect: impl FnMut() -> Result<(), E>) {
        let deadline = Instant::now() + PATIENCE;
        while let Err(error) = connect() {
            let log = || fs::read_to_string(&self.log).unwrap_or_default();
            assert!(self.process.try_wait().unwrap().is_none(), "the server has ended: {}", log());
            assert!(Instant::now() < deadline, "no connection: {error}\n{}", log());
            std::thread::sleep(Duration::from_millis(20)); // Looks again, until a deadline.
        }
    }

    /// Stops the server, and waits until it has exited.
    pub(crate) fn stop(&mut self) {
        if !matches!(self.process.try_wait(), Ok(None)) {
            return;
        }
        let pid = libc::pid_t::try_from(self.process.id()).unwrap();
        // SAFETY: no pointers are passed. The child has not been reaped, so its pid cannot have been reused.
        unsafe { libc::kill(pid, self.end) };
        let _ = self.process.wait();
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop();
    }
}

fn is_root() -> bool {
    // SAFETY: `geteuid` takes no arguments and cannot fail.
    unsafe { libc::geteuid() == 0 }
}

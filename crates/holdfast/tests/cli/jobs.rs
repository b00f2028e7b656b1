//! Jobs that consist of several processes, for the tests of what `holdfast lock` stops.

use std::os::unix::fs::PermissionsExt;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde_json::Value;
use tokio::process::{Child, Command};

use crate::fake::{Fake, Reply, agree};
use crate::processes::{Notes, lives, lock, signal, status, until};

/// `@work NAME` writes its id to the note `NAME`, and runs until the test ends. It appends each SIGTERM to the note
/// `NAME.got`, and then exits unless its second argument is `stubborn`.
const WORK: &str = r#"#!/bin/sh
trap 'echo TERM >> "@$1.got"; [ "$2" = stubborn ] || exit 0' TERM
echo $$ > "@$1"
while [ -e @work ]; do sleep 0.05; done
"#;

/// A `--kill-after` that no test waits for, so that only a graceful stop lets the test pass.
pub(crate) const NO_KILL: [&str; 2] = ["--kill-after", "10m"];

/// A fake server, and a directory with the program `@work`. All workers exit when it is dropped.
pub(crate) struct Jobs {
    pub(crate) fake: Fake,
    pub(crate) notes: Notes,
    /// For each release, whether the process in the note `pid` was still running.
    running_at_release: Arc<Mutex<Vec<bool>>>,
}

impl Jobs {
    pub(crate) async fn new() -> Self {
        Self::with_lease(60_000, None).await
    }

    /// The maximum hold counts from the first request.
    pub(crate) async fn with_lease(ttl_ms: u64, max_hold: Option<Duration>) -> Self {
        let notes = Notes::new();
        std::fs::write(notes.path("work"), notes.script(WORK)).unwrap();
        for name in ["", "work"] {
            std::fs::set_permissions(notes.path(name), PermissionsExt::from_mode(0o777)).unwrap();
        }
        let running_at_release = Arc::new(Mutex::new(Vec::new()));
        let (record, pid_path, mut granted) = (running_at_release.clone(), notes.path("pid"), None);
        let fake = Fake::start(move |seen| {
            if seen.action == "release" {
                let pid = std::fs::read_to_string(&pid_path).ok().and_then(|pid| pid.trim().parse().ok());
                record.lock().unwrap().push(pid.is_some_and(lives));
            }
            match (agree(seen, ttl_ms), max_hold) {
                (Reply::Body(status, body), Some(max)) => {
                    let left = max.saturating_sub(granted.get_or_insert_with(Instant::now).elapsed());
                    let mut body: Value = serde_json::from_str(&body).unwrap();
                    body["max_left_ms"] = u64::try_from(left.as_millis()).unwrap().into();
                    Reply::Body(status, body.to_string())
                }
                (reply, _) => reply,
            }
        })
        .await;
        Self { fake, notes, running_at_release }
    }

    /// `holdfast lock` with a script as its command. The script finds the binary in `$HOLDFAST`.
    pub(crate) fn lock(&self, options: &[&str], script: &str) -> Command {
        self.prepare(lock(&self.fake, options, &self.notes.script(script)))
    }

    /// A script that starts `holdfast lock` itself, as `$HOLDFAST lock`.
    pub(crate) fn shell(&self, shell: &str, script: &str) -> Command {
        let mut command = Command::new(shell);
        command
            .args(["-c", &self.notes.script(script)])
            .kill_on_drop(true)
            .stdin(std::process::Stdio::null());
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap());
        command.env("HOLDFAST_ENDPOINTS", self.fake.url());
        self.prepare(command)
    }

    /// Standard error goes to a file, because a process that survives would keep a pipe open.
    fn prepare(&self, mut command: Command) -> Command {
        command.env("HOLDFAST", env!("CARGO_BIN_EXE_holdfast")).stdout(std::process::Stdio::null());
        command.stderr(std::fs::File::create(self.notes.path("stderr")).unwrap());
        command
    }

    /// Writes a script to a note, which avoids another level of quoting.
    pub(crate) fn write(&self, name: &str, script: &str) {
        std::fs::write(self.notes.path(name), self.notes.script(script)).unwrap();
    }

    pub(crate) fn stderr(&self) -> String {
        self.notes.read("stderr").unwrap()
    }

    /// The `done` field of each release.
    pub(crate) fn releases(&self) -> Vec<bool> {
        self.fake.seen("release").iter().map(|seen| seen.body["done"] == true).collect()
    }

    /// How many SIGTERMs a worker has handled.
    pub(crate) fn sigterms(&self, name: &str) -> usize {
        self.notes.read(&format!("{name}.got")).unwrap_or_default().lines().count()
    }

    /// Sends SIGTERM once the worker `pid` runs, and returns the exit status.
    pub(crate) async fn terminate(&self, child: Child) -> i32 {
        self.notes.pid("pid").await;
        signal(child.id().unwrap(), libc::SIGTERM);
        status(child).await
    }

    /// Waits until `holdfast lock` has reaped the process in the note `main`.
    pub(crate) async fn until_reaped(&self) {
        let path = format!("/proc/{}", self.notes.pid("main").await);
        until("the command's exit", || (!std::path::Path::new(&path).exists()).then_some(())).await;
    }

    /// Asserts that the lock was released, and only after the worker `pid` had exited.
    #[track_caller]
    pub(crate) fn assert_released_after_the_worker(&self, case: &str) {
        let running = self.running_at_release.lock().unwrap().clone();
        assert!(!running.is_empty() && !running.contains(&true), "{case}: {running:?}: {}", self.stderr());
    }

    /// Asserts that a worker is running and was never signalled.
    pub(crate) async fn assert_untouched(&self, name: &str) {
        let pid = self.notes.pid(name).await;
        assert!(lives(pid), "{name} was stopped: {}", self.stderr());
        assert_eq!(self.sigterms(name), 0, "{name}");
    }
}

/// Whether the test runs as root, which it [requires](test_support::require).
pub(crate) fn require_root() -> bool {
    // SAFETY: it has no preconditions.
    test_support::require(unsafe { libc::geteuid() } == 0, "root")
}

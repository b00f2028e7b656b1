//! `holdfast lock` and `holdfast elect` reap their watchdog, because process 1 of a container may never do that.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::process::Child;

use crate::jobs::{Jobs, require_root};
use crate::processes::{signal, state, status, until};

/// Runs `holdfast` in a PID namespace whose process 1 only waits for its own child, and writes the exit status and the
/// processes that are left to the note `result`.
const INIT: &str = "import os, subprocess, sys
status = subprocess.call([os.environ['HOLDFAST'], *sys.argv[1:]])
left = [pid for pid in os.listdir('/proc') if pid.isdigit() and pid != '1']
open('@result', 'w').write(f'{status} {left}')";

#[tokio::test]
async fn no_process_is_left_however_the_command_ends() {
    if !require_root() {
        return;
    }
    let case = async |(arguments, expected): (&str, i32)| {
        let max_hold = arguments.contains("--max-hold").then_some(Duration::from_secs(3));
        let jobs = Jobs::with_lease(60_000, max_hold).await;
        jobs.write("init", INIT);
        let script = format!("exec unshare --pid --fork --kill-child --mount-proc python3 @init {arguments}");
        assert_eq!(status(jobs.shell("sh", &script).spawn().unwrap()).await, 0, "{}", jobs.stderr());
        assert_eq!(jobs.notes.read("result"), Some(format!("{expected} []")), "{arguments}");
    };
    let cases = [
        ("lock db -- true", 0),
        ("lock db -- false", 1),
        ("lock db -- @missing", 127),
        ("lock db -- sh -c 'kill $PPID; exec sleep 300'", 143),
        ("lock db --max-hold 3s --kill-after 100ms -- sleep 300", 76),
        ("elect db -- true", 0),
    ];
    join_all(cases.map(case)).await;
}

/// Returns `holdfast lock` and the id of its suspended watchdog, once the command has been told to exit.
async fn with_suspended_watchdog(jobs: &Jobs) -> (Child, u32) {
    let child = jobs.lock(&[], "exec @work pid").spawn().unwrap();
    let (supervisor, worker) = (child.id().unwrap(), jobs.notes.pid("pid").await);
    let is_child = |pid: &u32| {
        let fields = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
        fields.contains(&format!("\nPPid:\t{supervisor}\n"))
    };
    let entries = std::fs::read_dir("/proc").unwrap();
    let mut pids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<u32>().ok());
    let watchdog = pids.find(|pid| *pid != worker && is_child(pid)).unwrap();
    signal(watchdog, libc::SIGSTOP);
    until("the watchdog's stop", || (state(watchdog) == 'T').then_some(())).await;
    std::fs::remove_file(jobs.notes.path("work")).unwrap();
    (child, watchdog)
}

#[tokio::test]
async fn a_suspended_watchdog_prevents_neither_the_release_nor_the_exit() {
    let jobs = Jobs::new().await;
    let (child, watchdog) = with_suspended_watchdog(&jobs).await;
    let code = status(child).await;
    signal(watchdog, libc::SIGCONT);
    assert_eq!((code, jobs.releases().len()), (0, 1));
}

#[tokio::test]
async fn a_watchdog_that_exits_only_after_the_release_is_reaped() {
    let jobs = Jobs::new().await;
    let (child, watchdog) = with_suspended_watchdog(&jobs).await;
    jobs.fake.until_seen("release", 1).await;
    signal(watchdog, libc::SIGCONT);
    assert_eq!((status(child).await, state(watchdog)), (0, '?'));
}

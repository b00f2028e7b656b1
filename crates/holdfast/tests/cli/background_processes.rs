//! `holdfast lock` lets the background processes of a command finish.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::process::Child;

use crate::jobs::{Jobs, NO_KILL};
use crate::processes::{lives, signal, state, status, until, until_gone};

/// Starts `tail -f`, and waits for its exec.
const HELPER: &str =
    "tail -f /dev/null & echo $! > @helper; until grep -qx tail /proc/$!/comm; do sleep 0.02; done";

/// A script's own timeout, whose subshell is killed after the work. Its `sleep` stays behind.
const LEFTOVER_SLEEP: &str = "(sleep 300 & echo $! > @helper; wait; kill $$) & timer=$!
    until [ -s @helper ] && grep -qx sleep /proc/$(cat @helper)/comm; do sleep 0.02; done; kill -KILL $timer";

/// Starts a Bash script as a `--once` job.
fn once_in_bash(jobs: &Jobs, options: &[&str], script: &str) -> Child {
    jobs.write("job", script);
    jobs.lock(&[&["--once", "1h"], options].concat(), "exec bash @job").spawn().unwrap()
}

/// Exits with 0 while a worker is still running.
fn leaving(worker: &str) -> String {
    format!("{worker} & until [ -s @pid ]; do sleep 0.02; done; echo $$ > @main")
}

/// Starts a `--once` job with a lease of 3 s, and returns when its background processes are awaited.
async fn waiting(jobs: &Jobs, script: &str) -> Child {
    let child = jobs.lock(&["--once", "1h", "--ttl", "3s", "--kill-after", "10m"], script).spawn().unwrap();
    jobs.until_reaped().await;
    jobs.fake.until_seen("renew", jobs.fake.seen("renew").len() + 1).await;
    child
}

#[tokio::test]
async fn a_process_substitution_writes_its_whole_output() {
    let jobs = Jobs::new().await;
    let script =
        "exec bash -c 'seq 400000 | tee >(exec > @dump.gz; gzip; sleep 0.3; echo > @closed) | sha256sum'";
    assert_eq!(status(jobs.lock(&NO_KILL, script).spawn().unwrap()).await, 0);
    assert_eq!((jobs.stderr().as_str(), jobs.notes.read("closed").is_some()), ("", true));
    let check = "test $(zcat @dump.gz | wc -l) = 400000";
    assert_eq!(status(jobs.shell("sh", check).spawn().unwrap()).await, 0);
}

#[tokio::test]
async fn the_lock_is_renewed_until_the_work_inside_or_outside_the_group_has_finished() {
    let case = async |worker: &str| {
        let jobs = Jobs::with_lease(3_000, None).await;
        let options = ["--once", "1h", "--ttl", "3s", "--kill-after", "1ms"];
        let child = jobs.lock(&options, &leaving(worker)).spawn().unwrap();
        jobs.until_reaped().await;
        jobs.fake.until_seen("renew", jobs.fake.seen("renew").len() + 2).await;
        jobs.assert_untouched("pid").await;
        std::fs::remove_file(jobs.notes.path("work")).unwrap();
        assert_eq!((status(child).await, jobs.releases()), (0, vec![true]), "{worker}");
        jobs.assert_released_after_the_worker(worker);
    };
    join_all(["@work pid", "timeout 1h @work pid", "setsid --fork --wait @work pid"].map(case)).await;
}

#[tokio::test]
async fn a_long_wait_is_reported_and_a_helper_is_stopped_only_after_the_work() {
    let jobs = Jobs::new().await;
    let script = format!("{HELPER}; {}", leaving("@work pid"));
    let child = jobs.lock(&["--once", "1h", "--quiet"], &script).spawn().unwrap();
    until("the notice", || jobs.stderr().contains("--background-wait").then_some(())).await;
    let (worker, helper) = (jobs.notes.pid("pid").await, jobs.notes.pid("helper").await);
    assert!(
        jobs.stderr().contains(&format!("\"work\" (pid {worker})")) && lives(helper),
        "{}",
        jobs.stderr()
    );
    jobs.assert_untouched("pid").await;
    std::fs::remove_file(jobs.notes.path("work")).unwrap();
    assert_eq!((status(child).await, jobs.releases(), lives(helper)), (0, vec![true], false));
    assert!(
        jobs.stderr().ends_with(&format!("within 10s: stopping \"tail\" (pid {helper})\n")),
        "{}",
        jobs.stderr()
    );
}

#[tokio::test]
async fn a_leftover_sleep_is_stopped_with_or_without_a_logger() {
    let case = async |setup: &str| {
        let jobs = Jobs::new().await;
        let script = format!("{setup}; {LEFTOVER_SLEEP}; echo finished");
        let child = once_in_bash(&jobs, &["--kill-after", "1s"], &script);
        assert_eq!((status(child).await, jobs.releases()), (0, vec![true]), "{setup}");
        let (helper, stderr) = (jobs.notes.pid("helper").await, jobs.stderr());
        assert!(!lives(helper) && stderr.contains(&format!("stopping \"sleep\" (pid {helper})")), "{stderr}");
        assert!(!stderr.contains("the lock stays held"), "{stderr}");
        assert!(jobs.notes.read("log").unwrap().contains("finished\n"), "{setup}");
    };
    let setups = [
        "exec > @log",
        "exec > >(tee @log) 2>&1",
        "exec > >(tee @log) 2> >(tee @errors)",
        "exec > >(tee @log) 2>&1; trap '' TERM",
        "exec > >(tee @log) 2>&1; set -m", // The helper is outside the command's group.
    ];
    join_all(setups.map(case)).await;
}

#[tokio::test]
async fn a_sleep_with_work_after_it_is_awaited() {
    let case = async |setup: &str| {
        let jobs = Jobs::new().await;
        let script = format!("{setup}; (sleep 300 & echo $! > @helper; wait; echo uploaded) &");
        let child = once_in_bash(&jobs, &[], &script);
        until("the notice", || jobs.stderr().contains("the lock stays held").then_some(())).await;
        assert!(jobs.releases().is_empty() && !jobs.stderr().contains("stopping"), "{}", jobs.stderr());
        signal(jobs.notes.pid("helper").await, libc::SIGTERM);
        assert_eq!((status(child).await, jobs.releases()), (0, vec![true]), "{setup}");
        assert_eq!(jobs.notes.read("log").as_deref(), Some("uploaded\n"), "{setup}");
    };
    join_all(["exec > @log", "exec > >(tee @log)"].map(case)).await;
}

#[tokio::test]
async fn a_tail_passes_on_the_last_output_of_long_background_work() {
    let case = async |setup: &str| {
        let jobs = Jobs::new().await;
        // Without inotify, `tail` looks at the file only once a second.
        let tail = "touch @result; tail -f ---disable-inotify @result &";
        let script =
            format!("{setup}; {tail} (sleep 300 & echo $! > @helper; wait; echo uploaded > @result) &");
        let child = once_in_bash(&jobs, &[], &script);
        until("the notice", || jobs.stderr().contains("the lock stays held").then_some(())).await;
        signal(jobs.notes.pid("helper").await, libc::SIGTERM);
        assert_eq!((status(child).await, jobs.releases()), (0, vec![true]), "{setup}");
        assert_eq!(jobs.notes.read("log").as_deref(), Some("uploaded\n"), "{setup}");
    };
    join_all(["exec > @log", "exec > >(tee @log)"].map(case)).await;
}

/// The `tee` cannot open its file, which is a named pipe, until the test reads from it.
#[tokio::test]
async fn a_slow_tee_is_awaited_with_or_without_a_helper() {
    let case = async |(leftover, notice): (&str, &str)| {
        let jobs = Jobs::new().await;
        let script = format!("mkfifo @copy; exec > >(tee @copy); {leftover}; seq 1000");
        let child = once_in_bash(&jobs, &["--kill-after", "1ms"], &script);
        until("the notice", || jobs.stderr().contains(notice).then_some(())).await;
        if leftover == LEFTOVER_SLEEP {
            until_gone(jobs.notes.pid("helper").await).await;
        }
        assert!(jobs.releases().is_empty(), "{}", jobs.stderr());
        assert_eq!(status(jobs.shell("sh", "seq 1000 | cmp - @copy").spawn().unwrap()).await, 0);
        assert_eq!((status(child).await, jobs.releases()), (0, vec![true]), "{notice}");
    };
    join_all([("true", "the lock stays held"), (LEFTOVER_SLEEP, "and waiting for \"tee\"")].map(case)).await;
}

#[tokio::test]
async fn an_early_limit_stops_a_leftover_sleep_and_only_an_unfinished_tee_fails_the_job() {
    let case = async |(limit, setup, expected): ([&str; 2], &str, i32)| {
        let max_hold = (limit[0] == "--max-hold").then_some(Duration::from_secs(9));
        let jobs = Jobs::with_lease(60_000, max_hold).await;
        let options = [limit, ["--kill-after", "1s"]].concat();
        let child = once_in_bash(&jobs, &options, &format!("{setup}; {LEFTOVER_SLEEP}"));
        assert_eq!(status(child).await, expected, "{limit:?} {setup}: {}", jobs.stderr());
        assert_eq!(jobs.releases().contains(&true), expected == 0, "{limit:?} {setup}");
        assert!(!lives(jobs.notes.pid("helper").await));
    };
    let (logger, blocked_logger) = ("exec > >(tee @log)", "mkfifo @log; exec > >(tee @log)");
    let cases = [
        (["--max-hold", "9s"], "true", 0),
        (["--max-hold", "9s"], logger, 0),
        (["--max-hold", "9s"], blocked_logger, 76),
        (["--background-wait", "200ms"], logger, 0),
    ];
    join_all(cases.map(case)).await;
}

#[tokio::test]
async fn a_process_that_detaches_after_the_command_has_exited_does_not_keep_the_lock() {
    let jobs = Jobs::with_lease(3_000, None).await;
    let script = "(until [ -e @detach ] || [ ! -e @work ]; do sleep 0.02; done; exec setsid @work daemon) & echo $$ > @main";
    let child = jobs.lock(&["--ttl", "3s"], script).spawn().unwrap();
    jobs.until_reaped().await;
    jobs.fake.until_seen("renew", jobs.fake.seen("renew").len() + 1).await;
    jobs.write("detach", "");
    assert_eq!((status(child).await, jobs.stderr().as_str()), (0, ""));
    jobs.assert_untouched("daemon").await;
}

#[tokio::test]
async fn a_child_inherited_through_exec_does_not_keep_the_lock() {
    let jobs = Jobs::new().await;
    let child = jobs.shell("sh", "@work inherited & exec $HOLDFAST lock db -- true").spawn().unwrap();
    assert_eq!(status(child).await, 0);
    jobs.assert_untouched("inherited").await;
}

#[tokio::test]
async fn at_the_limit_of_the_wait_only_the_group_is_stopped_and_the_command_has_succeeded() {
    for (options, limit) in [
        ("lock db --once 1h --background-wait 200ms --kill-after 200ms", "--background-wait"),
        ("elect db --kill-after 200ms", "--kill-after"),
    ] {
        let jobs = Jobs::new().await;
        let outside = "timeout 1h @work outside & until [ -s @outside ]; do sleep 0.02; done";
        jobs.write("job", &format!("{outside}; {}", leaving("@work pid stubborn")));
        let child =
            jobs.shell("sh", &format!("exec $HOLDFAST {options} --quiet -- sh @job")).spawn().unwrap();
        assert_eq!((status(child).await, lives(jobs.notes.pid("pid").await)), (0, false), "{options}");
        let (stderr, is_lock) = (jobs.stderr(), options.starts_with("lock"));
        assert!(stderr.contains(&format!("within {limit}: stopping \"work\"")), "{stderr}");
        assert_eq!(stderr.contains("keep running without the lock: \"timeout\""), is_lock, "{stderr}");
        assert_eq!(jobs.releases().contains(&true), is_lock);
        jobs.assert_untouched("outside").await;
    }
}

#[tokio::test]
async fn a_signal_that_stops_background_work_fails_the_job() {
    let case = async |(number, worker): (i32, &str)| {
        let jobs = Jobs::with_lease(3_000, None).await;
        let child = waiting(&jobs, &leaving(worker)).await;
        signal(child.id().unwrap(), number);
        assert_eq!((status(child).await, jobs.releases()), (128 + number, vec![false]), "{worker}");
        jobs.assert_released_after_the_worker(worker);
    };
    let cases = [
        (libc::SIGTERM, "@work pid"),
        (libc::SIGINT, "@work pid"),
        (libc::SIGTERM, "timeout 1h @work pid"),
        (libc::SIGUSR1, "@work pid"),
    ];
    join_all(cases.map(case)).await;
}

/// systemd signals all processes of a unit, so the work can be gone before `holdfast lock` has handled its own signal.
#[tokio::test]
async fn a_signal_that_is_pending_when_the_background_work_exits_fails_the_job() {
    let case = async |helper: &str| {
        let jobs = Jobs::with_lease(9_000, None).await;
        let script = format!("{helper}; {}", leaving("@work pid"));
        let child = jobs.lock(&["--once", "1h", "--ttl", "9s"], &script).spawn().unwrap();
        jobs.until_reaped().await;
        let (supervisor, worker) = (child.id().unwrap(), jobs.notes.pid("pid").await);
        signal(supervisor, libc::SIGSTOP);
        until("the supervisor's stop", || (state(supervisor) == 'T').then_some(())).await;
        signal(supervisor, libc::SIGTERM);
        signal(worker, libc::SIGTERM);
        until_gone(worker).await;
        signal(supervisor, libc::SIGCONT);
        assert_eq!((status(child).await, jobs.releases()), (143, vec![false]), "{helper}");
    };
    join_all(["true", HELPER].map(case)).await;
}

#[tokio::test]
async fn a_signal_that_stops_only_a_helper_leaves_the_run_complete() {
    let jobs = Jobs::with_lease(3_000, None).await;
    let child = waiting(&jobs, &format!("{HELPER}; echo $$ > @main")).await;
    signal(child.id().unwrap(), libc::SIGTERM);
    assert_eq!((status(child).await, jobs.releases()), (0, vec![true]));
    assert!(!lives(jobs.notes.pid("helper").await));
}

#[tokio::test]
async fn the_watchdog_stops_the_background_work_of_a_suspended_supervisor_and_the_job_fails() {
    let jobs = Jobs::with_lease(3_000, None).await;
    let child = waiting(&jobs, &leaving("timeout 1h @work pid")).await;
    signal(child.id().unwrap(), libc::SIGSTOP);
    until_gone(jobs.notes.pid("pid").await).await;
    signal(child.id().unwrap(), libc::SIGCONT);
    assert_eq!(status(child).await, 76);
    assert!(!jobs.releases().contains(&true));
}

#[tokio::test]
async fn ctrl_z_does_not_freeze_the_background_processes() {
    let jobs = Jobs::with_lease(3_000, None).await;
    let child = jobs.lock(&["--ttl", "3s", "--kill-after", "10m"], &leaving("@work pid")).spawn().unwrap();
    jobs.until_reaped().await;
    signal(child.id().unwrap(), libc::SIGTSTP);
    jobs.fake.until_seen("renew", jobs.fake.seen("renew").len() + 1).await;
    std::fs::remove_file(jobs.notes.path("work")).unwrap();
    assert_eq!(status(child).await, 0);
}

#[tokio::test]
async fn the_maximum_hold_ends_the_wait_and_fails_the_job_unless_only_a_helper_is_stopped() {
    let case = async |(script, expected): (String, i32)| {
        let jobs = Jobs::with_lease(60_000, Some(Duration::from_secs(6))).await;
        let options = ["--once", "1h", "--max-hold", "6s", "--kill-after", "10m"];
        assert_eq!(status(jobs.lock(&options, &script).spawn().unwrap()).await, expected, "{script}");
        assert_eq!(jobs.releases().contains(&true), expected == 0, "{script}");
        assert!(!lives(jobs.notes.pid("pid").await));
        assert!(
            jobs.stderr().contains("the maximum hold time is almost reached: stopping \""),
            "{}",
            jobs.stderr()
        );
    };
    let cases = [
        (leaving("@work pid stubborn"), 76),
        (leaving("timeout 1h @work pid"), 76),
        (HELPER.replace("@helper", "@pid"), 0),
    ];
    join_all(cases.map(case)).await;
}

#[tokio::test]
async fn the_logger_of_a_failed_script_writes_the_error() {
    let jobs = Jobs::new().await;
    // The logger writes only after `holdfast lock` has reaped the script.
    jobs.write(
        "script",
        "exec > >(read line; while [ -e /proc/$$ ]; do :; done; sleep 0.1; echo $line > @log)
        echo error; exit 3",
    );
    assert_eq!(status(jobs.lock(&NO_KILL, "exec bash @script").spawn().unwrap()).await, 3);
    assert_eq!(jobs.notes.read("log").as_deref(), Some("error\n"));
}

#[tokio::test]
async fn the_whole_job_is_stopped_after_the_wait_for_a_failed_command() {
    let case = async |number: i32| {
        let jobs = Jobs::new().await;
        let script = format!(
            "@work inside & until [ -s @inside ]; do sleep 0.02; done; {}; exit 3",
            leaving("(setsid @work pid; true)")
        );
        let child = jobs.lock(&["--once", "1h", "--kill-after", "10m"], &script).spawn().unwrap();
        jobs.until_reaped().await;
        signal(child.id().unwrap(), number);
        assert_eq!((status(child).await, jobs.sigterms("inside"), jobs.sigterms("pid")), (3, 1, 1));
        assert!(jobs.fake.seen("release")[0].body["done"].is_null());
        jobs.assert_released_after_the_worker(&script);
    };
    tokio::join!(case(0), case(libc::SIGINT));
}

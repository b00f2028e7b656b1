//! `holdfast lock` lets the background processes of a command finish.

use std::time::Duration;

use crate::jobs::{Jobs, NO_KILL};
use crate::processes::{lives, signal, status};

/// Exits with 0 while a worker is still running.
fn leaving(worker: &str) -> String {
    format!("{worker} & until [ -s @pid ]; do sleep 0.02; done; echo $$ > @main")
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
async fn the_lock_is_renewed_while_the_group_finishes() {
    let jobs = Jobs::with_lease(3_000, None).await;
    let child = jobs.lock(&["--ttl", "3s", "--kill-after", "10m"], &leaving("@work pid")).spawn().unwrap();
    jobs.until_reaped().await;
    jobs.fake.until_seen("renew", jobs.fake.seen("renew").len() + 2).await;
    jobs.assert_untouched("pid").await;
    std::fs::remove_file(jobs.notes.path("work")).unwrap();
    assert_eq!(status(child).await, 0);
    jobs.assert_released_after_the_worker("a worker that finishes");
}

#[tokio::test]
async fn a_process_that_does_not_finish_is_named_and_stopped() {
    let jobs = Jobs::new().await;
    let script = "tail -f /dev/null & echo $! > @pid";
    assert_eq!(status(jobs.lock(&["--kill-after", "1s", "--quiet"], script).spawn().unwrap()).await, 0);
    let named = format!("within --kill-after: stopping \"tail\" (pid {})\n", jobs.notes.pid("pid").await);
    assert!(jobs.stderr().ends_with(&named), "{}", jobs.stderr());
    jobs.assert_released_after_the_worker(script);
}

#[tokio::test]
async fn a_process_outside_the_group_is_neither_awaited_nor_signalled() {
    let jobs = Jobs::new().await;
    let script = format!(
        "timeout 1h @work outside & until [ -s @outside ]; do sleep 0.02; done; {}",
        leaving("@work pid stubborn")
    );
    assert_eq!(status(jobs.lock(&["--kill-after", "200ms"], &script).spawn().unwrap()).await, 0);
    jobs.assert_released_after_the_worker(&script);
    jobs.assert_untouched("outside").await;
}

#[tokio::test]
async fn a_termination_signal_ends_the_wait() {
    for number in [libc::SIGTERM, libc::SIGINT] {
        let jobs = Jobs::new().await;
        let child = jobs.lock(&NO_KILL, &leaving("@work pid")).spawn().unwrap();
        jobs.until_reaped().await;
        signal(child.id().unwrap(), number);
        assert_eq!((status(child).await, jobs.sigterms("pid")), (0, 1));
    }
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
async fn the_maximum_hold_ends_the_wait_and_the_run_still_counts() {
    let jobs = Jobs::with_lease(60_000, Some(Duration::from_secs(6))).await;
    let options = ["--once", "1h", "--max-hold", "6s", "--kill-after", "10m"];
    assert_eq!(status(jobs.lock(&options, &leaving("@work pid stubborn")).spawn().unwrap()).await, 0);
    assert_eq!(jobs.fake.seen("release")[0].body["done"], true);
    assert!(!lives(jobs.notes.pid("pid").await));
    assert!(jobs.stderr().contains("succeeded, but the maximum hold time"), "{}", jobs.stderr());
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

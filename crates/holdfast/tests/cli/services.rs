//! `--signal-main-only`: a service that manages its own children.

use std::time::Duration;

use crate::jobs::Jobs;
use crate::processes::{lives, signal, status};

#[tokio::test]
async fn only_the_main_process_gets_sigterm_until_it_exits() {
    let jobs = Jobs::new().await;
    let script = "trap 'sleep 0.5; cat @pid.got > @early; exit 5' TERM; @work pid & wait";
    let child = jobs.lock(&["--signal-main-only", "--kill-after", "10m"], script).spawn().unwrap();
    assert_eq!(jobs.terminate(child).await, 5);
    assert_eq!((jobs.notes.read("early").unwrap().as_str(), jobs.sigterms("pid")), ("", 1));
    jobs.assert_released_after_the_worker(script);
}

#[tokio::test]
async fn sighup_starts_no_kill_timer_and_sigkill_reaches_all_processes() {
    let jobs = Jobs::with_lease(3_000, None).await;
    jobs.write(
        "service",
        "trap 'echo HUP > @reloaded' HUP; trap : TERM; @work pid & while :; do sleep 0.02; done",
    );
    let script = "exec $HOLDFAST elect db --ttl 3s --kill-after 100ms --signal-main-only -- sh @service";
    let child = jobs.shell("sh", script).spawn().unwrap();
    let worker = jobs.notes.pid("pid").await;
    signal(child.id().unwrap(), libc::SIGHUP);
    jobs.notes.line("reloaded").await;
    jobs.fake.until_seen("renew", jobs.fake.seen("renew").len() + 2).await;
    jobs.assert_untouched("pid").await;
    assert_eq!(jobs.terminate(child).await, 137);
    assert!(!lives(worker));
}

#[tokio::test]
async fn the_end_of_the_lease_gives_every_process_one_sigterm() {
    let case = async |is_already_stopping: bool| {
        let jobs = Jobs::with_lease(60_000, Some(Duration::from_secs(6))).await;
        let script = "@work child stubborn & exec @work pid stubborn";
        let child = jobs.lock(&["--signal-main-only", "--max-hold", "6s"], script).spawn().unwrap();
        jobs.notes.pid("child").await;
        let code = if is_already_stopping { jobs.terminate(child).await } else { status(child).await };
        assert_eq!((code, jobs.sigterms("pid"), jobs.sigterms("child")), (76, 1, 1), "{is_already_stopping}");
    };
    tokio::join!(case(false), case(true));
}

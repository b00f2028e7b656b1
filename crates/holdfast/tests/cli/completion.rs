//! When `holdfast lock --once` records a run as complete.

use serde_json::json;

use crate::fake::{Reply, agree};
use crate::jobs::Jobs;
use crate::processes::{signal, state, status, until, until_gone};

const ONCE: [&str; 4] = ["--once", "1h", "--kill-after", "10m"];
/// Runs until the note `end` exists.
const WORK: &str = "echo $$ > @pid; until [ -e @end ]; do sleep 0.02; done";
const INCOMPLETE: &str = "the run is left incomplete";

/// The `done` field of each release.
fn releases(jobs: &Jobs) -> Vec<bool> {
    jobs.fake.seen("release").iter().map(|seen| seen.body["done"] == true).collect()
}

#[tokio::test]
async fn a_job_that_exits_with_0_after_a_termination_signal_leaves_the_run_incomplete() {
    for number in [libc::SIGTERM, libc::SIGINT, libc::SIGHUP, libc::SIGQUIT] {
        let jobs = Jobs::new().await;
        let script = format!("ulimit -c 0; trap 'exit 0' TERM INT HUP QUIT; {WORK}");
        let child = jobs.lock(&["--once", "1h", "--quiet"], &script).spawn().unwrap();
        jobs.notes.pid("pid").await;
        signal(child.id().unwrap(), number);
        assert_eq!((status(child).await, releases(&jobs)), (0, vec![false]), "{number}");
        assert!(jobs.stderr().contains(INCOMPLETE), "{}", jobs.stderr());
    }
}

/// systemd signals all processes of a unit, so the job can exit before `holdfast lock` has handled its own signal.
#[tokio::test]
async fn a_signal_that_is_pending_at_the_exit_leaves_the_run_incomplete_and_stops_the_whole_job() {
    for background in ["", "@work other &", "timeout 1h @work other &"] {
        let jobs = Jobs::new().await;
        let child = jobs.lock(&ONCE, &format!("{background} {WORK}")).spawn().unwrap();
        let (supervisor, main) = (child.id().unwrap(), jobs.notes.pid("pid").await);
        let other = if background.is_empty() { main } else { jobs.notes.pid("other").await };
        signal(supervisor, libc::SIGSTOP);
        until("the supervisor's stop", || (state(supervisor) == 'T').then_some(())).await;
        signal(supervisor, libc::SIGTERM);
        jobs.write("end", "");
        until_gone(main).await;
        signal(supervisor, libc::SIGCONT);
        assert_eq!((status(child).await, releases(&jobs)), (0, vec![false]), "{background}");
        until_gone(other).await;
    }
}

#[tokio::test]
async fn a_signal_that_does_not_ask_the_job_to_stop_leaves_the_run_complete() {
    for (prefix, flag, name) in
        [("", "--signal-main-only", "HUP"), ("trap '' HUP;", "", "HUP"), ("", "", "USR1")]
    {
        let jobs = Jobs::new().await;
        jobs.write("job", &format!("trap '' {name}; kill -{name} $PPID"));
        let script = format!("{prefix} exec $HOLDFAST lock db --once 1h {flag} -- sh @job");
        let child = jobs.shell("sh", &script).spawn().unwrap();
        assert_eq!((status(child).await, releases(&jobs)), (0, vec![true]), "{script}");
    }
}

#[tokio::test]
async fn a_signal_during_the_wait_for_background_processes_leaves_the_run_complete() {
    let jobs = Jobs::with_lease(3_000, None).await;
    let script = "@work pid & until [ -s @pid ]; do sleep 0.02; done; echo $$ > @main";
    let child = jobs.lock(&[&ONCE[..], &["--ttl", "3s"]].concat(), script).spawn().unwrap();
    jobs.until_reaped().await;
    jobs.fake.until_seen("renew", jobs.fake.seen("renew").len() + 1).await;
    assert_eq!((jobs.terminate(child).await, releases(&jobs)), (0, vec![true]));
}

#[tokio::test]
async fn a_job_that_finishes_despite_the_signal_can_complete_the_run_itself() {
    let jobs = Jobs::new().await;
    jobs.fake.now(|seen| match seen.action.as_str() {
        "attempt" => {
            Reply::Body(200, json!({"name": "db", "state": "ended", "ending": "released"}).to_string())
        }
        _ => agree(seen, 60_000),
    });
    let script = format!("trap 'echo > @end' TERM; {WORK}; $HOLDFAST release $HOLDFAST_LOCK --done");
    let child = jobs.lock(&ONCE, &script).spawn().unwrap();
    assert_eq!((jobs.terminate(child).await, releases(&jobs)), (0, vec![true, false]));
    assert!(!jobs.stderr().contains("holdfast:"), "{}", jobs.stderr());
}

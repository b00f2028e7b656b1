//! When `holdfast lock --once` records a run as complete.

use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::json;

use crate::fake::{Reply, agree, problem};
use crate::jobs::Jobs;
use crate::processes::{signal, state, status, until, until_gone};

const ONCE: [&str; 4] = ["--once", "1h", "--kill-after", "10m"];
/// Runs until the note `end` exists.
const WORK: &str = "echo $$ > @pid; until [ -e @end ]; do sleep 0.02; done";
const INCOMPLETE: &str = "the run is left incomplete";
const MAY_REPEAT: &str = "the job may run again";

#[tokio::test]
async fn a_job_that_exits_with_0_after_a_termination_signal_leaves_the_run_incomplete_and_fails() {
    for number in [libc::SIGTERM, libc::SIGINT, libc::SIGHUP, libc::SIGQUIT] {
        let jobs = Jobs::new().await;
        let script = format!("ulimit -c 0; trap 'exit 0' TERM INT HUP QUIT; {WORK}");
        let child = jobs.lock(&["--once", "1h", "--quiet"], &script).spawn().unwrap();
        jobs.notes.pid("pid").await;
        signal(child.id().unwrap(), number);
        assert_eq!((status(child).await, jobs.releases()), (128 + number, vec![false]), "{number}");
        assert!(jobs.stderr().contains(INCOMPLETE) && !jobs.stderr().contains("--done"), "{}", jobs.stderr());
    }
}

#[tokio::test]
async fn a_stopped_job_keeps_its_status_if_it_fails_or_has_no_run_to_complete() {
    for (options, exit) in [(&ONCE[..], 3), (&[], 0)] {
        let jobs = Jobs::new().await;
        let child = jobs.lock(options, &format!("trap 'exit {exit}' TERM; {WORK}")).spawn().unwrap();
        assert_eq!(jobs.terminate(child).await, exit);
    }
}

#[tokio::test]
async fn a_stopped_job_whose_lease_has_expired_does_not_count_as_having_released_its_lock() {
    let jobs = Jobs::new().await;
    jobs.fake.now(|seen| match seen.action.as_str() {
        "attempt" => {
            Reply::Body(200, json!({"name": "db", "state": "ended", "ending": "expired"}).to_string())
        }
        "release" => problem(403, "forbidden"),
        _ => agree(seen, 60_000),
    });
    let child = jobs.lock(&ONCE, &format!("trap 'exit 0' TERM; {WORK}")).spawn().unwrap();
    assert_eq!(jobs.terminate(child).await, 143);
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
        assert_eq!((status(child).await, jobs.releases()), (143, vec![false]), "{background}");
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
        assert_eq!((status(child).await, jobs.releases()), (0, vec![true]), "{script}");
    }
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
    assert_eq!((jobs.terminate(child).await, jobs.releases()), (0, vec![true, false]));
    assert!(!jobs.stderr().contains("holdfast:"), "{}", jobs.stderr());
}

#[tokio::test]
async fn a_stopped_job_whose_own_release_cannot_be_looked_up_exits_as_stopped_and_not_as_lost() {
    let (jobs, has_ended) = (Jobs::new().await, AtomicBool::new(false));
    jobs.fake.now(move |seen| match seen.action.as_str() {
        "attempt" => {
            has_ended.store(true, Ordering::SeqCst);
            Reply::Hang
        }
        "renew" if has_ended.load(Ordering::SeqCst) => problem(409, "lease_released"),
        _ => agree(seen, 3_000),
    });
    let script = format!("trap 'echo > @end' TERM; {WORK}; $HOLDFAST release $HOLDFAST_LOCK --done");
    let child = jobs.lock(&[&ONCE[..], &["--ttl", "3s"]].concat(), &script).spawn().unwrap();
    assert_eq!(jobs.terminate(child).await, 143, "{}", jobs.stderr());
}

/// A cluster that grants and renews the lock, but gives this reply to every release.
async fn releasing_with(reply: Reply, ttl_ms: u64) -> Jobs {
    let jobs = Jobs::new().await;
    jobs.fake.now(move |seen| if seen.action == "release" { reply.clone() } else { agree(seen, ttl_ms) });
    jobs
}

async fn until_retrying(jobs: &Jobs) {
    until("the notice", || jobs.stderr().contains("retrying").then_some(())).await;
}

/// Runs a job whose releases get `reply` for longer than the 5 s of an ordinary release. After that, the cluster accepts
/// the release, or rejects it with the code `loss`. Returns whether the user was told that the job may run again.
async fn may_repeat_after_an_outage(reply: Reply, loss: Option<&'static str>) -> bool {
    let jobs = releasing_with(reply, 60_000).await;
    let options = ["--once", "1h", "--quiet", "--timeout", "2s", "--signal-main-only"];
    let child = jobs.lock(&options, "trap '' HUP; kill -HUP $PPID").spawn().unwrap();
    until_retrying(&jobs).await;
    let first = jobs.fake.seen("release")[0].at;
    until("a late retry", || (jobs.fake.seen("release").pop().unwrap().at - first).as_secs().checked_sub(6))
        .await;
    jobs.fake.now(move |seen| loss.map_or_else(|| agree(seen, 60_000), |code| problem(409, code)));
    assert_eq!(status(child).await, 0);
    assert!(!jobs.releases().contains(&false), "{}", jobs.stderr());
    jobs.stderr().contains(MAY_REPEAT)
}

#[tokio::test]
async fn a_release_that_completes_a_run_is_retried_until_the_cluster_has_a_leader() {
    assert!(!may_repeat_after_an_outage(problem(503, "no_leader"), None).await);
}

#[tokio::test]
async fn a_release_that_completes_a_run_is_retried_after_the_error_page_of_a_proxy() {
    assert!(!may_repeat_after_an_outage(Reply::Body(404, "<html>".into()), None).await);
}

#[tokio::test]
async fn a_loss_during_the_retries_of_a_release_is_reported_and_keeps_the_status() {
    assert!(may_repeat_after_an_outage(problem(503, "no_leader"), Some("lease_forced")).await);
}

async fn assert_retries_end_at_the_deadline(timeout: &str) {
    let jobs = releasing_with(problem(503, "no_leader"), 4_000).await;
    let child = jobs.lock(&["--once", "1h", "--ttl", "4s", "--timeout", timeout], "true").spawn().unwrap();
    assert_eq!(status(child).await, 0);
    assert!(!jobs.releases().contains(&false) && jobs.stderr().contains(MAY_REPEAT), "{}", jobs.stderr());
}

#[tokio::test]
async fn the_retries_of_a_release_end_at_the_deadline_if_the_timeout_is_shorter() {
    assert_retries_end_at_the_deadline("2s").await;
}

#[tokio::test]
async fn the_retries_of_a_release_end_at_the_deadline_if_the_timeout_is_longer() {
    assert_retries_end_at_the_deadline("10s").await;
}

#[tokio::test]
async fn a_termination_signal_ends_the_retries_of_a_release() {
    let jobs = releasing_with(Reply::Hang, 60_000).await;
    let child = jobs.lock(&ONCE, "echo $$ > @pid").spawn().unwrap();
    until_retrying(&jobs).await;
    assert_eq!(jobs.terminate(child).await, 0);
    assert!(jobs.stderr().contains(MAY_REPEAT), "{}", jobs.stderr());
}

#[tokio::test]
async fn the_release_after_a_failed_run_is_not_retried() {
    let jobs = releasing_with(Reply::Hang, 60_000).await;
    assert_eq!(status(jobs.lock(&ONCE, "exit 3").spawn().unwrap()).await, 3);
    assert!(!jobs.stderr().contains("retrying"), "{}", jobs.stderr());
}

#[tokio::test]
async fn a_rejected_release_is_not_retried() {
    for (reply, expected) in [
        (problem(403, "forbidden"), 0),
        (problem(409, "lease_expired"), 0),
        (problem(409, "lease_forced"), 76),
    ] {
        let jobs = releasing_with(reply, 60_000).await;
        assert_eq!(
            (status(jobs.lock(&ONCE, "true").spawn().unwrap()).await, jobs.releases()),
            (expected, vec![true])
        );
    }
}

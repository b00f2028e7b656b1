//! A service that a `trap` handler starts during a stop keeps running, but the handler's steps do not.

use futures_util::future::join_all;

use crate::jobs::{Jobs, NO_KILL, require_root};
use crate::processes::{lives, signal, status};

/// Like `pg_ctl start`, `sh @start` waits for a server whose children have their own sessions. It exits only after
/// `holdfast lock` has seen the server, which it knows from the SIGTERM for the orphan of `sh @backup`.
async fn database() -> Jobs {
    let jobs = Jobs::new().await;
    jobs.write("server.sh", "setsid @work child & (@work orphan &); exec @work server");
    jobs.write(
        "start",
        "setsid sh @server.sh &
        until [ -s @server -a -s @child -a -s @orphan -o ! -e @work ]; do sleep 0.02; done; echo > @started
        until [ -s @pid.got -o ! -e @work ]; do sleep 0.02; done",
    );
    jobs.write(
        "backup",
        "trap 'until [ -e @started -o ! -e @work ]; do sleep 0.02; done; exit' TERM; setsid @work pid & wait",
    );
    jobs
}

const REPORT: &str = "during the stop keep running";

/// Whether the only line about daemons lists this worker.
async fn is_reported(jobs: &Jobs, name: &str) -> bool {
    let (pid, stderr) = (jobs.notes.pid(name).await.to_string(), jobs.stderr());
    let lines: Vec<_> = stderr.lines().filter(|line| line.contains(REPORT)).collect();
    assert_eq!(lines.len(), 1, "{stderr}");
    lines[0].split(|c: char| !c.is_ascii_digit()).any(|number| number == pid)
}

#[tokio::test]
async fn a_database_that_a_trap_restarts_keeps_running() {
    let case = async |start: &str| {
        let jobs = database().await;
        let script = format!("exec bash -c 'trap \"{start}\" EXIT; sh @backup & wait'");
        assert_eq!(jobs.terminate(jobs.lock(&NO_KILL, &script).spawn().unwrap()).await, 143);
        jobs.assert_released_after_the_worker(start);
        for name in ["server", "child", "orphan"] {
            jobs.assert_untouched(name).await;
            assert!(is_reported(&jobs, name).await, "{start}: {name}: {}", jobs.stderr());
        }
    };
    join_all(["sh @start", "setsid sh @start", "timeout 1h sh @start"].map(case)).await;
}

#[tokio::test]
async fn a_session_that_a_trap_does_not_wait_for_is_a_daemon() {
    let case = async |(start, wrapper): (&str, &str)| {
        let jobs = Jobs::new().await;
        // Within the clock tick of the signal, the order of processes is not always known.
        let script = format!("trap 'sleep 0.02; {start} exit 5' TERM; {wrapper} @work pid & wait");
        assert_eq!(jobs.terminate(jobs.lock(&NO_KILL, &script).spawn().unwrap()).await, 5);
        jobs.assert_untouched("daemon").await;
    };
    let starts = ["setsid @work daemon &", "setsid -f @work daemon;"];
    join_all(starts.into_iter().flat_map(|start| [(start, ""), (start, "timeout 1h")]).map(case)).await;
}

#[tokio::test]
async fn only_the_daemons_that_the_job_starts_during_the_stop_are_reported() {
    let jobs = Jobs::new().await;
    jobs.write("await", "until [ -s $1 -o ! -e @work ]; do sleep 0.02; done");
    jobs.write("service", "echo $$ > @early; sh @await @late; setsid -f @work offspring; sh @await @never");
    let script = "setsid -f sh @service; sh @await @early
        trap 'sleep 0.02; setsid @work late & sh @await @offspring; exit 0' TERM; @work pid & wait";
    let child = jobs.lock(&["--quiet", "--kill-after", "10m"], script).spawn().unwrap();
    assert_eq!(jobs.terminate(child).await, 0);
    for (name, expected) in [("late", true), ("early", false), ("offspring", false)] {
        jobs.assert_untouched(name).await;
        assert_eq!(is_reported(&jobs, name).await, expected, "{name}: {}", jobs.stderr());
    }
}

#[tokio::test]
async fn a_daemon_is_not_reported_if_the_command_exits_by_itself() {
    for code in [0, 3] {
        let jobs = Jobs::new().await;
        let script =
            format!("setsid -f @work daemon; until [ -s @daemon ]; do sleep 0.02; done; exit {code}");
        assert_eq!(status(jobs.lock(&["--quiet"], &script).spawn().unwrap()).await, code);
        jobs.assert_untouched("daemon").await;
        assert!(!jobs.stderr().contains(REPORT), "{}", jobs.stderr());
    }
}

/// Sends a second signal, which kills the handler while it waits for its step.
async fn assert_step_is_stopped(step: &str, second: i32) {
    let jobs = Jobs::new().await;
    let script = format!("trap 'trap - TERM; {step}; true' TERM; @work first & wait");
    let child = jobs.lock(&["--kill-after", "3s"], &script).spawn().unwrap();
    for (name, number) in [("first", libc::SIGTERM), ("pid", second)] {
        jobs.notes.pid(name).await;
        signal(child.id().unwrap(), number);
    }
    status(child).await;
    jobs.assert_released_after_the_worker(step);
}

#[tokio::test]
async fn a_step_of_a_trap_is_stopped_if_a_further_signal_kills_its_parent() {
    let mut steps = vec!["setsid @work pid stubborn"];
    if require_root() {
        steps.push("su nobody -s /bin/sh -c \"@work pid stubborn\"");
    }
    // With signal 0, the further signal is our own SIGKILL.
    let signals = [libc::SIGTERM, libc::SIGUSR1, 0];
    join_all(steps.iter().flat_map(|step| signals.map(|second| assert_step_is_stopped(step, second)))).await;
}

/// The step's parent has a handler, so the step looks like cleanup although that parent has not had its signal yet.
#[tokio::test]
async fn a_step_is_stopped_if_its_parent_exits_on_the_sigterm_for_an_orphan() {
    let jobs = Jobs::new().await;
    jobs.write(
        "steps",
        "trap exit TERM; echo $$ > @pid; until [ -e @stopping -o ! -e @work ]; do sleep 0.02; done
        setsid @work step & wait",
    );
    let script = "trap 'echo > @stopping; until [ -s @step ]; do sleep 0.02; done; exit' TERM
        setsid sh @steps & wait";
    jobs.terminate(jobs.lock(&["--kill-after", "3s"], script).spawn().unwrap()).await;
    assert!(!lives(jobs.notes.pid("step").await));
}

/// `sh @wrapper` stands for a `timeout` or `su` that is slow to pass SIGTERM on, so that one more step starts first.
#[tokio::test]
async fn a_step_is_stopped_if_a_wrapper_passes_the_signal_on_late() {
    let case = async |script: &str| {
        let jobs = Jobs::new().await;
        jobs.write(
            "wrapper",
            "mkfifo @go @started; trap 'echo > @go; read line < @started; kill $!; exit' TERM
            setsid sh @steps & wait",
        );
        jobs.write(
            "steps",
            "echo $$ > @pid; read line < @go; setsid @work worker & echo $! > @step; echo > @started; wait",
        );
        jobs.terminate(jobs.lock(&["--kill-after", "3s"], script).spawn().unwrap()).await;
        assert!(!lives(jobs.notes.pid("step").await), "{script}");
    };
    join_all(["exec sh @wrapper", "setsid sh @wrapper & wait"].map(case)).await;
}

//! `holdfast lock` stops the processes that have left the command's group, except for daemons.

use std::time::Duration;

use futures_util::future::join_all;
use test_support::require_program;

use crate::fake::{agree, problem};
use crate::jobs::{Jobs, NO_KILL, require_root};
use crate::processes::{lives, signal, state, status, until, until_gone};

const KILL_SOON: [&str; 2] = ["--kill-after", "300ms"];
const UNDER_TIMEOUT: &str = "timeout 1h @work pid stubborn; echo finished";

async fn assert_stopped(options: &[&str], script: &str) -> Jobs {
    let jobs = Jobs::new().await;
    jobs.write("Makefile", "all:\n\ttimeout 1h @work pid\n");
    jobs.terminate(jobs.lock(options, script).spawn().unwrap()).await;
    jobs.assert_released_after_the_worker(script);
    jobs
}

#[tokio::test]
async fn a_worker_behind_a_wrapper_gets_sigterm_and_exits_before_the_release() {
    if require_program("make").is_none() {
        return;
    }
    let scripts = [
        "timeout 1h @work pid; echo finished",
        "setsid @work pid; echo finished",
        "setsid --fork --wait @work pid; echo finished",
        "bash -c 'set -m; @work pid & wait'",
        "echo pid | xargs timeout 1h @work",
        "flock @file timeout 1h @work pid",
        "make -f @Makefile",
        "(timeout 1h @work pid &); exec sleep 300",
    ];
    for jobs in join_all(scripts.map(|script| assert_stopped(&NO_KILL, script))).await {
        assert!(jobs.sigterms("pid") > 0);
    }
}

#[tokio::test]
async fn a_worker_in_the_session_of_su_runuser_or_script_is_gone_before_the_release() {
    if !require_root() || require_program("script").is_none() {
        return;
    }
    let scripts = [
        "su nobody -s /bin/sh -c '@work pid stubborn'",
        "/usr/sbin/runuser nobody -s /bin/sh -c '@work pid stubborn'",
        "script -qec 'nohup @work pid stubborn > /dev/null' /dev/null",
    ];
    join_all(scripts.map(|script| assert_stopped(&KILL_SOON, script))).await;
}

#[tokio::test]
async fn a_forced_release_kills_a_worker_in_another_group() {
    let jobs = Jobs::with_lease(3_000, None).await;
    let child = jobs.lock(&["--ttl", "3s"], UNDER_TIMEOUT).spawn().unwrap();
    let worker = jobs.notes.pid("pid").await;
    jobs.fake
        .now(|seen| if seen.action == "renew" { problem(409, "lease_forced") } else { agree(seen, 3_000) });
    assert_eq!(status(child).await, 76);
    assert!(!lives(worker));
}

#[tokio::test]
async fn the_maximum_hold_kills_a_worker_in_another_group() {
    let jobs = Jobs::with_lease(60_000, Some(Duration::from_secs(6))).await;
    assert_eq!(status(jobs.lock(&["--max-hold", "6s"], UNDER_TIMEOUT).spawn().unwrap()).await, 76);
    assert!(!lives(jobs.notes.pid("pid").await));
    assert_named(&jobs, "sent SIGKILL to").await;
}

/// Asserts that exactly one message of a kind lists the worker `pid`.
async fn assert_named(jobs: &Jobs, message: &str) {
    let (name, stderr) = (format!("\"work\" (pid {})", jobs.notes.pid("pid").await), jobs.stderr());
    assert_eq!(
        stderr.lines().filter(|line| line.contains(message) && line.contains(&name)).count(),
        1,
        "{stderr}"
    );
}

#[tokio::test]
async fn a_process_of_the_group_is_named_only_if_it_is_killed() {
    assert_named(&assert_stopped(&KILL_SOON, "exec @work pid stubborn").await, "sent SIGKILL to").await;
    assert!(!assert_stopped(&NO_KILL, "exec @work pid").await.stderr().contains("holdfast:"));
}

#[tokio::test]
async fn a_failed_command_leaves_only_its_daemons() {
    let jobs = Jobs::new().await;
    let script = "setsid -f @work daemon; timeout 1h @work pid &
        until [ -s @pid ] && [ -s @daemon ]; do sleep 0.02; done; exit 3";
    assert_eq!(status(jobs.lock(&NO_KILL, script).spawn().unwrap()).await, 3);
    assert_named(&jobs, "outside its process group").await;
    jobs.assert_released_after_the_worker(script);
    jobs.assert_untouched("daemon").await;
}

#[tokio::test]
async fn a_process_outside_the_group_gets_one_sigterm_and_only_after_its_parent_has_exited() {
    let jobs = Jobs::new().await;
    let script = "trap 'sleep 0.5; cat @pid.got > @early; exit' TERM; setsid @work pid stubborn & wait";
    let child = jobs.lock(&NO_KILL, script).spawn().unwrap();
    let worker = jobs.notes.pid("pid").await;
    signal(child.id().unwrap(), libc::SIGTERM);
    jobs.notes.line("pid.got").await;
    assert_eq!(jobs.notes.read("early").unwrap(), "");
    signal(worker, libc::SIGKILL);
    status(child).await;
    assert_eq!(jobs.sigterms("pid"), 1);
}

#[tokio::test]
async fn an_orphan_that_has_had_sigterm_from_timeout_gets_no_second_one() {
    let cases = [
        (&NO_KILL[..], "timeout 1h sh @step; echo finished"),
        (&["--kill-after", "10m", "--signal-main-only"], "exec timeout 1h sh @step"),
    ];
    for (options, script) in cases {
        let jobs = Jobs::new().await;
        // Both workers are adopted together, after the first one has handled the signal from `timeout`.
        jobs.write(
            "step",
            "trap 'until [ -s @pid.got ] || [ ! -e @work ]; do sleep 0.02; done; exit' TERM
            @work pid stubborn & setsid @work outsider & wait",
        );
        let child = jobs.lock(options, script).spawn().unwrap();
        jobs.notes.pid("pid").await;
        jobs.notes.pid("outsider").await;
        signal(child.id().unwrap(), libc::SIGTERM);
        jobs.notes.line("outsider.got").await;
        std::fs::remove_file(jobs.notes.path("work")).unwrap();
        status(child).await;
        assert_eq!(jobs.sigterms("pid"), 1, "{script}");
    }
}

#[tokio::test]
async fn a_suspended_process_outside_the_group_is_resumed_to_handle_sigterm() {
    let jobs = Jobs::new().await;
    let child = jobs.lock(&NO_KILL, "setsid @work pid & wait").spawn().unwrap();
    signal(jobs.notes.pid("pid").await, libc::SIGSTOP);
    jobs.terminate(child).await;
    assert_eq!(jobs.sigterms("pid"), 1);
}

#[tokio::test]
async fn the_commands_of_a_trap_handler_run_to_their_end() {
    let jobs = Jobs::new().await;
    jobs.write("clean", "sleep 0.4 && echo $1 >> @cleaned");
    let script = "trap 'timeout 1h sh @clean a; setsid sh @clean d; sh @clean b & timeout 1h sh @clean c & exit 5' TERM; @work pid & wait";
    assert_eq!(jobs.terminate(jobs.lock(&NO_KILL, script).spawn().unwrap()).await, 5);
    assert_eq!(jobs.notes.read("cleaned").unwrap().lines().count(), 4);
}

#[tokio::test]
async fn a_step_that_starts_before_its_parent_is_signalled_gets_sigterm() {
    let jobs = Jobs::new().await;
    jobs.write(
        "steps",
        "echo > @ready; until [ -e @stopping ] || [ ! -e @work ]; do sleep 0.02; done; @work pid; true",
    );
    let script = "trap 'echo > @stopping; until [ -s @pid ]; do sleep 0.02; done; exit' TERM
        setsid sh @steps & until [ -e @ready ]; do sleep 0.02; done; kill $PPID; wait";
    status(jobs.lock(&NO_KILL, script).spawn().unwrap()).await;
    jobs.assert_released_after_the_worker(script);
    assert_eq!(jobs.sigterms("pid"), 1);
}

#[tokio::test]
async fn a_job_that_keeps_starting_sessions_is_killed_completely() {
    let jobs = Jobs::new().await;
    jobs.write("spawn", "trap '' TERM; echo $$ > @pid; while [ -e @work ]; do setsid sleep 20 & echo $! >> @all; sleep 0.01; done");
    let child = jobs.lock(&KILL_SOON, "setsid sh @spawn; true").spawn().unwrap();
    until("a child", || jobs.notes.read("all")).await;
    jobs.terminate(child).await;
    jobs.assert_released_after_the_worker("the parent");
    assert!(!jobs.notes.read("all").unwrap().lines().any(|pid| lives(pid.parse().unwrap())));
}

#[tokio::test]
async fn a_daemon_and_its_later_descendants_survive_a_stop() {
    let jobs = Jobs::new().await;
    jobs.write(
        "daemon.sh",
        "@work daemon & until [ -e @pid.got ] || [ ! -e @work ]; do sleep 0.02; done
        (@work orphan &); setsid -f @work detached; setsid @work session & wait",
    );
    let script =
        "trap 'until [ -s @orphan ] && [ -s @detached ] && [ -s @session ]; do sleep 0.02; done; exit' TERM
        setsid -f sh @daemon.sh; until [ -s @daemon ]; do sleep 0.02; done; @work pid & wait";
    jobs.terminate(jobs.lock(&NO_KILL, script).spawn().unwrap()).await;
    for name in ["daemon", "orphan", "detached", "session"] {
        jobs.assert_untouched(name).await;
    }
}

#[tokio::test]
async fn a_nested_lock_passes_on_one_signal_and_keeps_its_daemon() {
    let jobs = Jobs::new().await;
    jobs.write(
        "inner",
        "setsid -f @work daemon; until [ -s @daemon ]; do sleep 0.02; done; exec @work pid stubborn",
    );
    let script = "ln -s $HOLDFAST @renamed; @renamed lock inner --kill-after 10m -- sh @inner; true";
    jobs.terminate(jobs.lock(&["--kill-after", "2s"], script).spawn().unwrap()).await;
    jobs.assert_released_after_the_worker(script);
    assert_eq!(jobs.sigterms("pid"), 1);
    jobs.assert_untouched("daemon").await;
}

#[tokio::test]
async fn another_program_named_holdfast_is_no_nested_lock() {
    assert_stopped(&NO_KILL, "ln -s /bin/sh @holdfast; @holdfast -c 'setsid @work pid; true'; true").await;
}

#[tokio::test]
async fn the_command_inherits_its_resource_limits_unchanged() {
    for limit in ["", "ulimit -Sm 4000000;"] {
        let jobs = Jobs::new().await;
        let script =
            format!("{limit} ulimit -a > @limits; $HOLDFAST lock db -- sh -c 'ulimit -a | cmp - @limits'");
        assert_eq!(status(jobs.shell("sh", &script).spawn().unwrap()).await, 0, "{limit}");
    }
}

#[tokio::test]
async fn the_deadline_does_not_repeat_a_forwarded_signal() {
    let jobs = Jobs::with_lease(60_000, Some(Duration::from_secs(6))).await;
    let child = jobs.lock(&["--max-hold", "6s"], "exec @work pid stubborn").spawn().unwrap();
    assert_eq!(jobs.terminate(child).await, 76);
    assert_eq!(jobs.sigterms("pid"), 1);
}

#[tokio::test]
async fn a_zombie_in_the_group_counts_as_gone() {
    let jobs = Jobs::new().await;
    // The parent becomes a daemon, and never reaps the child that it has left in the group.
    jobs.write("parent", "@work pid & exec setsid sh -c 'echo $$ > @daemon; exec sleep 30'");
    let child = jobs.lock(&NO_KILL, "(sh @parent &); echo > @ready; exec sleep 300").spawn().unwrap();
    let daemon = jobs.notes.pid("daemon").await;
    until("the exec", || {
        std::fs::read(format!("/proc/{daemon}/comm")).ok().filter(|name| name == b"sleep\n")
    })
    .await;
    until("the orphan", || jobs.notes.read("ready")).await;
    assert_eq!(jobs.terminate(child).await, 143);
    assert_eq!(state(jobs.notes.pid("pid").await), 'Z');
    signal(daemon, libc::SIGKILL);
}

#[tokio::test]
async fn the_watchdog_of_a_suspended_supervisor_stops_the_same_processes() {
    let jobs = Jobs::with_lease(9_000, None).await;
    let script =
        "setsid -f @work daemon; setsid @work session stubborn & timeout 1h @work pid stubborn; true";
    let child = jobs.lock(&["--ttl", "9s"], script).spawn().unwrap();
    let workers = [jobs.notes.pid("pid").await, jobs.notes.pid("session").await];
    jobs.notes.pid("daemon").await;
    signal(child.id().unwrap(), libc::SIGSTOP);
    join_all(workers.map(until_gone)).await;
    signal(child.id().unwrap(), libc::SIGCONT);
    assert_eq!(status(child).await, 76);
    assert_eq!(jobs.sigterms("session"), 1);
    jobs.assert_untouched("daemon").await;
}

/// The first signal makes the worker an orphan in another session, which the second process must not take for a daemon.
#[tokio::test]
async fn the_supervisor_and_the_watchdog_each_continue_a_stop_that_the_other_began() {
    let case = async |signals: [i32; 2]| {
        let jobs = Jobs::with_lease(9_000, None).await;
        let child = jobs.lock(&["--ttl", "9s"], "setsid @work pid stubborn & wait").spawn().unwrap();
        let (supervisor, worker) = (child.id().unwrap(), jobs.notes.pid("pid").await);
        signal(supervisor, signals[0]);
        jobs.notes.line("pid.got").await;
        signal(supervisor, signals[1]);
        until_gone(worker).await;
        signal(supervisor, libc::SIGCONT);
        assert_eq!((status(child).await, jobs.sigterms("pid")), (76, 1), "{signals:?}");
    };
    join_all([[libc::SIGTERM, libc::SIGSTOP], [libc::SIGSTOP, libc::SIGCONT]].map(case)).await;
}

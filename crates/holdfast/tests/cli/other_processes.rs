//! `holdfast lock` never signals a process that the job did not start, and works in a container.

use crate::jobs::{Jobs, require_root};
use crate::processes::status;

/// Starts the worker `pid` as an orphan in another group with an empty environment, and then has `holdfast lock` stop
/// the job.
const JOB: &str = "(env -i timeout 1h @work pid &); echo > @started
    until [ -s @pid ] && [ -s @stranger ]; do sleep 0.02; done; kill $PPID; exec sleep 300";

#[tokio::test]
async fn children_inherited_through_exec_and_their_orphans_are_left_alone() {
    let jobs = Jobs::new().await;
    jobs.write("job", JOB);
    let script = "@work inherited &
        (until [ -e @started ]; do sleep 0.02; done; (timeout 1h @work stranger &)) &
        exec $HOLDFAST lock db --kill-after 10m -- sh @job";
    assert_eq!(status(jobs.shell("sh", script).spawn().unwrap()).await, 143);
    jobs.assert_released_after_the_worker(script);
    jobs.assert_untouched("inherited").await;
    jobs.assert_untouched("stranger").await;
}

/// A real `ulimit -m` leaves no room for a tag.
#[tokio::test]
async fn an_orphan_without_a_tag_is_recognised_by_its_environment() {
    let jobs = Jobs::new().await;
    jobs.write("job", &JOB.replace("env -i ", ""));
    let script = "ulimit -m 4000000; @work stranger & exec $HOLDFAST lock db --kill-after 10m -- sh @job";
    assert_eq!(status(jobs.shell("sh", script).spawn().unwrap()).await, 143);
    jobs.assert_released_after_the_worker(script);
    jobs.assert_untouched("stranger").await;
}

/// `nsenter` stands for `docker exec`: PID 1 adopts the orphans of a command that it did not start.
#[tokio::test]
async fn as_pid_1_it_stops_the_job_and_leaves_other_orphans_alone() {
    if !require_root() {
        return;
    }
    for own_session in ["", "setsid"] {
        let jobs = Jobs::new().await;
        jobs.write("job", JOB);
        let script = format!(
            "unshare --pid --fork --kill-child --mount-proc {own_session} $HOLDFAST lock db --kill-after 10m -- sh @job &
            until [ -e @started ]; do sleep 0.02; done
            nsenter --pid=/proc/$!/ns/pid_for_children sh -c 'timeout 1h @work stranger &'; wait $!"
        );
        assert_eq!(status(jobs.shell("sh", &script).spawn().unwrap()).await, 143, "{}", jobs.stderr());
        assert!(jobs.sigterms("pid") > 0 && jobs.sigterms("stranger") == 0, "{own_session}");
    }
}

#[tokio::test]
async fn without_its_own_proc_it_stops_only_the_group() {
    if !require_root() {
        return;
    }
    for unshare in
        ["--pid --fork --kill-child sh -c 'exec", "--mount sh -c 'mount -t tmpfs none /proc && exec"]
    {
        let jobs = Jobs::new().await;
        let job = "timeout 1h @work outside & @work inside &
            until [ -s @outside ] && [ -s @inside ]; do sleep 0.02; done; kill $PPID; wait";
        jobs.write("job", job);
        let script = format!("exec unshare {unshare} $HOLDFAST lock db --kill-after 10m -- sh @job'");
        assert_eq!(status(jobs.shell("sh", &script).spawn().unwrap()).await, 143, "{}", jobs.stderr());
        assert_eq!((jobs.sigterms("inside"), jobs.sigterms("outside")), (1, 0), "{unshare}");
    }
}

/// The command's group is gone while a worker outside of it keeps `holdfast lock` waiting.
#[tokio::test]
async fn a_new_group_with_the_id_of_the_command_is_not_signalled() {
    if !require_root() {
        return;
    }
    let jobs = Jobs::new().await;
    // The worker must not fork, or its child could take the id.
    jobs.write(
        "job",
        "echo $$ > @main; setsid sh -c 'trap \"\" TERM; echo $$ > @worker; exec sleep 300' & wait",
    );
    jobs.write(
        "init",
        "$HOLDFAST lock db --kill-after 2s -- sh @job & supervisor=$!
        until [ -s @worker ]; do sleep 0.02; done; read main < @main
        kill $supervisor; while [ -e /proc/$main ]; do sleep 0.02; done
        echo $((main - 1)) > /proc/sys/kernel/ns_last_pid; setsid sleep 300 & [ $! = $main ] || exit 1
        wait $supervisor; kill -USR1 $main; wait $main",
    );
    let script = "exec unshare --pid --fork --kill-child --mount-proc sh @init";
    assert_eq!(
        status(jobs.shell("sh", script).spawn().unwrap()).await,
        128 + libc::SIGUSR1,
        "{}",
        jobs.stderr()
    );
}

//! Ctrl-C stops the script that runs `holdfast lock`, and `kill -INT` does not.

use std::os::unix::process::ExitStatusExt;

use tokio::process::Child;

use crate::fake::{Reply, agree};
use crate::jobs::{Jobs, NO_KILL};
use crate::processes::{exit_status, signal, status};
use crate::pty::Pty;

const CTRL_C: &[u8] = b"\x03";

/// Runs `sh @deploy` under the lock for the hosts a and b, from a script in a terminal. Only host a takes long.
fn deploy(jobs: &Jobs, pty: &mut Pty, shell: &str, prefix: &str, suffix: &str) -> Child {
    jobs.write(
        "deploy",
        "echo $1 >> @hosts; [ $1 = b ] && exit; echo $PPID > @supervisor; echo $$ > @pid; exec sleep 300",
    );
    let script = format!(
        "for host in a b; do {prefix} $HOLDFAST lock db -- sh @deploy $host {suffix}; echo $? >> @statuses; done"
    );
    pty.spawn(jobs.shell(shell, &script))
}

#[tokio::test]
async fn ctrl_c_stops_the_calling_script() {
    for shell in ["sh", "bash"] {
        for (prefix, suffix) in
            [("", ""), ("", "| cat"), ("", "> /dev/null"), ("$HOLDFAST lock outer --", "")]
        {
            let (jobs, mut pty) = (Jobs::new().await, Pty::open());
            let child = deploy(&jobs, &mut pty, shell, prefix, suffix);
            jobs.notes.pid("pid").await;
            pty.write(CTRL_C);
            let case = format!("{shell}: {prefix} {suffix}");
            assert_eq!(exit_status(child).await.signal(), Some(libc::SIGINT), "{case}");
            if suffix.is_empty() {
                jobs.assert_released_after_the_worker(&case);
            }
            assert_eq!(jobs.notes.read("hosts").unwrap(), "a\n", "{case}");
        }
    }
}

#[tokio::test]
async fn with_piped_output_it_dies_of_sigint_after_the_release() {
    let (jobs, mut pty) = (Jobs::new().await, Pty::open());
    let script = "trap 'exit 5' INT; echo $$ > @pid; while :; do sleep 0.02; done";
    let child = pty.spawn_with_output_elsewhere(&mut jobs.lock(&[], script));
    jobs.notes.pid("pid").await;
    pty.write(CTRL_C);
    assert_eq!(exit_status(child).await.signal(), Some(libc::SIGINT));
    jobs.assert_released_after_the_worker(script);
}

#[tokio::test]
async fn ctrl_c_while_waiting_leaves_the_queue_and_stops_the_calling_script() {
    let (jobs, mut pty) = (Jobs::new().await, Pty::open());
    jobs.fake.now(|seen| if seen.action == "acquire" { Reply::Hang } else { agree(seen, 60_000) });
    let child = deploy(&jobs, &mut pty, "bash", "", "");
    jobs.fake.until_seen("acquire", 1).await;
    pty.write(CTRL_C);
    assert_eq!(exit_status(child).await.signal(), Some(libc::SIGINT));
    assert!(!jobs.fake.seen("release").is_empty());
}

#[tokio::test]
async fn kill_int_reaches_only_the_command() {
    let (jobs, mut pty) = (Jobs::new().await, Pty::open());
    let child = deploy(&jobs, &mut pty, "sh", "", "");
    jobs.notes.pid("pid").await;
    signal(jobs.notes.pid("supervisor").await, libc::SIGINT);
    assert_eq!(status(child).await, 0);
    assert_eq!(jobs.notes.read("statuses").unwrap(), "130\n0\n");
}

#[tokio::test]
async fn the_sigint_of_a_command_without_the_terminal_does_not_spread() {
    let (jobs, mut pty) = (Jobs::new().await, Pty::open());
    let child = pty.spawn_with_output_elsewhere(&mut jobs.lock(&[], "kill -INT $$"));
    assert_eq!(status(child).await, 130);
}

#[tokio::test]
async fn a_process_that_handles_ctrl_c_gets_no_second_signal() {
    let (jobs, mut pty) = (Jobs::new().await, Pty::open());
    jobs.write(
        "careful",
        "trap 'sleep 0.5 && echo > @cleaned; exit' INT; echo $$ > @pid; while :; do sleep 0.02; done",
    );
    let script = "@work background & until [ -s @background ]; do sleep 0.02; done; sh @careful; true";
    let child = pty.spawn(jobs.lock(&NO_KILL, script));
    jobs.notes.pid("pid").await;
    pty.write(CTRL_C);
    assert_eq!(exit_status(child).await.signal(), Some(libc::SIGINT));
    assert_eq!((jobs.notes.read("cleaned").is_some(), jobs.sigterms("background")), (true, 1));
}

#[tokio::test]
async fn ctrl_c_ends_the_wait_for_background_processes() {
    let (jobs, mut pty) = (Jobs::new().await, Pty::open());
    let child =
        pty.spawn(jobs.lock(&NO_KILL, "@work pid & until [ -s @pid ]; do sleep 0.02; done; echo $$ > @main"));
    jobs.until_reaped().await;
    pty.until_foreground(child.id().unwrap()).await;
    pty.write(CTRL_C);
    assert_eq!(exit_status(child).await.signal(), Some(libc::SIGINT));
    jobs.assert_released_after_the_worker("a background process");
}

//! `holdfast lock`: signals go to the command, and the lock is released when it has ended.

use std::time::Duration;

use crate::fake::{Fake, Reply, agree};
use crate::processes::{Notes, agreeing, lives, lock, signal, state, status, until, until_gone};
use crate::pty::Pty;

/// A command that records the signals it receives, and exits shortly after a termination signal.
const NOTING: &str = "
    for s in TERM INT HUP QUIT; do trap \"echo $s >> @got; sleep 0.3; echo done >> @got; exit 5\" $s; done
    trap 'echo USR1 >> @got' USR1
    echo $$ > @pid
    while :; do sleep 0.05; done";

#[tokio::test]
async fn a_fatal_signal_is_forwarded_and_the_release_follows_the_exit() {
    for (number, name) in
        [(libc::SIGTERM, "TERM"), (libc::SIGINT, "INT"), (libc::SIGHUP, "HUP"), (libc::SIGQUIT, "QUIT")]
    {
        let notes = Notes::new();
        let path = notes.path("got");
        let fake = Fake::start(move |seen| {
            if seen.action == "release" {
                let got = std::fs::read_to_string(&path).unwrap();
                assert!(got.ends_with("done\n"), "released too early: {got}");
            }
            agree(seen, 60_000)
        })
        .await;
        let child = lock(&fake, &[], &notes.script(NOTING)).spawn().unwrap();
        notes.pid("pid").await;
        signal(child.id().unwrap(), number);
        assert_eq!(status(child).await, 5);
        assert_eq!(notes.read("got").unwrap(), format!("{name}\ndone\n"));
        assert_eq!(fake.seen("release").len(), 1);
    }
}

#[tokio::test]
async fn a_signal_that_does_not_end_the_command_leaves_the_lock_alone() {
    let fake = agreeing(60_000).await;
    let notes = Notes::new();
    let child = lock(&fake, &[], &notes.script(NOTING)).spawn().unwrap();
    let pid = notes.pid("pid").await;
    signal(child.id().unwrap(), libc::SIGUSR1);
    assert_eq!(notes.line("got").await, "USR1");
    assert!(lives(pid) && fake.seen("release").is_empty());
    signal(child.id().unwrap(), libc::SIGTERM);
    assert_eq!(status(child).await, 5);
}

#[tokio::test]
async fn a_command_without_handlers_ends_with_128_and_the_signal() {
    let fake = agreeing(60_000).await;
    let real_time = libc::SIGRTMIN() + 3;
    let ending = [
        libc::SIGTERM,
        libc::SIGINT,
        libc::SIGUSR1,
        libc::SIGXCPU,
        libc::SIGVTALRM,
        libc::SIGPROF,
        libc::SIGIO,
        libc::SIGABRT,
        real_time,
    ];
    for (number, code) in ending.map(|number| (number, 128 + number)) {
        let notes = Notes::new();
        let script = notes.script("echo $$ > @pid; exec sleep 300");
        let child = lock(&fake, &[], &script).spawn().unwrap();
        let pid = notes.pid("pid").await;
        // The process name changes once the shell has executed `sleep`.
        until("sleep", || {
            std::fs::read_to_string(format!("/proc/{pid}/comm")).ok().filter(|name| name == "sleep\n")
        })
        .await;
        signal(child.id().unwrap(), number);
        assert_eq!(status(child).await, code);
    }
}

#[tokio::test]
async fn a_stop_signal_for_the_command_does_not_stop_the_renewals() {
    let fake = agreeing(60_000).await;
    let notes = Notes::new();
    let child = lock(&fake, &[], &notes.script("echo $$ > @pid; exec sleep 300")).spawn().unwrap();
    let (program, command) = (child.id().unwrap(), notes.pid("pid").await);
    signal(program, libc::SIGTTIN);
    until("the command stops", || (state(command) == 'T').then_some(())).await;
    assert_ne!(state(program), 'T');
    signal(program, libc::SIGTERM);
    assert_eq!(status(child).await, 143);
}

#[tokio::test]
async fn renewals_continue_while_a_command_is_slow_to_stop() {
    let notes = Notes::new();
    let fake = agreeing(1_200).await;
    let script = notes.script("trap 'sleep 2; exit 0' TERM; echo $$ > @pid; while :; do sleep 0.05; done");
    let child = lock(&fake, &["--ttl", "1200ms"], &script).spawn().unwrap();
    notes.pid("pid").await;
    let before = fake.seen("renew").len();
    signal(child.id().unwrap(), libc::SIGTERM);
    assert_eq!(status(child).await, 0);
    assert!(fake.seen("renew").len() >= before + 3);
    assert_eq!(fake.all().last().unwrap().action, "release");
}

#[tokio::test]
async fn a_renewal_in_flight_does_not_keep_the_lock_from_being_released() {
    let fake =
        Fake::start(|seen| if seen.action == "renew" { Reply::Hang } else { agree(seen, 3_000) }).await;
    let notes = Notes::new();
    let script = notes.script("echo $$ > @pid; while [ ! -e @end ]; do sleep 0.02; done");
    let child = lock(&fake, &["--ttl", "3s"], &script).spawn().unwrap();
    fake.until_seen("renew", 1).await;
    std::fs::write(notes.path("end"), "").unwrap();
    assert_eq!(status(child).await, 0);
    assert_eq!(fake.seen("release").len(), 1);
}

fn children_of(parent: u32) -> Vec<u32> {
    let has_parent = |pid: &u32| {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status"));
        status.is_ok_and(|status| status.contains(&format!("\nPPid:\t{parent}\n")))
    };
    let entries = std::fs::read_dir("/proc").unwrap().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).filter(has_parent).collect()
}

/// No process is left that could renew.
#[tokio::test]
async fn sigkill_ends_the_command_and_the_renewals() {
    let fake = agreeing(1_500).await;
    let notes = Notes::new();
    let mut child =
        lock(&fake, &["--ttl", "1500ms"], &notes.script("echo $$ > @pid; exec sleep 300")).spawn().unwrap();
    let pid = notes.pid("pid").await;
    fake.until_seen("renew", 1).await;
    let children = children_of(child.id().unwrap());
    assert!(children.len() >= 2, "the command and the watchdog: {children:?}");
    child.kill().await.unwrap();
    for pid in children.into_iter().chain([pid]) {
        until_gone(pid).await;
    }
}

#[tokio::test]
async fn sigkill_ends_the_children_of_the_command() {
    let fake = agreeing(60_000).await;
    let notes = Notes::new();
    let script = notes.script("sleep 300 & echo $! > @pid; wait");
    let mut child = lock(&fake, &[], &script).spawn().unwrap();
    let pid = notes.pid("pid").await;
    child.kill().await.unwrap();
    until_gone(pid).await;
}

#[tokio::test]
async fn a_command_is_killed_in_time_even_if_its_supervisor_is_stopped() {
    let fake = agreeing(1_500).await;
    let notes = Notes::new();
    let script = notes.script("trap 'echo told >> @told' TERM; echo $$ > @pid; while :; do sleep 0.05; done");
    let child = lock(&fake, &["--ttl", "3s"], &script).spawn().unwrap();
    let (pid, keeper) = (notes.pid("pid").await, child.id().unwrap());
    signal(keeper, libc::SIGSTOP);
    let stopped = std::time::Instant::now();
    until_gone(pid).await;
    assert!(stopped.elapsed() < Duration::from_secs(3), "the lease may be over by then");
    assert_eq!(notes.read("told").unwrap(), "told\n", "once, before it is killed");
    signal(keeper, libc::SIGCONT);
    assert_eq!(status(child).await, 76);
}

#[tokio::test]
async fn ctrl_c_in_a_terminal_reaches_the_command_once() {
    let fake = agreeing(60_000).await;
    let notes = Notes::new();
    let mut pty = Pty::open();
    let child = pty.spawn(lock(&fake, &[], &notes.script(NOTING)));
    notes.pid("pid").await;
    pty.write(b"\x03");
    assert_eq!(status(child).await, 5);
    assert_eq!(notes.read("got").unwrap(), "INT\ndone\n");
}

#[tokio::test]
async fn a_command_may_read_from_the_terminal() {
    let fake = agreeing(60_000).await;
    let notes = Notes::new();
    let mut pty = Pty::open();
    let child = pty.spawn(lock(&fake, &[], &notes.script("read line; echo \"got $line\" > @line; exit 4")));
    fake.until_seen("acquire", 1).await;
    pty.write(b"hello\n");
    assert_eq!(status(child).await, 4);
    assert_eq!(notes.read("line").unwrap(), "got hello\n");
}

#[tokio::test]
async fn a_command_with_piped_output_gets_the_terminal_on_demand() {
    let fake = agreeing(60_000).await;
    let notes = Notes::new();
    let mut pty = Pty::open();
    let script = notes.script("echo $$ > @pid; read line; echo \"got $line\" > @line; exit 4");
    let mut command = lock(&fake, &[], &script);
    let child = pty.spawn_with_output_elsewhere(&mut command);
    notes.pid("pid").await;
    pty.write(b"hello\n");
    assert_eq!(status(child).await, 4);
    assert_eq!(notes.read("line").unwrap(), "got hello\n");
}

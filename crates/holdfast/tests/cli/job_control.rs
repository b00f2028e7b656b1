//! `holdfast lock` in a terminal: Ctrl-Z, with a shell to take over and without one.

use tokio::process::Command;

use crate::fake::{Fake, Reply, agree};
use crate::jobs::Jobs;
use crate::processes::{Notes, agreeing, lock, signal, state, status, until};
use crate::pty::Pty;

const CTRL_Z: &[u8] = b"\x1a";

/// An interactive shell in a terminal of its own, which runs a script that has `holdfast lock` in it.
fn shell(pty: &mut Pty, fake: &Fake, notes: &Notes, command: &str) -> tokio::process::Child {
    let script = format!(
        "echo $$ > @script_pid\n{} lock db --ttl 60s -- sh -c '{command}'\necho over > @over\n",
        env!("CARGO_BIN_EXE_holdfast")
    );
    std::fs::write(notes.path("script"), notes.script(&script)).unwrap();
    let mut bash = Command::new("bash");
    bash.args(["--norc", "--noprofile", "-i"]).env_clear().env("PATH", std::env::var_os("PATH").unwrap());
    bash.env("HOLDFAST_ENDPOINTS", fake.url()).kill_on_drop(true);
    let child = pty.spawn(bash);
    pty.write(notes.script("sh @script\n").as_bytes());
    child
}

/// A script that runs until the test writes to its FIFO. It avoids forking while it waits, because a shell that is waiting
/// for a stopped child to exec cannot itself be stopped.
const UNTIL_THE_END: &str = "mkfifo @end; echo $$ > @pid; exec cat @end";

#[tokio::test]
async fn ctrl_z_stops_the_whole_job_and_fg_resumes_it() {
    let (fake, notes, mut pty) = (agreeing(60_000).await, Notes::new(), Pty::open());
    let mut child = shell(&mut pty, &fake, &notes, UNTIL_THE_END);
    let command = notes.pid("pid").await;
    for round in 1..=2 {
        pty.write(CTRL_Z);
        until("the command stops", || (state(command) == 'T').then_some(())).await;
        // The shell only runs this command if it has regained the terminal.
        pty.write(notes.script(&format!("echo {round} > @back{round}\n")).as_bytes());
        assert_eq!(notes.line(&format!("back{round}")).await, round.to_string());
        assert_eq!(state(command), 'T');
        pty.write(b"fg\n");
        until("the command goes on", || (state(command) != 'T').then_some(())).await;
    }
    std::fs::write(notes.path("end"), "").unwrap();
    assert_eq!(notes.line("over").await, "over");
    assert_eq!(fake.seen("release").len(), 1);
    child.kill().await.unwrap();
}

#[tokio::test]
async fn ctrl_z_also_suspends_a_wait_and_fg_resumes_it() {
    let (notes, mut pty) = (Notes::new(), Pty::open());
    let fake =
        Fake::start(|seen| if seen.action == "acquire" { Reply::Hang } else { agree(seen, 60_000) }).await;
    let mut child = shell(&mut pty, &fake, &notes, "true");
    fake.until_seen("acquire", 1).await;
    pty.write(CTRL_Z);
    pty.write(notes.script("echo back > @back\n").as_bytes());
    assert_eq!(notes.line("back").await, "back");
    let script = notes.pid("script_pid").await;
    assert_eq!(state(script), 'T');
    pty.write(b"fg\n");
    until("the script goes on", || (state(script) != 'T').then_some(())).await;
    pty.write(b"\x03");
    until("the wait was given up", || (!fake.seen("release").is_empty()).then_some(())).await;
    child.kill().await.unwrap();
}

/// As in `ssh -t HOST holdfast lock …` and `kubectl exec -it … -- holdfast lock …`.
#[tokio::test]
async fn ctrl_z_does_not_freeze_a_session_without_a_shell() {
    let (fake, notes, mut pty) = (agreeing(60_000).await, Notes::new(), Pty::open());
    let script = notes.script("echo $$ > @pid; read line; echo \"got $line\" > @line; exit 4");
    let child = pty.spawn(lock(&fake, &[], &script));
    notes.pid("pid").await;
    pty.write(CTRL_Z);
    pty.write(b"hello\n");
    assert_eq!(notes.line("line").await, "got hello");
    assert_eq!(status(child).await, 4);
}

#[tokio::test]
async fn sigstop_of_the_command_does_not_stop_its_supervisor() {
    let (fake, notes, mut pty) = (agreeing(60_000).await, Notes::new(), Pty::open());
    let child = pty.spawn(lock(
        &fake,
        &[],
        &notes.script("echo $$ > @pid; while [ ! -e @end ]; do sleep 0.02; done"),
    ));
    let (keeper, command) = (child.id().unwrap(), notes.pid("pid").await);
    signal(command, libc::SIGSTOP);
    until("the command stops", || (state(command) == 'T').then_some(())).await;
    assert_ne!(state(keeper), 'T', "somebody has to renew the lease");
    std::fs::write(notes.path("end"), "").unwrap();
    signal(keeper, libc::SIGCONT);
    assert_eq!(status(child).await, 0);
}

#[tokio::test]
async fn the_calling_script_keeps_its_terminal_if_the_command_cannot_start() {
    for (command, expected) in [("@missing", "127 yes"), ("/dev/null", "126 yes")] {
        let (jobs, mut pty) = (Jobs::new().await, Pty::open());
        let script =
            format!("$HOLDFAST lock db -- {command}; code=$?; read reply; echo $code $reply > @read");
        let child = pty.spawn(jobs.shell("sh", &script));
        pty.write(b"yes\n");
        assert_eq!(status(child).await, 0);
        assert_eq!(jobs.notes.line("read").await, expected);
    }
}

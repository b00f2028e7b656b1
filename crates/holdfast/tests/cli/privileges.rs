//! `holdfast lock NAME -- sudo COMMAND`: a command that this user must not signal.

use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;

use crate::fake::{Fake, agree, problem};
use crate::jobs::require_root;
use crate::processes::{Notes, agreeing, lives, signal, until};

const NOBODY: u32 = 65_534;

/// `holdfast lock`, run by an unprivileged user, with a command that runs as root, as under `sudo`.
///
/// Returns `None` unless the test runs as root, which the setup requires.
fn lock_with_sudo(fake: &Fake, notes: &Notes, ttl: &str, script: &str) -> Option<tokio::process::Child> {
    if !require_root() {
        return None;
    }
    let sudo = notes.path("sudo");
    std::fs::copy("/usr/bin/setpriv", &sudo).unwrap();
    std::fs::set_permissions(&sudo, PermissionsExt::from_mode(0o4755)).unwrap();
    std::fs::set_permissions(notes.path(""), PermissionsExt::from_mode(0o777)).unwrap();
    // Puts the binary where the unprivileged user can execute it.
    let program = notes.path("holdfast");
    let built = env!("CARGO_BIN_EXE_holdfast");
    std::fs::hard_link(built, &program).or_else(|_| std::fs::copy(built, &program).map(|_| ())).unwrap();
    let mut command = tokio::process::Command::new(program);
    command.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).env("HOLDFAST_ENDPOINTS", fake.url());
    command.kill_on_drop(true).stdin(Stdio::null());
    command.args(["lock", "db", "--ttl", ttl, "--kill-after", "100ms", "--"]).arg(sudo);
    command.args(["--reuid", "0", "--regid", "0", "--clear-groups", "sh", "-c", &notes.script(script)]);
    command.uid(NOBODY).gid(NOBODY).stdout(Stdio::null());
    command.stderr(std::fs::File::create(notes.path("told")).unwrap());
    Some(command.spawn().unwrap())
}

#[tokio::test]
async fn a_forbidden_signal_is_reported_and_the_lock_stays_held_under_sudo() {
    let (fake, notes) = (agreeing(1_500).await, Notes::new());
    let script = "echo $$ > @pid; while [ ! -e @end ]; do sleep 0.02; done; exit 5";
    let Some(child) = lock_with_sudo(&fake, &notes, "1500ms", script) else { return };
    let command = notes.pid("pid").await;
    signal(child.id().unwrap(), libc::SIGTERM);
    let told = until("a word on it", || notes.read("told").filter(|told| told.ends_with('\n'))).await;
    assert!(told.contains("signal 15 cannot be sent to the command") && told.contains("sudo"), "{told}");
    let renewals = fake.seen("renew").len();
    fake.until_seen("renew", renewals + 4).await;
    assert!(lives(command) && fake.seen("release").is_empty());
    std::fs::write(notes.path("end"), "").unwrap();
    assert_eq!(crate::processes::status(child).await, 5);
    assert_eq!(fake.seen("release").len(), 1);
}

#[tokio::test]
async fn a_command_that_cannot_be_stopped_is_reported_as_running_without_its_lock() {
    let notes = Notes::new();
    let fake = Fake::start(|seen| match seen.action.as_str() {
        "renew" => problem(409, "lease_forced"),
        _ => agree(seen, 1_500),
    })
    .await;
    let script = "echo $$ > @pid; while [ ! -e @end ]; do sleep 0.02; done";
    let Some(child) = lock_with_sudo(&fake, &notes, "1500ms", script) else { return };
    let command = notes.pid("pid").await;
    let told = until("a word on it", || notes.read("told").filter(|told| told.contains("is lost"))).await;
    assert!(
        told.contains("keeps running without the lock") && !told.contains("killing the command"),
        "{told}"
    );
    assert!(lives(command));
    std::fs::write(notes.path("end"), "").unwrap();
    assert_eq!(crate::processes::status(child).await, 76);
}

/// The command drops its privileges again, and leaves a root process in another session.
#[tokio::test]
async fn a_process_of_another_user_outside_the_group_is_named_once_and_awaited() {
    let (fake, notes) = (agreeing(1_500).await, Notes::new());
    let script = "setsid sh -c 'echo $$ > @pid; while [ -e @sudo ]; do sleep 0.02; done' &
        exec setpriv --reuid 65534 sh -c 'echo > @dropped; exec sleep 300'";
    let Some(child) = lock_with_sudo(&fake, &notes, "1500ms", script) else { return };
    let name = format!("\"sh\" (pid {}) belongs to another user", notes.pid("pid").await);
    until("the command", || notes.read("dropped")).await;
    signal(child.id().unwrap(), libc::SIGTERM);
    until("the message", || notes.read("told").filter(|told| told.contains(&name))).await;
    fake.until_seen("renew", fake.seen("renew").len() + 3).await;
    assert!(fake.seen("release").is_empty());
    std::fs::remove_file(notes.path("sudo")).unwrap();
    assert_eq!(crate::processes::status(child).await, 143);
    let told = notes.read("told").unwrap();
    assert!(told.matches(&name).count() == 1 && told.lines().count() <= 2, "{told}");
}

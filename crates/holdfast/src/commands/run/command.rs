//! Starting the command.

use std::ffi::OsString;
use std::io;
use std::process::Command;

use holdfast_client::{Client, Clock, Guard, HOLDS_VARIABLE, Moment, holds_text};

use super::system::{self, BeforeExec, MAY_NOT_RUN, Pid, SignalMask};
use super::terminal::Terminal;
use crate::output::exit::{Failure, SYSTEM};

/// The shell's status for a missing command.
const NOT_FOUND: u8 = 127;
/// The shell's status for a command that is not executable.
const NOT_RUNNABLE: u8 = 126;

/// Why the command was not started.
pub(crate) enum NotStarted {
    /// The lease was about to expire.
    TooLate,
    /// It cannot be run.
    Failed(Failure),
}

/// The variables that describe one hold of `holdfast lock`. A nested command would take them for its own arguments, and
/// then skip its step or share its lock.
pub(crate) const HOLD_VARIABLES: [&str; 9] = [
    "HOLDFAST_ONCE",
    "HOLDFAST_STRICT",
    "HOLDFAST_ONCE_EXIT",
    "HOLDFAST_SHARED",
    "HOLDFAST_LIMIT",
    "HOLDFAST_PERMITS",
    "HOLDFAST_ANY_LIMIT",
    "HOLDFAST_MIN_HOLD",
    "HOLDFAST_ALSO",
];

/// The command with the variables of its hold, and without the `hidden` ones.
pub(crate) fn with_environment(
    command: &[OsString],
    guard: &Guard,
    client: &Client,
    hidden: &[&str],
) -> Command {
    let (program, arguments) = command.split_first().expect("the command line requires a command");
    let mut prepared = Command::new(program);
    prepared
        .args(arguments)
        .env("HOLDFAST_LOCK", guard.name())
        .env("HOLDFAST_FENCE", guard.fence().to_string())
        .env("HOLDFAST_TOKEN", guard.token().expose())
        .env("HOLDFAST_OWNER", guard.owner())
        .env(HOLDS_VARIABLE, holds_text(guard.grants(), client.running_under()));
    match guard.slots() {
        [] => prepared.env_remove("HOLDFAST_SLOT"),
        slots => {
            prepared.env("HOLDFAST_SLOT", slots.iter().map(u32::to_string).collect::<Vec<_>>().join(","))
        }
    };
    for (number, grant) in (2..).zip(&guard.grants()[1..]) {
        prepared.env(format!("HOLDFAST_LOCK_{number}"), &grant.name);
        prepared.env(format!("HOLDFAST_FENCE_{number}"), grant.fence.to_string());
    }
    // Removes the numbered variables of an outer `holdfast lock`.
    let further = (guard.grants().len() + 1..)
        .map(|number| [format!("HOLDFAST_LOCK_{number}"), format!("HOLDFAST_FENCE_{number}")]);
    for [lock, fence] in further.take_while(|[lock, _]| std::env::var_os(lock).is_some()) {
        prepared.env_remove(lock).env_remove(fence);
    }
    for name in hidden {
        prepared.env_remove(name);
    }
    prepared
}

/// Starts the command as the leader of a group of its own, and returns its process id, which is the group's too.
///
/// The child reads the clock just before exec, and does not start after `start_by`. It then calls `register`, which
/// must neither allocate nor take a lock.
pub(crate) fn start(
    mut prepared: Command,
    start_by: Moment,
    register: impl Fn() + Send + Sync + 'static,
    clock: Clock,
    terminal: Option<&Terminal>,
    mask: SignalMask,
) -> Result<Pid, NotStarted> {
    let may_run = move || {
        let may_run = clock.now() < start_by;
        if may_run {
            register();
        }
        may_run
    };
    let descriptor = terminal.and_then(Terminal::for_command);
    system::prepare(&mut prepared, BeforeExec { terminal: descriptor, mask, may_run });
    let spawned = prepared.spawn();
    if let (Err(_), Some(terminal), Some(_)) = (&spawned, terminal, descriptor) {
        terminal.take(); // The child has moved itself to the foreground before it failed.
    }
    match spawned {
        Ok(child) => Ok(Pid::try_from(child.id()).expect("a process id comes from the system's own type")),
        Err(error) if error.raw_os_error() == Some(MAY_NOT_RUN) => Err(NotStarted::TooLate),
        Err(error) => {
            let message = format!("cannot run {}: {error}", prepared.get_program().display());
            Err(NotStarted::Failed(Failure::new(exit_status(&error), message)))
        }
    }
}

fn exit_status(spawn_error: &io::Error) -> u8 {
    match spawn_error.raw_os_error() {
        Some(libc::ENOENT) => NOT_FOUND,
        Some(libc::EAGAIN | libc::ENOMEM | libc::EMFILE | libc::ENFILE) => SYSTEM,
        _ => NOT_RUNNABLE,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_fork_is_not_blamed_on_the_command() {
        let errors = [libc::ENOENT, libc::EACCES, libc::EAGAIN].map(io::Error::from_raw_os_error);
        assert_eq!(errors.each_ref().map(exit_status), [127, 126, 71]);
    }
}

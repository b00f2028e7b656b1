//! Job control: Ctrl-Z suspends the command and this process together, and `fg` resumes both.

use std::ffi::c_int;

use super::system::{self, Pid, Stopping};
use super::terminal::Terminal;

/// Keeps the command's group in step with this process's group, which is the job that the shell knows.
pub(crate) struct JobControl<'a> {
    group: Pid,
    terminal: Option<&'a Terminal>,
    on_sigcont: OnSigcont,
}

/// What to do with the next SIGCONT that this process receives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnSigcont {
    /// Forward it like any other signal.
    Forward,
    /// Resume the command, which is suspended.
    Resume,
    /// Nothing. The command was already resumed with this process, and may have been suspended again since.
    Ignore,
}

impl<'a> JobControl<'a> {
    pub(crate) fn new(group: Pid, terminal: Option<&'a Terminal>) -> Self {
        Self { group, terminal, on_sigcont: OnSigcont::Forward }
    }

    /// Handles a suspended command: gives it the terminal if it needs that, and otherwise suspends this process too.
    /// Returns whether to resume the command now.
    pub(crate) fn handle_stop(&mut self, signal: c_int) -> bool {
        let Some(terminal) = self.terminal else { return false };
        let wants_terminal = [libc::SIGTTIN, libc::SIGTTOU].contains(&signal);
        if wants_terminal && terminal.hand_to(self.group) {
            return true;
        }
        let had_terminal = terminal.take_from(self.group);
        system::stop(Stopping::Job);
        // Without a shell, Ctrl-Z is ignored. After any other stop, the command waits for a SIGCONT.
        if signal != libc::SIGTSTP {
            self.on_sigcont = OnSigcont::Resume;
            return false;
        }
        if had_terminal {
            terminal.hand_to(self.group);
        }
        self.on_sigcont = OnSigcont::Ignore;
        true
    }

    /// Handles a SIGCONT for this process, and returns what that means for the command.
    pub(crate) fn handle_sigcont(&mut self) -> OnSigcont {
        let action = std::mem::replace(&mut self.on_sigcont, OnSigcont::Forward);
        if let (OnSigcont::Resume, Some(terminal)) = (action, self.terminal) {
            terminal.hand_to(self.group);
        }
        action
    }

    /// Whether Ctrl-C goes to the command's group.
    pub(crate) fn command_has_terminal(&self) -> bool {
        self.terminal.is_some_and(|terminal| terminal.is_with(self.group))
    }

    /// Takes the terminal back, if the command's group has it.
    pub(crate) fn take_terminal(&self) {
        if let Some(terminal) = self.terminal {
            terminal.take_from(self.group);
        }
    }
}

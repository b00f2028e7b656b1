//! A child process that can be signalled and restarted.

use std::process::{Child, Command};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use crate::error::StartError;

/// Dropping it kills the process.
#[derive(Debug)]
pub(crate) struct Process {
    command: Command,
    child: Option<Child>,
}

impl Process {
    pub(crate) fn start(command: Command) -> Result<Self, StartError> {
        let mut process = Self { command, child: None };
        process.restart()?;
        Ok(process)
    }

    /// Kills the process, and starts it with the same command.
    pub(crate) fn restart(&mut self) -> Result<(), StartError> {
        self.kill();
        let program = self.command.get_program().to_string_lossy().into_owned();
        let child = self.command.spawn().map_err(StartError::io(format!("start {program}")))?;
        self.child = Some(child);
        Ok(())
    }

    pub(crate) fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Whether the process has ended without a call of [`Process::kill`].
    pub(crate) fn has_exited(&self) -> bool {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        let has_exited = |child| matches!(waitid(WaitId::Pid(Pid::from_child(child)), options), Ok(Some(_)));
        self.child.as_ref().is_some_and(has_exited)
    }

    pub(crate) fn signal(&self, signal: Signal) {
        let pid = self.child.as_ref().map(Pid::from_child).expect("the process was started");
        kill_process(pid, signal).expect("a child that was not waited for can be signalled");
    }

    /// Sends SIGKILL and waits for the exit.
    pub(crate) fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // The process may already have exited.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

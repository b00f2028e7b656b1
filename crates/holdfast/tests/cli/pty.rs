//! A pseudo-terminal for a process under test.

use std::fs::File;
use std::io::Write;
use std::os::fd::{AsRawFd, FromRawFd};

use tokio::process::{Child, Command};

use crate::processes::until;

pub(crate) struct Pty {
    outside: File,
    inside: File,
}

impl Pty {
    pub(crate) fn open() -> Self {
        let (mut outside, mut inside) = (-1, -1);
        let nothing = std::ptr::null_mut();
        // SAFETY: the pointers are to integers of our own; the others may be null.
        let status = unsafe {
            libc::openpty(&raw mut outside, &raw mut inside, nothing, nothing.cast(), nothing.cast())
        };
        assert_eq!(status, 0);
        // SAFETY: openpty has just made these descriptors, and nobody else has them.
        unsafe { Self { outside: File::from_raw_fd(outside), inside: File::from_raw_fd(inside) } }
    }

    /// Starts a program whose standard input, output and error are this terminal.
    pub(crate) fn spawn(&mut self, mut command: Command) -> Child {
        command.stdout(self.inside.try_clone().unwrap()).stderr(self.inside.try_clone().unwrap());
        self.spawn_with_output_elsewhere(&mut command)
    }

    /// Starts a process with this terminal as its standard input and controlling terminal.
    pub(crate) fn spawn_with_output_elsewhere(&mut self, command: &mut Command) -> Child {
        command.stdin(self.inside.try_clone().unwrap());
        let inside = self.inside.as_raw_fd();
        let steps = move || {
            // SAFETY: both are async-signal-safe, and the descriptor is open.
            let status = unsafe { libc::setsid() | libc::ioctl(inside, libc::TIOCSCTTY, 0) };
            if status < 0 { Err(std::io::Error::last_os_error()) } else { Ok(()) }
        };
        // SAFETY: the steps are system calls only.
        unsafe { command.pre_exec(steps) };
        command.spawn().unwrap()
    }

    /// Waits until a process group is in the foreground.
    pub(crate) async fn until_foreground(&self, group: u32) {
        // SAFETY: the descriptor is open.
        let foreground = || unsafe { libc::tcgetpgrp(self.outside.as_raw_fd()) };
        until("the foreground group", || (u32::try_from(foreground()) == Ok(group)).then_some(())).await;
    }

    /// Sends keyboard input to the terminal.
    pub(crate) fn write(&mut self, bytes: &[u8]) {
        self.outside.write_all(bytes).unwrap();
    }
}

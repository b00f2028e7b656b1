//! The controlling terminal, which one process group at a time has in the foreground.
//!
//! The command's group becomes the foreground group, so Ctrl-C reaches it exactly once. In a pipeline such as `… |
//! less`, others may need the terminal too, so the command gets it only when it uses it.

use std::fs::File;
use std::io::{IsTerminal, stdin, stdout};
use std::os::fd::{AsFd, AsRawFd};

use super::system::{self, Pid};

/// The terminal that controls this session.
pub(crate) struct Terminal {
    device: File,
    own_group: Pid,
}

impl Terminal {
    /// None if the session has no terminal.
    pub(crate) fn open() -> Option<Self> {
        let device = File::options().read(true).write(true).open("/dev/tty").ok()?;
        Some(Self { device, own_group: system::own_group() })
    }

    /// Whether this program's group is in the foreground.
    fn is_ours(&self) -> bool {
        self.is_with(self.own_group)
    }

    /// Whether a group is in the foreground.
    pub(crate) fn is_with(&self, group: Pid) -> bool {
        system::foreground_group(self.device.as_fd()) == Some(group)
    }

    /// The descriptor through which a command takes the terminal before it starts, if it is to have it immediately.
    pub(crate) fn for_command(&self) -> Option<std::ffi::c_int> {
        let alone = stdin().is_terminal() && stdout().is_terminal() && self.is_ours();
        alone.then(|| self.device.as_raw_fd())
    }

    /// Moves a group to the foreground, if this program is there.
    pub(crate) fn hand_to(&self, group: Pid) -> bool {
        let is_ours = self.is_ours();
        if is_ours {
            system::set_foreground_group(self.device.as_fd(), group);
        }
        is_ours
    }

    /// Takes the terminal back from a group, if that still has it, and tells whether it had.
    pub(crate) fn take_from(&self, group: Pid) -> bool {
        let has_it = self.is_with(group);
        if has_it {
            self.take();
        }
        has_it
    }

    /// Moves this program's group to the foreground.
    pub(crate) fn take(&self) {
        system::set_foreground_group(self.device.as_fd(), self.own_group);
    }
}

//! A progress line for commands that take a while.

use std::io::{IsTerminal, Write, stderr};

/// One line on standard error, if that is a terminal. Dropping it erases the line.
#[derive(Default)]
pub(crate) struct Progress {
    width: usize,
}

impl Progress {
    pub(crate) fn show(&mut self, text: &str) {
        if stderr().is_terminal() {
            self.width = self.width.max(text.len());
            let _ = write!(stderr(), "\r{text:0$}\r", self.width);
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.show("");
    }
}

//! Output formatting and exit statuses. Only results go to standard output.

pub(crate) mod contention;
pub(crate) mod duration;
pub(crate) mod exit;
pub(crate) mod outage;
pub(crate) mod print;
pub(crate) mod progress;

use std::borrow::Cow;
use std::fmt::Display;
use std::io::{ErrorKind, Write};

use self::exit::Failure;

/// A number with its noun, as in `1 key` and `2 keys`.
pub(crate) fn count(number: impl Display, noun: &str) -> String {
    let number = number.to_string();
    format!("{number} {noun}{}", if number == "1" { "" } else { "s" })
}

/// Quotes a string for a POSIX shell, if it needs that.
pub(crate) fn shell_word(text: &str) -> Cow<'_, str> {
    shlex::Quoter::new().allow_nul(true).quote(text).expect("only a NUL byte can be rejected")
}

/// Writes one line of text.
pub(crate) fn line(text: &str) -> Result<(), Failure> {
    bytes_and_newline(text.as_bytes())
}

/// Writes one line of text to standard error.
pub(crate) fn line_on_stderr(text: &str) -> Result<(), Failure> {
    // Standard error is unbuffered, so with `writeln!`, another process's output could land in the middle of the line.
    let written = std::io::stderr().write_all(format!("{text}\n").as_bytes());
    written.map_err(|error| Failure::other(format!("cannot write to standard error: {error}")))
}

/// Writes bytes unchanged, with a final newline. A closed pipe is not an error.
pub(crate) fn bytes_and_newline(bytes: &[u8]) -> Result<(), Failure> {
    write(bytes).map(|_| ())
}

/// Writes one line of text. Returns false if the reader has closed the pipe.
pub(crate) fn line_unless_closed(text: &str) -> Result<bool, Failure> {
    write(text.as_bytes())
}

fn write(bytes: &[u8]) -> Result<bool, Failure> {
    let mut out = std::io::stdout().lock();
    let newline: &[u8] = if bytes.ends_with(b"\n") { b"" } else { b"\n" };
    let written = out.write_all(bytes).and_then(|()| out.write_all(newline)).and_then(|()| out.flush());
    match written {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(false),
        other => other
            .map(|()| true)
            .map_err(|error| Failure::other(format!("cannot write to standard output: {error}"))),
    }
}

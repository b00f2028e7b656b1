//! Progress on standard error.

use std::io::Write;

/// A closed standard error does not end the run.
pub(crate) fn progress(text: &str) {
    let _ = writeln!(std::io::stderr(), "bench-peers: {text}");
}

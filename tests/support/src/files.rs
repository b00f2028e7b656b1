//! File helpers for tests.

use std::fs;
use std::path::Path;

/// Copies a directory recursively.
///
/// # Panics
/// If a file cannot be read or written.
pub fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("the target can be created");
    for entry in fs::read_dir(from).expect("the source is a directory") {
        let name = entry.expect("the source can be listed").file_name();
        match from.join(&name).is_dir() {
            true => copy_dir(&from.join(&name), &to.join(&name)),
            false => drop(fs::copy(from.join(&name), to.join(&name)).expect("the file can be copied")),
        }
    }
}

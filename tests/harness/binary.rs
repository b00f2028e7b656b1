//! Locates the binary under test.

use std::path::PathBuf;

/// The `holdfast` program: `HOLDFAST_BIN`, or the one that was built next to the running test.
///
/// # Panics
/// If it is not there.
pub fn holdfast() -> PathBuf {
    let path = match std::env::var_os("HOLDFAST_BIN") {
        Some(path) => PathBuf::from(path),
        None => binaries().join("holdfast"),
    };
    assert!(
        path.is_file(),
        "{} does not exist: build it with `cargo build`, or set HOLDFAST_BIN",
        path.display()
    );
    path
}

/// The directory of the binaries, `target/PROFILE`. A test is in `build/PACKAGE/HASH/out` below it.
pub fn binaries() -> PathBuf {
    let test = std::env::current_exe().expect("the system knows which program runs");
    test.ancestors().nth(5).expect("cargo has built the test").to_owned()
}

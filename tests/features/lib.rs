//! Lets `cargo run` and the tests share one build.
//!
//! Cargo enables the features that the selected packages ask for, and compiles a dependency again, with everything that
//! uses it, for each different set. This package asks for the features that the tests need. It is a default member of the
//! workspace, but no crate depends on it, so `cargo install` and `cargo build --package holdfast` do not get them.

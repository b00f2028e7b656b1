//! Runs Redis scripts on Luau, sandboxed and bounded.

//! The `holdfast` binary, which contains the server and all client commands.
//!
//! Each module imports only those after it: `cli`, `commands`, `api`, `process`, `output`.

mod api;
mod cli;
mod commands;
mod output;
mod process;

use std::process::ExitCode;

use crate::output::exit::Failure;

/// mimalloc needs less time and memory for a node's many small allocations than the C library's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    run().unwrap_or_else(|failure| {
        failure.print();
        failure.code()
    })
}

fn run() -> Result<ExitCode, Failure> {
    holdfast_os::disable_huge_pages();
    // scripts/build-static passes this feature only to the last crate, so the libraries cannot test for it.
    if cfg!(target_feature = "crt-static") {
        holdfast_os::disable_nss_modules().map_err(|error| Failure::other(error.to_string()))?;
    }
    match cli::parse(std::env::args_os().collect())? {
        Some((cli, matches)) => cli::run(cli, &matches),
        None => Ok(ExitCode::SUCCESS),
    }
}

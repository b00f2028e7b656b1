//! The `holdfast` binary, which contains the server and all client commands.
//!
//! Each module imports only those after it: `cli`, `commands`, `api`, `process`, `output`.

mod api;
mod cli;
mod commands;
mod output;
mod process;

use std::process::ExitCode;

/// mimalloc needs less time and memory for a node's many small allocations than the C library's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    holdfast_os::disable_huge_pages();
    // scripts/build-static passes this feature only to the last crate, so the libraries cannot test for it.
    if cfg!(target_feature = "crt-static") {
        holdfast_os::disable_nss_modules();
    }
    let result = cli::parse(std::env::args_os().collect()).and_then(|parsed| match parsed {
        Some((cli, matches)) => cli::run(cli, &matches),
        None => Ok(ExitCode::SUCCESS),
    });
    result.unwrap_or_else(|failure| {
        failure.print();
        failure.code()
    })
}

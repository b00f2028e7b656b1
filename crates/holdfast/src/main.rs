//! The one binary: every subcommand.
//!
//! Each module imports only those after it: `cli`, `commands`, `api`, `process`, `output`.

mod api;
mod cli;
mod commands;
mod output;
mod process;

use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches};

use crate::cli::Cli;
use crate::output::exit::USAGE;
use crate::process::environment;

/// It needs less time and memory for a node's many small allocations than the C library's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    process::huge_pages::disable();
    let parsed = environment::without_empty_variables(Cli::command()).try_get_matches().and_then(|matches| {
        let cli = Cli::from_arg_matches(&matches)?;
        Ok((cli, matches))
    });
    let result = match parsed {
        Ok((cli, matches)) => cli::run(cli, &matches),
        Err(error) => return explain(&error),
    };
    match result {
        Ok(code) => code,
        Err(failure) => {
            failure.print();
            failure.code()
        }
    }
}

/// Help and version are answers; everything else that clap stops at is a usage error.
fn explain(error: &clap::Error) -> ExitCode {
    let _ = error.print(); // If nobody listens, the status must do.
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => ExitCode::SUCCESS,
        _ => ExitCode::from(USAGE),
    }
}

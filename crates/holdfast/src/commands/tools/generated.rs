//! `holdfast man` and `holdfast completions`: made from the command line's own definition.

use std::path::PathBuf;

use clap::{Args, Command};
use clap_complete::Shell;

use crate::output;
use crate::output::exit::Failure;

#[derive(Debug, Args)]
pub(crate) struct ManArgs {
    /// The output directory; created if it is missing
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct CompletionsArgs {
    /// The shell
    #[arg(value_name = "SHELL")]
    shell: Shell,
}

/// Writes `holdfast.1` and a page for each command, `holdfast-serve.1` and so on, into the directory.
pub(crate) fn man(args: &ManArgs, cli: Command) -> Result<(), Failure> {
    let written =
        std::fs::create_dir_all(&args.folder).and_then(|()| clap_mangen::generate_to(cli, &args.folder));
    written.map_err(|error| Failure::other(format!("cannot write to {}: {error}", args.folder.display())))
}

/// Prints what a shell needs to complete the program's command line.
pub(crate) fn completions(args: &CompletionsArgs, mut cli: Command) -> Result<(), Failure> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut cli, "holdfast", &mut script);
    output::bytes_and_newline(&script)
}

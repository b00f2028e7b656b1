//! The arguments of `holdfast access`.

use std::path::PathBuf;

use clap::builder::FalseyValueParser;
use clap::{Args, Subcommand, ValueEnum};

use super::connection::{ClientArgs, OutputArgs};

#[derive(Debug, Subcommand)]
pub(crate) enum AccessCommand {
    /// Print the cluster's access text, and its revision on standard error
    Show(ShowAccessArgs),
    /// Print the rights that a file would add and remove
    Diff(DiffAccessArgs),
    /// Make a file the cluster's access text
    Apply(ApplyAccessArgs),
    /// Say whether a caller has a right, and by which line; the exit status is 1 if not
    Try(TryAccessArgs),
    /// Make an API key; print the key, and below it the hash for the access text
    Key(KeyArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ShowAccessArgs {
    #[command(flatten)]
    pub(crate) client: ClientArgs,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct DiffAccessArgs {
    /// The access text; - for standard input
    pub(crate) file: PathBuf,
    /// Exit with status 1 if the rights differ
    #[arg(long, env = "HOLDFAST_CHECK", value_parser = FalseyValueParser::new())]
    pub(crate) check: bool,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ApplyAccessArgs {
    /// The access text; - for standard input
    pub(crate) file: PathBuf,
    /// Apply it only if the cluster's text has this revision, as `diff` printed it [default: the current one]
    #[arg(long, env = "HOLDFAST_REPLACES", value_name = "REVISION")]
    pub(crate) replaces: Option<u64>,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct TryAccessArgs {
    /// The name of a section or of a client certificate, or `anybody`
    pub(crate) caller: String,
    /// The right
    pub(crate) right: TriedRight,
    /// The lock, for read, hold and operate
    #[arg(required_if_eq_any = [("right", "read"), ("right", "hold"), ("right", "operate")])]
    pub(crate) lock: Option<String>,
    /// Use this access text, and ask no cluster
    #[arg(long, env = "HOLDFAST_FILE", value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum TriedRight {
    Read,
    Hold,
    Operate,
    Admin,
    Metrics,
}

#[derive(Debug, Args)]
pub(crate) struct KeyArgs {
    /// The caller that is to use the key
    pub(crate) name: String,
}

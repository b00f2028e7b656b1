//! Arguments of `holdfast election`.

use clap::{Args, Subcommand};

use super::{ClientArgs, GetArgs, OutputArgs, ReleaseArgs};

#[derive(Debug, Subcommand)]
pub(crate) enum ElectionCommand {
    /// Show the leader, its value and the candidates
    Get(GetArgs),
    /// Change the leader's value
    Proclaim(ProclaimArgs),
    /// Give up leadership, or stop campaigning
    Resign(ReleaseArgs),
    /// Pass leadership directly to a waiting candidate
    HandOver(HandOverArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ProclaimArgs {
    /// The election's name
    pub(crate) name: String,
    /// The leader's new public value: any JSON of at most 1024 bytes
    #[arg(long, env = "HOLDFAST_VALUE", value_name = "JSON", allow_negative_numbers = true)]
    pub(crate) value: String,
    /// The leader's token; in the environment it does not show in `ps`
    #[arg(long, env = "HOLDFAST_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    pub(crate) token: Option<String>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct HandOverArgs {
    /// The election's name
    pub(crate) name: String,
    /// The owner label of the candidate
    #[arg(long, env = "HOLDFAST_TO", value_name = "LABEL")]
    pub(crate) to: String,
    /// The leader's token; in the environment it does not show in `ps`
    #[arg(long, env = "HOLDFAST_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    pub(crate) token: Option<String>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

//! Arguments of the commands that inspect locks and end holds.

use clap::Args;

use super::session::parse_list_limit;
use super::{ClientArgs, OutputArgs};

#[derive(Debug, Args)]
pub(crate) struct WatchArgs {
    /// Only locks with this prefix
    #[arg(default_value = "")]
    pub(crate) prefix: String,
    /// Start after this event number, the `seq` of another answer; default: now
    #[arg(long, env = "HOLDFAST_SINCE", value_name = "SEQ")]
    pub(crate) since: Option<u64>,
    /// Take the prefix as the whole name of one lock, which needs only the right to read that lock
    #[arg(long, env = "HOLDFAST_EXACT", value_parser = clap::builder::FalseyValueParser::new())]
    pub(crate) exact: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct AttemptArgs {
    /// The lock's name
    pub(crate) name: String,
    /// The secret of the attempt; in the environment it does not show in `ps`
    #[arg(long, env = "HOLDFAST_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    pub(crate) token: Option<String>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct CheckFenceArgs {
    /// The lock's name
    pub(crate) name: String,
    /// The fence
    pub(crate) fence: u64,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

/// Who intervenes, and why.
#[derive(Debug, Args)]
pub(crate) struct InterventionArgs {
    /// The reason, shown in events and in the history
    #[arg(long, env = "HOLDFAST_REASON", value_name = "TEXT")]
    pub(crate) reason: String,
    /// The operator, shown in events and in the history; default: USER@HOST
    #[arg(long, env = "HOLDFAST_BY", value_name = "LABEL")]
    pub(crate) by: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct ForceReleaseArgs {
    /// The lock's name
    pub(crate) name: String,
    /// The fence of the hold to end, as `holdfast get` shows it
    #[arg(long, env = "HOLDFAST_FENCE", value_name = "N")]
    pub(crate) fence: u64,
    #[command(flatten)]
    pub(crate) intervention: InterventionArgs,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ForceLeaveArgs {
    /// The lock's name
    pub(crate) name: String,
    /// The owner label of the waiters to remove
    #[arg(long, env = "HOLDFAST_OWNER", value_name = "LABEL")]
    pub(crate) owner: String,
    #[command(flatten)]
    pub(crate) intervention: InterventionArgs,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct HistoryArgs {
    /// The lock's name
    pub(crate) name: String,
    /// The page size, 1 to 1000; default 100
    #[arg(long, env = "HOLDFAST_LIMIT", value_name = "N", value_parser = parse_list_limit)]
    pub(crate) limit: Option<usize>,
    /// Only holds whose fence is below this one
    #[arg(long, env = "HOLDFAST_BEFORE", value_name = "FENCE")]
    pub(crate) before: Option<u64>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct WhyArgs {
    /// The lock's name
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

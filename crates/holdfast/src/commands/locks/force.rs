//! The commands that change other clients' locks: `force-release`, `force-leave` and `limit`.

use clap::Args;
use holdfast_api::{ForceLeft, ForceReleased};

use super::options::parse_limit;
use crate::api::{ClientArgs, OutputArgs, call_and_print, client};
use crate::output::exit::Failure;
use crate::output::print;

#[derive(Debug, Args)]
pub(crate) struct ForceReleaseArgs {
    /// The lock's name
    name: String,
    /// The fence of the hold to revoke, as `holdfast get` shows it
    #[arg(long, env = "HOLDFAST_FENCE", value_name = "N")]
    fence: u64,
    #[command(flatten)]
    intervention: InterventionArgs,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ForceLeaveArgs {
    /// The lock's name
    name: String,
    /// The owner label of the waiters to remove
    #[arg(long, env = "HOLDFAST_OWNER", value_name = "LABEL")]
    owner: String,
    #[command(flatten)]
    intervention: InterventionArgs,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct LimitArgs {
    /// The lock's name
    name: String,
    /// The new number of permits, 1 to 1000000
    #[arg(value_parser = parse_limit)]
    limit: u32,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

/// Who intervenes, and why.
#[derive(Debug, Args)]
pub(super) struct InterventionArgs {
    /// The reason, shown in events and in the history
    #[arg(long, env = "HOLDFAST_REASON", value_name = "TEXT")]
    pub(super) reason: String,
    /// The operator, shown in events and in the history; default: USER@HOST
    #[arg(long, env = "HOLDFAST_BY", value_name = "LABEL")]
    by: Option<String>,
}

impl InterventionArgs {
    pub(super) fn by(&self) -> String {
        self.by.clone().unwrap_or_else(default_operator)
    }
}

/// `USER@HOST`, or whichever part is known.
pub(super) fn default_operator() -> String {
    let user = std::env::var("USER").ok().filter(|user| !user.is_empty());
    match (user, holdfast_os::host_name()) {
        (Some(user), Some(host)) => format!("{user}@{host}"),
        (one, other) => one.or(other).unwrap_or_else(|| "unknown".into()),
    }
}

pub(crate) fn force_release(args: ForceReleaseArgs) -> Result<(), Failure> {
    let (client, by) = (client(&args.client)?, args.intervention.by());
    let call = client.force_release(&args.name, args.fence, Some(&by), &args.intervention.reason);
    call_and_print(call, &args.output, |forced: &ForceReleased| {
        format!(
            "revoked the hold on {} with fence {}; the holder will find out when it next renews or releases",
            forced.name, forced.fence
        )
    })
}

pub(crate) fn force_leave(args: ForceLeaveArgs) -> Result<(), Failure> {
    let (client, by) = (client(&args.client)?, args.intervention.by());
    let call = client.force_leave(&args.name, &args.owner, Some(&by), &args.intervention.reason);
    call_and_print(call, &args.output, |left: &ForceLeft| match left.left {
        0 => format!("{} is no longer waiting for {}", left.owner, left.name),
        1 => format!("removed 1 waiter of {} from the queue of {}", left.owner, left.name),
        many => format!("removed {many} waiters of {} from the queue of {}", left.owner, left.name),
    })
}

pub(crate) fn limit(args: LimitArgs) -> Result<(), Failure> {
    let client = client(&args.client)?;
    call_and_print(client.set_limit(&args.name, args.limit), &args.output, print::limit)
}

//! Arguments of the commands that are one call of the API each.

use std::time::Duration;

use clap::builder::FalseyValueParser;
use clap::{Args, Subcommand};
use holdfast_client::{HoldOptions, Share, schedule_period};

use super::session::parse_list_limit;
use super::{BackupArgs, ClientArgs, CredentialArgs, OutputArgs, RestoreArgs};
use crate::duration;
use crate::exit::{STATUS_STATUSES_HELP, STATUSES_HELP};

/// The service's limit.
const MIN_HOLD_MAX: Duration = Duration::from_secs(24 * 3_600);

#[derive(Debug, Args)]
pub(crate) struct AcquireArgs {
    /// The lock's name
    pub(crate) name: String,
    /// How long the lease lasts without renewal, 100ms to 24h; default 30s
    #[arg(long, env = "HOLDFAST_TTL", value_name = "DURATION", value_parser = duration::parse_ttl)]
    pub(crate) ttl: Option<Duration>,
    /// How long to wait if the lock is busy; default: not at all
    #[arg(long, env = "HOLDFAST_WAIT", value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) wait: Option<Duration>,
    /// A public label, shown in listings; default `anonymous`
    #[arg(long, env = "HOLDFAST_OWNER", value_name = "LABEL")]
    pub(crate) owner: Option<String>,
    /// The secret of the attempt; default: a new random one. Under `holdfast lock` the variable is ignored
    #[arg(long, env = "HOLDFAST_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    pub(crate) token: Option<String>,
    /// A JSON object of at most 1024 bytes, shown to everybody
    #[arg(long, env = "HOLDFAST_METADATA", value_name = "JSON")]
    pub(crate) metadata: Option<String>,
    #[command(flatten)]
    pub(crate) share: ShareArgs,
    #[command(flatten)]
    pub(crate) hold_options: HoldOptionArgs,
    /// The id of the session whose lease to use, instead of a TTL
    #[arg(long, env = "HOLDFAST_SESSION", value_name = "ID")]
    pub(crate) session: Option<String>,
    /// The secret of that session
    #[arg(long, env = "HOLDFAST_SESSION_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    pub(crate) session_token: Option<String>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

/// How much of a lock to take.
#[derive(Clone, Debug, Args)]
pub(crate) struct ShareArgs {
    /// Take a shared lock instead of an exclusive one
    #[arg(long, env = "HOLDFAST_SHARED", value_parser = FalseyValueParser::new(), conflicts_with = "share_limit")]
    pub(crate) shared: bool,
    /// The lock's total of permits, 1 to 1000000; all its users must give the same
    #[arg(long = "limit", id = "share_limit", env = "HOLDFAST_LIMIT", value_name = "N", value_parser = parse_limit)]
    pub(crate) limit: Option<u32>,
    /// How many of them to take, 1 to the limit [default: 1]
    #[arg(long, env = "HOLDFAST_PERMITS", value_name = "K", value_parser = parse_limit, requires = "share_limit")]
    pub(crate) permits: Option<u32>,
    /// Accept the lock's current limit if it differs, for example during a rollout
    #[arg(long, env = "HOLDFAST_ANY_LIMIT", value_parser = FalseyValueParser::new(), requires = "share_limit")]
    pub(crate) any_limit: bool,
}

impl ShareArgs {
    pub(crate) fn share(&self) -> Share {
        match (self.limit, self.shared) {
            (Some(limit), _) => Share::Permits { limit, permits: self.permits.unwrap_or(1) },
            (None, true) => Share::Shared,
            (None, false) => Share::Exclusive,
        }
    }
}

/// The options of a hold beside its TTL.
#[derive(Clone, Debug, Args)]
pub(crate) struct HoldOptionArgs {
    /// Block the lock for this long after an expiry or a forced end, at most 5m
    #[arg(long, env = "HOLDFAST_DELAY", value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) delay: Option<Duration>,
    /// Keep the lock for at least this long after the grant, at most 24h. It is shortened to tolerate a schedule's
    /// jitter: by a tenth, or by a quarter up to one minute if that is more
    #[arg(long, env = "HOLDFAST_MIN_HOLD", value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) min_hold: Option<Duration>,
    /// End the hold this long after the grant, despite renewals, 100ms to 366d
    #[arg(long, env = "HOLDFAST_MAX_HOLD", value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) max_hold: Option<Duration>,
    /// Allow one completed run per interval of a schedule, 1ms to 366d. It counts from that run's grant, and is
    /// shortened like --min-hold
    #[arg(long, env = "HOLDFAST_ONCE", value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) once: Option<Duration>,
}

impl HoldOptionArgs {
    pub(crate) fn options(&self) -> HoldOptions {
        let Self { delay, min_hold, max_hold, once } = *self;
        // A value out of range is sent unchanged, so that the refusal names it.
        let min_hold = min_hold.map(|span| if span <= MIN_HOLD_MAX { schedule_period(span) } else { span });
        HoldOptions { delay, min_hold, max_hold, once }
    }
}

#[derive(Debug, Args)]
pub(crate) struct LimitArgs {
    /// The lock's name
    pub(crate) name: String,
    /// How many permits it has from now on, 1 to 1000000
    #[arg(value_parser = parse_limit)]
    pub(crate) limit: u32,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct RenewArgs {
    /// The lock's name
    pub(crate) name: String,
    /// The secret of the hold; in the environment it does not show in `ps`
    #[arg(long, env = "HOLDFAST_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    pub(crate) token: Option<String>,
    /// A new TTL; default: the current one
    #[arg(long, env = "HOLDFAST_TTL", value_name = "DURATION", value_parser = duration::parse_ttl)]
    pub(crate) ttl: Option<Duration>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ReleaseArgs {
    /// The lock's name
    pub(crate) name: String,
    /// The secret of the attempt; in the environment it does not show in `ps`
    #[arg(long, env = "HOLDFAST_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    pub(crate) token: Option<String>,
    /// Mark the run as completed: acquires with --once are refused until the period is over
    #[arg(long, env = "HOLDFAST_DONE", value_parser = FalseyValueParser::new())]
    pub(crate) done: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

/// How fresh a read must be.
#[derive(Debug, Args)]
pub(crate) struct ReadArgs {
    /// Read one node's state, which may be old; works without a quorum
    #[arg(long, env = "HOLDFAST_STALE", value_parser = FalseyValueParser::new())]
    pub(crate) stale: bool,
}

#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    /// The lock's name
    pub(crate) name: String,
    /// Wait up to this long for a change of the lock
    #[arg(long, env = "HOLDFAST_WAIT", value_name = "DURATION", value_parser = duration::parse, conflicts_with = "stale")]
    pub(crate) wait: Option<Duration>,
    /// With --wait: since this event number, a `seq` of another answer; default: from now on
    #[arg(long, env = "HOLDFAST_SINCE", value_name = "SEQ", requires = "wait")]
    pub(crate) since: Option<u64>,
    #[command(flatten)]
    pub(crate) read: ReadArgs,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Only names with this prefix
    #[arg(long, env = "HOLDFAST_PREFIX", value_name = "TEXT")]
    pub(crate) prefix: Option<String>,
    /// Only names that sort after this one
    #[arg(long, env = "HOLDFAST_AFTER", value_name = "NAME")]
    pub(crate) after: Option<String>,
    /// The page size, 1 to 1000; default 100
    #[arg(long, env = "HOLDFAST_LIMIT", value_name = "N", value_parser = parse_list_limit)]
    pub(crate) limit: Option<usize>,
    #[command(flatten)]
    pub(crate) read: ReadArgs,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

fn parse_limit(text: &str) -> Result<u32, String> {
    const MAX: u32 = 1_000_000;
    let limit = text.parse().ok().filter(|limit| (1..=MAX).contains(limit));
    limit.ok_or_else(|| format!("must be a whole number between 1 and {MAX}, got {text}"))
}

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show the members, as the node that answers sees them; ends with 69 if no leader is known
    #[command(after_help = STATUS_STATUSES_HELP)]
    Status(StatusArgs),
    /// Wait until a node that was started with `serve --join` is a voter and has caught up
    #[command(after_help = STATUSES_HELP)]
    Add(AddMemberArgs),
    /// Remove a member, dead or alive
    #[command(after_help = STATUSES_HELP)]
    Remove(RemoveMemberArgs),
    /// Transfer leadership to another node
    #[command(after_help = STATUSES_HELP)]
    Transfer(TransferArgs),
    /// Write the whole state into a file, from any node, while the cluster serves
    #[command(after_help = STATUSES_HELP)]
    Backup(BackupArgs),
    /// The same as `holdfast restore`
    #[command(after_help = STATUSES_HELP)]
    Restore(RestoreArgs),
}

#[derive(Debug, Args)]
pub(crate) struct AddMemberArgs {
    /// The node's id, as its own --node-id says
    pub(crate) id: u64,
    /// How long to wait for it
    #[arg(long, env = "HOLDFAST_WAIT", value_name = "DURATION", default_value = "5m", value_parser = duration::parse)]
    pub(crate) wait: Duration,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveMemberArgs {
    /// The member's id
    pub(crate) id: u64,
    /// Remove it even if the cluster loses its quorum until other nodes return
    #[arg(long, env = "HOLDFAST_FORCE", value_parser = FalseyValueParser::new())]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct TransferArgs {
    /// The voter that becomes the leader [default: the best one]
    #[arg(long, env = "HOLDFAST_TO", value_name = "ID")]
    pub(crate) to: Option<u64>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    /// Print only problems, on standard error; exit with 1 for them, or with 69 if no leader is known
    #[arg(long, env = "HOLDFAST_CHECK", value_parser = FalseyValueParser::new())]
    pub(crate) check: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct HealthcheckArgs {
    /// The URL to probe, such as http://127.0.0.1:7101/readyz
    #[arg(long, env = "HOLDFAST_URL", value_name = "URL")]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) credentials: CredentialArgs,
}

//! The command line. Every flag has an environment variable `HOLDFAST_<FLAG>`.

mod access;
mod api;
mod backup;
mod bench;
mod chaos;
mod check;
mod connection;
mod election;
mod generated;
mod lock;
mod many;
mod node;
mod session;
mod steering;
mod top;

use clap::{Args, Parser, Subcommand};

pub(crate) use self::access::{
    AccessCommand, ApplyAccessArgs, DiffAccessArgs, KeyArgs, ShowAccessArgs, TriedRight, TryAccessArgs,
};
pub(crate) use self::api::{
    AcquireArgs, AddMemberArgs, ClusterCommand, GetArgs, HealthcheckArgs, HoldOptionArgs, LimitArgs,
    ListArgs, ReadArgs, ReleaseArgs, RemoveMemberArgs, RenewArgs, ShareArgs, StatusArgs, TransferArgs,
};
pub(crate) use self::backup::{BackupArgs, RecoverArgs, RestoreArgs};
pub(crate) use self::bench::{BenchArgs, BenchWorkload};
pub(crate) use self::chaos::ChaosArgs;
pub(crate) use self::check::CheckArgs;
pub(crate) use self::connection::{ClientArgs, ConnectionArgs, CredentialArgs, OutputArgs};
pub(crate) use self::election::{ElectionCommand, HandOverArgs, ProclaimArgs};
pub(crate) use self::generated::{CompletionsArgs, ManArgs};
pub(crate) use self::lock::{ElectArgs, LockArgs, RunArgs};
pub(crate) use self::many::{AcquireManyArgs, ReleaseManyArgs, RenewManyArgs};
pub(crate) use self::node::{DevArgs, ServeArgs};
pub(crate) use self::session::{
    GetSessionArgs, KnownSessionArgs, ListSessionsArgs, OpenSessionArgs, SessionCommand, SessionTokenArgs,
};
pub(crate) use self::steering::{
    AttemptArgs, CheckFenceArgs, ForceLeaveArgs, ForceReleaseArgs, HistoryArgs, InterventionArgs, WatchArgs,
    WhyArgs,
};
pub(crate) use self::top::TopArgs;
use crate::certs::CertsCommand;
use crate::exit::STATUSES_HELP;

/// A replicated lock service: leases with fencing tokens, over HTTP.
#[derive(Debug, Parser)]
#[command(name = "holdfast", version, subcommand_required = true, after_help = STATUSES_HELP)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) log: LogArgs,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// The logging options.
#[derive(Clone, Debug, Args)]
pub(crate) struct LogArgs {
    /// How log lines look: text, or json with one object a line [default: text]
    #[arg(long, global = true, env = "HOLDFAST_LOG_FORMAT", value_name = "FORMAT")]
    pub(crate) log_format: Option<String>,
    /// A level (error, warn, info, debug, trace), or a filter per module [default: warn, and info,openraft=error for a node]
    #[arg(long, global = true, env = "HOLDFAST_LOG_LEVEL", value_name = "LEVEL")]
    pub(crate) log_level: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run one node
    Serve(Box<ServeArgs>),
    /// Run a whole cluster in this process, on loopback, for development
    Dev(DevArgs),
    /// Run a command while holding a lock
    Lock(LockArgs),
    /// Win an election, and run a command while leading
    Elect(ElectArgs),
    /// Show an election, or act as its leader
    #[command(subcommand, after_help = STATUSES_HELP)]
    Election(ElectionCommand),
    /// Acquire a lock and print its token and fence
    #[command(after_help = STATUSES_HELP)]
    Acquire(AcquireArgs),
    /// Renew a lease
    #[command(after_help = STATUSES_HELP)]
    Renew(RenewArgs),
    /// Release a lock, or leave its queue
    #[command(after_help = STATUSES_HELP)]
    Release(ReleaseArgs),
    /// Acquire many locks, all or none, and print their token and fences
    #[command(after_help = STATUSES_HELP)]
    AcquireMany(AcquireManyArgs),
    /// Renew the leases of many locks
    #[command(after_help = STATUSES_HELP)]
    RenewMany(RenewManyArgs),
    /// Release many locks, or leave their queues
    #[command(after_help = STATUSES_HELP)]
    ReleaseMany(ReleaseManyArgs),
    /// Show a lock, its holder and its queue
    #[command(after_help = STATUSES_HELP)]
    Get(GetArgs),
    /// Change the number of permits of a lock that is in use
    #[command(after_help = STATUSES_HELP)]
    Limit(LimitArgs),
    /// List the locks that somebody holds or waits for
    #[command(after_help = STATUSES_HELP)]
    List(ListArgs),
    /// Print the events of locks as they happen
    #[command(after_help = STATUSES_HELP)]
    Watch(WatchArgs),
    /// Explain why an acquire of a lock would have to wait
    #[command(after_help = STATUSES_HELP)]
    Why(WhyArgs),
    /// List the past holds of a lock
    #[command(after_help = STATUSES_HELP)]
    History(HistoryArgs),
    /// Show the state of an attempt whose answer was lost
    #[command(after_help = STATUSES_HELP)]
    Attempt(AttemptArgs),
    /// Exit with 0 if a fence belongs to a current hold, with 76 otherwise
    #[command(after_help = STATUSES_HELP)]
    CheckFence(CheckFenceArgs),
    /// End another client's hold
    #[command(after_help = STATUSES_HELP)]
    ForceRelease(ForceReleaseArgs),
    /// Remove all waiters of an owner from a queue
    #[command(after_help = STATUSES_HELP)]
    ForceLeave(ForceLeaveArgs),
    /// Keep many locks with one renewal
    #[command(subcommand)]
    Session(SessionCommand),
    /// Look at the cluster, or change it
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Show or change who may do what, and make API keys
    #[command(subcommand, after_help = STATUSES_HELP)]
    Access(AccessCommand),
    /// Make, renew and revoke certificates
    #[command(subcommand)]
    Certs(CertsCommand),
    /// Create the data folder for a node of a new cluster from a backup
    #[command(after_help = STATUSES_HELP)]
    Restore(RestoreArgs),
    /// Turn a stopped node's folder into a single-node cluster, after the quorum is lost for good
    #[command(after_help = STATUSES_HELP)]
    Recover(RecoverArgs),
    /// Watch the cluster, its locks and its queues in the terminal
    #[command(after_help = STATUSES_HELP)]
    Top(TopArgs),
    /// Measure how fast a cluster is
    Bench(BenchArgs),
    /// Run random, unreliable clients against a cluster, and record their history
    Chaos(ChaosArgs),
    /// Check a history against the guarantees
    Check(CheckArgs),
    /// Exit with 0 if a URL is answered with status 200 within 3 s, with 1 otherwise
    Healthcheck(HealthcheckArgs),
    /// Print a shell completion script
    Completions(CompletionsArgs),
    /// Write man pages, one for each command, into a folder
    Man(ManArgs),
    /// Print the table of a node's options that is part of docs/configuration.md
    #[command(hide = true)]
    ConfigReference,
    /// Print the version
    Version,
}

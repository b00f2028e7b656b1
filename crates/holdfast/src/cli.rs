//! The command line. A flag has an environment variable `HOLDFAST_<FLAG>`, unless its help says otherwise.

mod help;
mod parse;
mod shorthands;

use std::process::ExitCode;

use clap::{ArgMatches, CommandFactory, Parser, Subcommand};

pub(crate) use self::parse::parse;
use crate::commands::admin::{access, backup, certs, cluster, prefixes, redis, whoami};
use crate::commands::locks::{
    election, force, hold, inspect, list, many, owners, runs, session, usage, watch,
};
use crate::commands::node::{dev, healthcheck, recover, restore, serve};
use crate::commands::tools::{bench, chaos, check, config_reference, generated};
use crate::commands::{run, top};
use crate::output;
use crate::output::exit::{Failure, STATUSES_HELP};
use crate::process::logging::{self, LogArgs};

/// A distributed lock service: leases with fencing tokens, over HTTP.
#[derive(Debug, Parser)]
#[command(name = "holdfast", version, subcommand_required = true, after_help = STATUSES_HELP)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) log: LogArgs,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run one node
    Serve(Box<serve::ServeArgs>),
    /// Run a whole cluster in this process, on loopback, for development
    Dev(dev::DevArgs),
    /// Run a command while holding a lock
    Lock(run::LockArgs),
    /// Win an election, and run a command as the leader
    Elect(run::ElectArgs),
    /// Show an election, or act as its leader
    #[command(subcommand, after_help = STATUSES_HELP)]
    Election(election::ElectionCommand),
    /// Acquire a lock and print its token and fence
    #[command(after_help = STATUSES_HELP)]
    Acquire(hold::AcquireArgs),
    /// Renew a lease
    #[command(after_help = STATUSES_HELP)]
    Renew(hold::RenewArgs),
    /// Release a lock, or leave its queue
    #[command(after_help = STATUSES_HELP)]
    Release(hold::ReleaseArgs),
    /// Acquire several locks atomically, and print their token and fences
    #[command(after_help = STATUSES_HELP)]
    AcquireMany(many::AcquireManyArgs),
    /// Renew the leases of several locks
    #[command(after_help = STATUSES_HELP)]
    RenewMany(many::RenewManyArgs),
    /// Release several locks, or leave their queues
    #[command(after_help = STATUSES_HELP)]
    ReleaseMany(many::ReleaseManyArgs),
    /// Show a lock, its holder and its queue
    #[command(after_help = STATUSES_HELP)]
    Get(inspect::GetArgs),
    /// Change the number of permits of a lock that is in use
    #[command(after_help = STATUSES_HELP)]
    Limit(force::LimitArgs),
    /// List the locks that have holders or waiters
    #[command(after_help = STATUSES_HELP)]
    List(list::ListArgs),
    /// Stream lock events
    #[command(after_help = STATUSES_HELP)]
    Watch(watch::WatchArgs),
    /// Explain why an acquire of a lock would have to wait
    #[command(after_help = STATUSES_HELP)]
    Why(inspect::WhyArgs),
    /// List the past holds of a lock
    #[command(after_help = STATUSES_HELP)]
    History(inspect::HistoryArgs),
    /// Show the state of an attempt whose response was lost
    #[command(after_help = STATUSES_HELP)]
    Attempt(inspect::AttemptArgs),
    /// Exit with 0 if a fence belongs to a current hold, with 76 otherwise
    #[command(after_help = STATUSES_HELP)]
    CheckFence(inspect::CheckFenceArgs),
    /// Revoke another client's hold on a lock
    #[command(after_help = STATUSES_HELP)]
    ForceRelease(force::ForceReleaseArgs),
    /// Revoke all holds and cancel all waits of an owner, such as a dead host
    #[command(after_help = STATUSES_HELP)]
    ForceReleaseAll(owners::ForceReleaseAllArgs),
    /// Remove all waiters of an owner from a queue
    #[command(after_help = STATUSES_HELP)]
    ForceLeave(force::ForceLeaveArgs),
    /// Count holds, waits and sessions by owner and prefix, to find a leak
    #[command(after_help = STATUSES_HELP)]
    Usage(usage::UsageArgs),
    /// List the completed runs of --once jobs, and count them by prefix and owner
    #[command(after_help = STATUSES_HELP)]
    Runs(runs::RunsArgs),
    /// Clear completed runs of --once jobs, so that the jobs can run again
    #[command(after_help = STATUSES_HELP)]
    ClearRun(runs::ClearRunArgs),
    /// Manage sessions, which let many locks share one lease
    #[command(subcommand)]
    Session(session::SessionCommand),
    /// Show the cluster's status, and manage members, leadership and backups
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Manage the access policy and create API keys
    #[command(subcommand, after_help = STATUSES_HELP)]
    Access(access::AccessCommand),
    /// Show your authenticated identity and permissions
    #[command(after_help = STATUSES_HELP)]
    Whoami(whoami::WhoamiArgs),
    /// Manage which lock names this cluster owns, when sharding across clusters
    #[command(subcommand, after_help = STATUSES_HELP)]
    Prefixes(prefixes::PrefixesCommand),
    /// Migrate a running application from Redis, or roll back
    #[command(subcommand, after_help = STATUSES_HELP)]
    Redis(redis::RedisCommand),
    /// Create, renew and revoke certificates
    #[command(subcommand)]
    Certs(certs::CertsCommand),
    /// Check a backup file and show what it contains, without a cluster
    #[command(after_help = STATUSES_HELP)]
    VerifyBackup(backup::verify::VerifyBackupArgs),
    /// Create the data directory for a node of a new cluster from a backup
    #[command(after_help = STATUSES_HELP)]
    Restore(restore::RestoreArgs),
    /// Turn a stopped node's data directory into a single-node cluster, after the quorum is permanently lost
    #[command(after_help = STATUSES_HELP)]
    Recover(recover::RecoverArgs),
    /// Watch the cluster, its locks and its queues in the terminal
    #[command(after_help = STATUSES_HELP)]
    Top(top::TopArgs),
    /// Measure a cluster's throughput and latency
    Bench(bench::BenchArgs),
    /// Run random, unreliable clients against a cluster, and record their history
    Chaos(chaos::ChaosArgs),
    /// Check a recorded history for violations of the guarantees
    Check(check::CheckArgs),
    /// Exit with 0 if a URL returns status 200 within 3 s, with 1 otherwise
    Healthcheck(healthcheck::HealthcheckArgs),
    /// Print a shell completion script
    Completions(generated::CompletionsArgs),
    /// Write man pages, one for each command, into a directory
    Man(generated::ManArgs),
    /// Print the table of a node's options that is part of docs/reference/configuration.md
    #[command(hide = true)]
    ConfigReference,
    /// Print the version
    Version,
}

impl Command {
    fn handles_stop_signals(&self) -> bool {
        match self {
            Self::Serve(_) | Self::Dev(_) | Self::Lock(_) | Self::Elect(_) | Self::Chaos(_) => true,
            Self::Top(args) => args.is_live(),
            _ => false,
        }
    }
}

/// All commands and options, for parsing, help, man pages and completions.
fn definition() -> clap::Command {
    help::arrange(Cli::command())
}

/// Runs the command that was given.
pub(crate) fn run(cli: Cli, matches: &ArgMatches) -> Result<ExitCode, Failure> {
    let done = |()| ExitCode::SUCCESS;
    let Cli { log, command } = cli;
    if !matches!(command, Command::Serve(_) | Command::Dev(_)) {
        logging::start(&log, "warn")?;
    }
    if !command.handles_stop_signals() {
        crate::process::signals::exit_on_stop_as_process_1()?;
    }
    match command {
        Command::Serve(args) => serve::run(*args, log).map(done),
        Command::Dev(args) => dev::run(args, &log).map(done),
        Command::Lock(args) => run::lock(&args, matches.subcommand_matches("lock")),
        Command::Elect(args) => run::elect(&args, matches.subcommand_matches("elect")),
        Command::Election(command) => {
            election::run(command, matches.subcommand_matches("election")).map(done)
        }
        Command::Acquire(args) => hold::acquire(args, matches.subcommand_matches("acquire")).map(done),
        Command::Renew(args) => hold::renew(args).map(done),
        Command::Release(args) => hold::release(args).map(done),
        Command::AcquireMany(args) => {
            many::acquire(args, matches.subcommand_matches("acquire-many")).map(done)
        }
        Command::RenewMany(args) => many::renew(args).map(done),
        Command::ReleaseMany(args) => many::release(args).map(done),
        Command::Watch(args) => watch::watch(args).map(done),
        Command::Attempt(args) => inspect::attempt(args).map(done),
        Command::CheckFence(args) => inspect::check_fence(args).map(done),
        Command::ForceRelease(args) => force::force_release(args).map(done),
        Command::ForceReleaseAll(args) => owners::force_release_all(&args).map(done),
        Command::ForceLeave(args) => force::force_leave(args).map(done),
        Command::Usage(args) => usage::run(&args).map(done),
        Command::Runs(args) => runs::list(&args).map(done),
        Command::ClearRun(args) => runs::clear(&args).map(done),
        Command::History(args) => inspect::history(args).map(done),
        Command::Why(args) => inspect::why(args).map(done),
        Command::Get(args) => inspect::get(args, matches.subcommand_matches("get")).map(done),
        Command::Limit(args) => force::limit(args).map(done),
        Command::List(args) => list::run(&args).map(done),
        Command::Session(command) => session::run(command, matches.subcommand_matches("session")).map(done),
        Command::Access(command) => access::run(command).map(done),
        Command::Redis(command) => redis::run(command).map(done),
        Command::Prefixes(command) => prefixes::run(command).map(done),
        Command::Whoami(args) => whoami::run(&args).map(done),
        Command::Cluster(command) => cluster::run(command).map(done),
        Command::Certs(command) => certs::run(command).map(done),
        Command::VerifyBackup(args) => backup::verify::run(&args).map(done),
        Command::Restore(args) => restore::restore(args).map(done),
        Command::Recover(args) => recover::recover(&args).map(done),
        Command::Top(args) => top::run(args),
        Command::Bench(args) => bench::run(&args).map(done),
        Command::Chaos(args) => chaos::run(&args).map(done),
        Command::Check(args) => check::run(&args),
        Command::Healthcheck(args) => healthcheck::run(&args).map(done),
        Command::Completions(args) => generated::completions(&args, definition()).map(done),
        Command::Man(args) => generated::man(&args, definition()).map(done),
        Command::ConfigReference => config_reference::run(definition()).map(done),
        Command::Version => output::line(concat!("holdfast ", env!("CARGO_PKG_VERSION"))).map(done),
    }
}

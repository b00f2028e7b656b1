//! The command line.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};

use crate::cluster::{Programs, System};
use crate::delay::DelayArgs;
use crate::limits::ServerArgs;
use crate::load::Load;
use crate::scale::{Task, WaitArgs};

/// Benchmarks Holdfast, its peers and the machine's limits under the same load
#[derive(Debug, Parser)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Measures systems in alternating rounds, and checks the goals
    Run(RunArgs),
    /// Measures how Holdfast scales
    Scale(ScaleArgs),
    /// Prints the tables of a run that was saved, as Markdown
    Tables(SavedArgs),
    /// Clients that wait (started by `scale`)
    #[command(hide = true)]
    Wait(WaitArgs),
    /// The limit `echo` (started by `run`)
    #[command(hide = true)]
    Echo(ServerArgs),
    /// The limit `one-node` (started by `run`)
    #[command(hide = true)]
    OneNode(ServerArgs),
    /// The second process of the limit `two-nodes` (started by `run`)
    #[command(hide = true)]
    Follower(ServerArgs),
    /// A proxy that delays a link (started by `scale`)
    #[command(hide = true)]
    Delay(DelayArgs),
}

/// The last of repeated options counts, so that a user can override those of a script.
#[derive(Debug, Args)]
#[command(args_override_self = true)]
pub(crate) struct RunArgs {
    /// Systems, separated by commas [default: all but the topologies of `scale`]
    #[arg(long, value_enum, value_delimiter = ',', value_name = "SYSTEM,…")]
    pub(crate) peers: Vec<System>,
    /// Loads, separated by commas [default: for each system those that the goals need]
    #[arg(long, value_delimiter = ',', value_name = "WORKLOAD:CLIENTS:PLACEMENT,…")]
    pub(crate) loads: Vec<Load>,
    /// How often each fault hits Holdfast's leader
    #[arg(long, value_name = "N", default_value_t = 7)]
    pub(crate) failover_rounds: u32,
    /// The same for etcd, ZooKeeper and Holdfast with TLS
    #[arg(long, value_name = "N", default_value_t = 3)]
    pub(crate) peer_failover_rounds: u32,
    #[command(flatten)]
    pub(crate) schedule: Schedule,
    #[command(flatten)]
    pub(crate) setup: Setup,
}

#[derive(Debug, Args)]
#[command(args_override_self = true)]
pub(crate) struct ScaleArgs {
    /// What to measure
    #[arg(value_enum, required = true)]
    pub(crate) tasks: Vec<Task>,
    /// Divide the numbers of locks and clients by this, for a smoke test
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) divisor: u32,
    /// How many locks `lock-growth` takes with one call. Locks that are taken together need more memory
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u8).range(1..=64))]
    pub(crate) locks_per_call: u8,
    /// `lock-growth` ends a fill after this time, and measures the size that it has reached
    #[arg(long, value_name = "N", default_value = "420", value_parser = seconds)]
    pub(crate) fill_seconds: Duration,
    #[command(flatten)]
    pub(crate) schedule: Schedule,
    #[command(flatten)]
    pub(crate) setup: Setup,
}

/// How long and how often loads run.
#[derive(Clone, Debug, Args)]
pub(crate) struct Schedule {
    /// How often each load is measured
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rounds: u32,
    /// How long each load is measured
    #[arg(long, value_name = "N", default_value = "2", value_parser = positive_seconds)]
    pub(crate) seconds: Duration,
    /// How long each load runs before it is measured
    #[arg(long, value_name = "N", default_value = "0.4", value_parser = seconds)]
    pub(crate) warm_up_seconds: Duration,
    /// How long ZooKeeper runs each load once before the first round, for the JVM's compiler
    #[arg(long, value_name = "N", default_value = "9", value_parser = seconds)]
    pub(crate) heat_seconds: Duration,
    /// How many measurements of the run may be repeated because the hypervisor took CPU time
    #[arg(long, value_name = "N", default_value_t = 10)]
    pub(crate) repeats: u32,
}

/// Programs and files of a run.
#[derive(Debug, Args)]
pub(crate) struct Setup {
    /// Where the systems keep their data
    #[arg(long, value_name = "FOLDER", default_value = ".")]
    pub(crate) folder: PathBuf,
    /// Write the results to this file as JSON, after every measurement
    #[arg(long, value_name = "FILE")]
    pub(crate) save: Option<PathBuf>,
    /// A fact to save with the results, such as the commit; repeatable
    #[arg(long, value_name = "NAME=TEXT", value_parser = fact)]
    pub(crate) about: Vec<(String, String)>,
    #[command(flatten)]
    pub(crate) programs: Programs,
}

#[derive(Debug, Args)]
pub(crate) struct SavedArgs {
    /// What `--save` has written
    pub(crate) file: PathBuf,
}

fn seconds(text: &str) -> Result<Duration, &'static str> {
    let seconds = text.parse().ok().filter(|seconds| (0.0..=86_400.0).contains(seconds));
    seconds.map(Duration::from_secs_f64).ok_or("must be a number from 0 to 86400")
}

fn positive_seconds(text: &str) -> Result<Duration, &'static str> {
    Some(seconds(text)?).filter(|span| !span.is_zero()).ok_or("must be more than 0")
}

fn fact(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("must be NAME=TEXT")?;
    Ok((name.to_owned(), value.to_owned()))
}

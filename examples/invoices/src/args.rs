//! The command line.

use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use demo_harness::{ClusterArgs, CredentialArgs};
use holdfast_client::api::parse_duration;

use crate::job::Job;
use crate::month::Month;

/// Nightly invoice job example: many instances start, but only one runs.
#[derive(Debug, Parser)]
#[command(name = "invoices", version)]
pub struct Cli {
    /// The subcommand to run.
    #[command(subcommand)]
    pub command: Command,
}

/// The subcommands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run the job, or skip it if another instance is running it or has completed it (both exit with 0)
    #[command(after_help = "\
Exit status:
  0   the job ran or was skipped
  1   any other error
  2   the command line cannot be parsed
  64  the endpoints or credentials cannot be used, or the cluster rejected the request
  69  the cluster cannot be reached
  76  the lock was lost or its fence was rejected")]
    RunOnce(RunArgs),
    /// Start two competing instances, then pause a lock holder until its lease expires
    Demo(DemoArgs),
}

/// Flags of one instance.
#[derive(Debug, Args)]
pub struct RunArgs {
    /// Base URLs of the nodes, separated by commas; all of them are tried
    #[arg(
        long,
        env = "HOLDFAST_ENDPOINTS",
        value_name = "URL,URL,…",
        value_delimiter = ',',
        default_value = "http://127.0.0.1:7101"
    )]
    pub endpoints: Vec<String>,
    /// For a secured cluster.
    #[command(flatten)]
    pub credentials: CredentialArgs,
    /// Invoice database: an SQLite file or a postgres:// URL
    #[arg(long, value_name = "FILE|URL")]
    pub db: String,
    /// The month to invoice [default: this month, UTC]
    #[arg(long, value_name = "YYYY-MM")]
    pub month: Option<Month>,
    /// Name of the lock [default: nightly-invoices:MONTH]
    #[arg(long, value_name = "NAME")]
    pub lock: Option<String>,
    /// When the job is due, such as '0 4 * * * Europe/Berlin'. Skips the job if the current run is complete
    #[arg(long, value_name = "SCHEDULE")]
    pub schedule: Option<String>,
    /// Owner label that other clients see [default: invoices-PID]
    #[arg(long, value_name = "LABEL")]
    pub owner: Option<String>,
    /// TTL of the lease, which is renewed three times per TTL
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = parse_duration)]
    pub ttl: Duration,
    /// Number of customers to create if they do not exist
    #[arg(long, value_name = "N", default_value_t = 8)]
    pub customers: u32,
    /// Simulated processing time per invoice
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = parse_duration)]
    pub work: Duration,
    /// Pause (SIGSTOP) between checking the lock and writing this customer's invoice. Resume with SIGCONT
    #[arg(long, value_name = "K")]
    pub pause_at_customer: Option<u32>,
}

/// Flags of the demo.
#[derive(Debug, Args)]
pub struct DemoArgs {
    /// The cluster to run against.
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// Invoice database: an SQLite file or a postgres:// URL [default: a temporary SQLite file]
    #[arg(long, value_name = "FILE|URL")]
    pub db: Option<String>,
}

impl RunArgs {
    /// The job, with defaults applied.
    pub fn into_job(self) -> Job {
        let month = self.month.unwrap_or_else(Month::current);
        Job {
            lock: self.lock.unwrap_or_else(|| format!("nightly-invoices:{month}")),
            schedule: self.schedule,
            owner: self.owner.unwrap_or_else(|| format!("invoices-{}", std::process::id())),
            ttl: self.ttl,
            month,
            db: self.db,
            customers: self.customers,
            work: self.work,
            pause_at_customer: self.pause_at_customer,
        }
    }
}

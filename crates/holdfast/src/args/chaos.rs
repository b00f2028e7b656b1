//! Arguments of `holdfast chaos`.

use std::path::PathBuf;

use clap::Args;
use clap::builder::FalseyValueParser;

use super::ConnectionArgs;

const AFTER_HELP: &str = "\
The clients acquire, wait, renew, read, release, disconnect and retry through every endpoint, and record a history
(docs/history-format.md). Of every five locks, two are exclusive, one is read-write, one has permits and one is an election.
The clients also use sessions, several locks at once, delays, least and longest holds, limit changes and forced ends.
Name each node as an endpoint, not a proxy. Inject faults with your own tools, then run `holdfast check FILE`.

With --marks, each line of standard input becomes a mark of the history: `fault TEXT` when something is about to be done
to the cluster, `healthy TEXT` when nothing is any more and a leader serves, `note TEXT` for people.";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct ChaosArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    /// The file to write; an existing one is overwritten
    #[arg(long, env = "HOLDFAST_HISTORY", value_name = "FILE")]
    pub(crate) history: PathBuf,
    /// How long to run; SIGINT or SIGTERM ends it earlier
    #[arg(long, env = "HOLDFAST_SECONDS", value_name = "N", default_value_t = 60)]
    pub(crate) seconds: u64,
    /// How many clients
    #[arg(long, env = "HOLDFAST_CLIENTS", value_name = "N", default_value_t = 12)]
    pub(crate) clients: u64,
    /// How many locks they share
    #[arg(long, env = "HOLDFAST_LOCKS", value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) locks: u64,
    /// The seed of the clients' random choices
    #[arg(long, env = "HOLDFAST_SEED", value_name = "N", default_value_t = 1)]
    pub(crate) seed: u64,
    /// Record each line of standard input as a mark
    #[arg(long, env = "HOLDFAST_MARKS", value_parser = FalseyValueParser::new())]
    pub(crate) marks: bool,
}

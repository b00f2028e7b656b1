//! Arguments of backup, restore and recovery.

use std::path::PathBuf;

use clap::Args;
use clap::builder::FalseyValueParser;

use super::{ClientArgs, OutputArgs};

#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    /// The output file, or - for standard output. An existing file is replaced once the backup is complete
    pub(crate) file: PathBuf,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// The backup
    pub(crate) file: PathBuf,
    /// The new node's folder, which must be empty or missing
    #[arg(long, env = "HOLDFAST_DATA_DIR", value_name = "DIR")]
    pub(crate) data_dir: PathBuf,
    /// The new node's number within the new cluster, from 1
    #[arg(long, env = "HOLDFAST_NODE_ID", value_name = "N", value_parser = clap::value_parser!(u64).range(1..1 << 53))]
    pub(crate) node_id: u64,
    /// All first members of the new cluster, the same on each of them: 1=HOST:PEERPORT,2=HOST:PEERPORT,… [default: a
    /// cluster of one]
    #[arg(long, env = "HOLDFAST_INITIAL_CLUSTER", value_name = "LIST")]
    pub(crate) initial_cluster: Option<String>,
    /// Release all locks that are held in the backup; give it on all initial members or on none
    #[arg(long, env = "HOLDFAST_DROP_HOLDS", value_parser = FalseyValueParser::new())]
    pub(crate) drop_holds: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct RecoverArgs {
    /// The node's folder
    #[arg(long, env = "HOLDFAST_DATA_DIR", value_name = "DIR")]
    pub(crate) data_dir: PathBuf,
    /// The node's number within its cluster
    #[arg(long, env = "HOLDFAST_NODE_ID", value_name = "N")]
    pub(crate) node_id: u64,
    /// Confirm the recovery. Without this, nothing is changed, and the exit status is 64
    #[arg(long, env = "HOLDFAST_YES", value_parser = FalseyValueParser::new())]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

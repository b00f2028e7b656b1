//! Which programs are measured.

use std::path::PathBuf;

/// Where they are.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Programs {
    /// Holdfast's program
    #[arg(long, value_name = "FILE", default_value = "holdfast")]
    pub(crate) holdfast: PathBuf,
    /// An earlier program of Holdfast to compare with
    #[arg(long, value_name = "FILE")]
    pub(crate) baseline: Option<PathBuf>,
    /// etcd's program
    #[arg(long, value_name = "FILE", default_value = "etcd")]
    pub(crate) etcd: PathBuf,
    /// Redis's server program
    #[arg(long, value_name = "FILE", default_value = "redis-server")]
    pub(crate) redis: PathBuf,
    /// Where `java` finds ZooKeeper and what it needs
    #[arg(long, value_name = "CLASSPATH", default_value = "/usr/share/java/*")]
    pub(crate) zookeeper: String,
}

//! Which programs are measured.

use std::path::PathBuf;

/// The paths of the programs.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Programs {
    /// Holdfast's program
    #[arg(long, value_name = "FILE", default_value = "holdfast")]
    pub(crate) holdfast: PathBuf,
    /// etcd's program
    #[arg(long, value_name = "FILE", default_value = "etcd")]
    pub(crate) etcd: PathBuf,
    /// Redis's server program
    #[arg(long, value_name = "FILE", default_value = "redis-server")]
    pub(crate) redis: PathBuf,
    /// Where `java` finds ZooKeeper and what it needs
    #[arg(long, value_name = "CLASSPATH", default_value = "/usr/share/java/*")]
    pub(crate) zookeeper: String,
    /// The program that is built from benches/official-clients/etcd_load.go
    #[arg(long, value_name = "FILE")]
    pub(crate) etcd_client: Option<PathBuf>,
    /// The class path of benches/official-clients/CuratorLoad.java and its libraries
    #[arg(long, value_name = "CLASSPATH")]
    pub(crate) curator: Option<String>,
    /// The shared library that is built from tests/chaos/shims/disk-faults.c
    #[arg(long, value_name = "FILE", default_value = "disk-faults.so")]
    pub(crate) disk_faults: PathBuf,
}

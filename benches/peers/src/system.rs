//! The systems that can be measured.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A system under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum System {
    /// Three nodes
    Holdfast,
    /// Three nodes with TLS on both ports, and clients with certificates
    HoldfastTls,
    /// Three nodes, through their Redis ports
    HoldfastRedis,
    /// Five nodes
    FiveNodes,
    /// Three nodes with a round trip of 10 ms between them
    Link10ms,
    /// Three nodes with a round trip of 50 ms between them
    Link50ms,
    /// Three nodes whose syncs take 10 ms longer
    Fsync10ms,
    /// Three members
    Etcd,
    /// Three servers
    Zookeeper,
    /// One server that syncs its append-only file at every write
    Redis,
    /// Three masters that keep all in memory
    Redlock,
}

impl System {
    /// The variations of Holdfast's cluster that `scale` measures.
    pub(crate) const TOPOLOGIES: [Self; 4] =
        [Self::FiveNodes, Self::Link10ms, Self::Link50ms, Self::Fsync10ms];

    /// The time that slow links or a slow disk add to each commit.
    pub(crate) fn added_delay(self) -> Duration {
        match self {
            Self::Link10ms | Self::Fsync10ms => Duration::from_millis(10),
            Self::Link50ms => Duration::from_millis(50),
            _ => Duration::ZERO,
        }
    }

    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Holdfast => "Holdfast",
            Self::HoldfastTls => "Holdfast with TLS",
            Self::HoldfastRedis => "Holdfast, Redis port",
            Self::FiveNodes => "Holdfast, 5 nodes",
            Self::Link10ms => "Holdfast, 10 ms round trip",
            Self::Link50ms => "Holdfast, 50 ms round trip",
            Self::Fsync10ms => "Holdfast, 10 ms fsync",
            Self::Etcd => "etcd",
            Self::Zookeeper => "ZooKeeper",
            Self::Redis => "Redis",
            Self::Redlock => "Redlock",
        }
    }
}

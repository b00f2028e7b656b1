//! A variant is a system with one client and one way of locking.

use std::fmt;

use holdfast_bench::{Placement, Workload};
use serde::{Deserialize, Serialize};

use crate::load::Load;
use crate::options::Programs;
use crate::redis::PIPELINE_LEN;
use crate::system::System;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Variant {
    Holdfast,
    HoldfastTls,
    HoldfastRedis,
    HoldfastRedisRefused,
    HoldfastRedisPipelined,
    FiveNodes,
    Link10ms,
    Link50ms,
    Fsync10ms,
    EtcdTransactions,
    EtcdGo,
    ZookeeperNode,
    ZookeeperCurator,
    Redis,
    RedisPipelined,
    Redlock,
}

impl Variant {
    /// All variants, in the order in which a round runs them.
    pub(crate) const ALL: [Self; 16] = [
        Self::ZookeeperNode,
        Self::ZookeeperCurator,
        Self::Redlock,
        Self::HoldfastRedis,
        Self::HoldfastRedisRefused,
        Self::HoldfastRedisPipelined,
        Self::Holdfast,
        Self::HoldfastTls,
        Self::FiveNodes,
        Self::Link10ms,
        Self::Link50ms,
        Self::Fsync10ms,
        Self::EtcdTransactions,
        Self::EtcdGo,
        Self::Redis,
        Self::RedisPipelined,
    ];

    pub(crate) fn system(self) -> System {
        match self {
            Self::Holdfast => System::Holdfast,
            Self::HoldfastTls => System::HoldfastTls,
            Self::HoldfastRedis | Self::HoldfastRedisRefused | Self::HoldfastRedisPipelined => {
                System::HoldfastRedis
            }
            Self::FiveNodes => System::FiveNodes,
            Self::Link10ms => System::Link10ms,
            Self::Link50ms => System::Link50ms,
            Self::Fsync10ms => System::Fsync10ms,
            Self::EtcdTransactions | Self::EtcdGo => System::Etcd,
            Self::ZookeeperNode | Self::ZookeeperCurator => System::Zookeeper,
            Self::Redis | Self::RedisPipelined => System::Redis,
            Self::Redlock => System::Redlock,
        }
    }

    /// The loads of docs/reference/performance.md. `pairs` is first, so that `single` does not
    /// measure a new, empty log.
    pub(crate) fn default_loads(self) -> Vec<Load> {
        let (at_leader, spread) = match self {
            Self::Holdfast => ("pairs,pairs:256,single,hot,renew,reads", "pairs,hot,renew,reads"),
            Self::EtcdTransactions => ("pairs,pairs:256,single,hot,renew", "pairs,hot,renew"),
            Self::FiveNodes | Self::Link10ms | Self::Link50ms | Self::Fsync10ms => {
                ("pairs,single,hot,renew", "")
            }
            Self::HoldfastTls => ("pairs,hot,renew", "pairs"),
            // All waiters of a bare node wake at every release, so `hot` is measured with Curator.
            Self::ZookeeperNode => ("pairs,pairs:256,single,renew", "pairs,renew"),
            Self::EtcdGo | Self::ZookeeperCurator => ("pairs,hot", "pairs,hot"),
            Self::Redlock => ("pairs,pairs:256,single", ""),
            Self::HoldfastRedis => ("pairs,pairs:256,single,renew,reads", "pairs,renew,reads"),
            Self::HoldfastRedisRefused => ("reads", ""),
            Self::HoldfastRedisPipelined => ("pairs", "pairs"),
            Self::Redis | Self::RedisPipelined => ("pairs", ""),
        };
        let placed = |loads: &'static str, placement| {
            let parse = move |load: &str| Load { placement, ..load.parse().expect("these are valid") };
            loads.split_terminator(',').map(parse)
        };
        placed(at_leader, Placement::Leader).chain(placed(spread, Placement::All)).collect()
    }

    /// Returns the `loads` that this variant supports, or its default loads if `loads` is empty.
    pub(crate) fn cases(self, loads: &[Load]) -> impl Iterator<Item = (Self, Load)> + use<> {
        let loads = if loads.is_empty() { self.default_loads() } else { loads.to_vec() };
        loads.into_iter().filter(move |&load| self.supports(load)).map(move |load| (self, load))
    }

    /// How many operations one call of the load generator stands for.
    pub(crate) fn locks_per_call(self) -> usize {
        if matches!(self, Self::RedisPipelined | Self::HoldfastRedisPipelined) { PIPELINE_LEN } else { 1 }
    }

    pub(crate) fn has_program(self, programs: &Programs) -> bool {
        match self {
            Self::EtcdGo => programs.etcd_client.is_some(),
            Self::ZookeeperCurator => programs.curator.is_some(),
            _ => true,
        }
    }

    /// Whether the variant's clients can choose a node. Redlock clients always contact every master.
    pub(crate) fn has_placements(self) -> bool {
        !matches!(self.system(), System::Redis | System::Redlock)
    }

    pub(crate) fn supports(self, load: Load) -> bool {
        use Workload::{Hot, Mix, Pairs, Reads, Single};
        if load.placement != Placement::Leader && !self.has_placements() {
            return false;
        }
        match self {
            Self::Holdfast
            | Self::HoldfastTls
            | Self::FiveNodes
            | Self::Link10ms
            | Self::Link50ms
            | Self::Fsync10ms
            | Self::EtcdTransactions
            | Self::HoldfastRedis
            | Self::Redis => true,
            Self::HoldfastRedisRefused => load.workload == Reads,
            Self::RedisPipelined | Self::HoldfastRedisPipelined => load.workload != Hot,
            Self::ZookeeperNode => load.workload != Mix,
            Self::EtcdGo | Self::ZookeeperCurator => matches!(load.workload, Single | Pairs | Hot),
            Self::Redlock => !matches!(load.workload, Reads | Mix),
        }
    }
}

impl fmt::Display for Variant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Holdfast => "Holdfast",
            Self::HoldfastTls => "Holdfast with TLS",
            Self::EtcdTransactions => "etcd, transactions",
            Self::ZookeeperNode => "ZooKeeper, bare node",
            Self::EtcdGo => "etcd, Go client",
            Self::ZookeeperCurator => "ZooKeeper, Curator",
            Self::FiveNodes | Self::Link10ms | Self::Link50ms | Self::Fsync10ms => self.system().title(),
            Self::HoldfastRedis => self.system().title(),
            Self::HoldfastRedisRefused => "Holdfast, Redis port, refused takes",
            Self::HoldfastRedisPipelined => "Holdfast, Redis port, pipelines of 16",
            Self::RedisPipelined => "Redis, synced, pipelines of 16",
            Self::Redis => "Redis, synced",
            Self::Redlock => "Redlock, a lower bound",
        })
    }
}

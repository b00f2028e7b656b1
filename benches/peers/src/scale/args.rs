//! The command line of `scale`.

use std::time::Duration;

use clap::Args;

use crate::options::{Schedule, Setup, seconds};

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

/// What to measure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Task {
    /// Memory, pairs and restart time with 1,000,000 and 10,000,000 held locks
    LockGrowth,
    /// Five nodes, slow links and a slow disk, beside three plain nodes
    Topologies,
    /// Memory of a held lock, with 1,000,000 of them
    Memory,
    /// The same for a key with a TTL, taken through the Redis port
    MemoryRedis,
    /// 100,000 leases that end in the same second, beside 10,000 holders that renew
    Expiry,
    /// 50,000 waiting clients of 1,000 locks: their memory, and the CPU time of waiting
    Waiters,
    /// The same with TLS, and a tenth of the clients
    WaitersTls,
    /// 10,000 clients that connect to one node, as after a failover: connection rate and idle memory
    Connections,
    /// The same with TLS
    ConnectionsTls,
}

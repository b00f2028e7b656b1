//! Measures how Holdfast scales with locks, waiters, nodes and latency.

mod args;
mod connections;
mod expiry;
mod fixture;
mod lock_growth;
mod memory;
mod metrics;
mod restart;
mod waiters;

pub(crate) use self::args::{ScaleArgs, Task};
use self::fixture::Fixture;
pub(crate) use self::waiters::{WaitArgs, wait};
use crate::error::RunError;
use crate::load::Load;
use crate::record::Record;
use crate::rounds;
use crate::system::System;
use crate::variant::Variant;

pub(crate) async fn run(task: Task, args: &ScaleArgs, record: &mut Record) -> Result<(), RunError> {
    let (plain, tls) =
        (|| Fixture::start(System::Holdfast, args), || Fixture::start(System::HoldfastTls, args));
    match task {
        Task::LockGrowth => lock_growth::run(&mut plain().await?, args, record).await,
        Task::Topologies => {
            rounds::run(&topology_cases(), &args.setup, &args.schedule, record).await;
            Ok(())
        }
        Task::Memory => memory::locks(&plain().await?, record).await,
        Task::MemoryRedis => memory::keys(&Fixture::start(System::HoldfastRedis, args).await?, record).await,
        Task::Expiry => expiry::run(&plain().await?, record).await,
        Task::Connections => connections::run(&plain().await?, record).await,
        Task::ConnectionsTls => connections::run(&tls().await?, record).await,
        Task::Waiters => waiters::run(&plain().await?, record).await,
        Task::WaitersTls => waiters::run(&tls().await?, record).await,
    }
}

fn topology_cases() -> Vec<(Variant, Load)> {
    let loads = Variant::FiveNodes.default_loads();
    let is_measured =
        |variant: &Variant| *variant == Variant::Holdfast || System::TOPOLOGIES.contains(&variant.system());
    let variants = Variant::ALL.into_iter().filter(is_measured);
    variants.flat_map(|variant| loads.iter().map(move |&load| (variant, load))).collect()
}

//! Runs inputs one by one on a node in this process, and counts what each costs.
//!
//! Costs come from the allocator, because the search looks for work that the node's own budgets miss.

use std::ops::Range;
use std::time::Instant;

use cap::Cap;
use holdfast_server::{DevOptions, dev_cluster};
use holdfast_tests::Client;
use peak_alloc::PeakAlloc;

use crate::input::Ports;
use crate::{generator, scene};

#[global_allocator]
static ALLOCATOR: Cap<PeakAlloc> = Cap::new(PeakAlloc, usize::MAX);

/// The cost of one input. It includes the client's work and the node's background work during that time.
pub(crate) struct Cost {
    pub(crate) seed: u64,
    /// The total size of all allocations, which approximates how much data is copied.
    work_mib: usize,
    /// The peak of additional memory.
    memory_mib: usize,
    /// The elapsed time, which reveals loops that do not allocate.
    time_ms: usize,
}

type Measure = fn(&Cost) -> usize;

pub(crate) const MEASURES: [(&str, Measure); 3] = [
    ("MiB allocated", |cost| cost.work_mib),
    ("MiB at once", |cost| cost.memory_mib),
    ("ms", |cost| cost.time_ms),
];

pub(crate) async fn run(seeds: Range<u64>) -> Vec<Cost> {
    let options = DevOptions { nodes: 1, base_port: 0, ..DevOptions::default() };
    let cluster = dev_cluster(options).await.expect("a node starts");
    cluster.ready().await.expect("the node becomes ready");
    let redis = cluster.redis_urls()[0].trim_start_matches("redis://").parse().expect("it has an address");
    let node = Ports { http: Client::new(&cluster.urls()[0]), redis };
    let subscriber = scene::build(&node).await;
    let mut costs = Vec::new();
    for seed in seeds {
        scene::refill(&node).await;
        costs.push(measure(seed, &node).await);
    }
    drop(subscriber);
    cluster.shutdown().await.expect("no input has broken the node");
    costs
}

async fn measure(seed: u64, node: &Ports) -> Cost {
    let input = generator::input(seed);
    let allocated_before = ALLOCATOR.total_allocated();
    let in_use_before = PeakAlloc.current_usage();
    PeakAlloc.reset_peak_usage();
    let begun = Instant::now();
    input.request.send(node).await;
    Cost {
        seed,
        work_mib: (ALLOCATOR.total_allocated() - allocated_before) >> 20,
        memory_mib: PeakAlloc.peak_usage().saturating_sub(in_use_before) >> 20,
        time_ms: begun.elapsed().as_millis() as usize,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn no_input_allocates_a_gibibyte_or_holds_64_mebibytes() {
        for Cost { seed, work_mib, memory_mib, .. } in run(0..60).await {
            let name = generator::input(seed).name;
            assert!(
                work_mib < 1_024 && memory_mib < 64,
                "seed {seed}, {name}: {work_mib} MiB, {memory_mib} at once"
            );
        }
    }
}

//! The load generator against a whole cluster in this process.

use std::sync::Arc;
use std::time::Duration;

use holdfast_bench::holdfast::Holdfast;
use holdfast_bench::memory::{MemoryPlan, fill};
use holdfast_bench::{
    Failures, LockClient, Placement, Plan, Settings, Target, TargetError, Workload, measure,
};
use holdfast_server::{DevCluster, DevOptions, dev_cluster};

async fn cluster() -> DevCluster {
    let options = DevOptions { base_port: 0, ..DevOptions::default() };
    let cluster = dev_cluster(options).await.expect("a cluster starts on free ports");
    cluster.ready().await.expect("it elects a leader");
    cluster
}

async fn target(cluster: &DevCluster, placement: Placement) -> Arc<Holdfast> {
    let urls = cluster.urls().to_vec();
    Arc::new(Holdfast::open(&urls, placement).await.expect("the cluster knows its leader"))
}

fn settings(number: usize) -> Settings {
    Settings { number, owner: "o".into(), ttl: Duration::from_secs(60) }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_workload_runs_without_a_failure() {
    let cluster = cluster().await;
    for placement in Placement::ALL {
        let target = target(&cluster, placement).await;
        for workload in Workload::ALL {
            let (warm_up, measured) = (Duration::from_millis(50), Duration::from_millis(300));
            let plan = Plan { workload, clients: workload.clients(4), rate: None, warm_up, measured };
            let mut operations = 0;
            // On a busy machine, no operation may have completed yet.
            while operations == 0 {
                let run = measure(&target, plan, &[], |_| {}).await.unwrap();
                assert_eq!(run.failures, Failures::default(), "{workload} {placement:?}");
                if run.operations > plan.clients as u64 {
                    // Some client completed two operations, so its second one ran entirely in the measured phase.
                    assert!(run.latency.is_some(), "{workload} {placement:?}: no latencies");
                }
                operations = run.operations;
            }
        }
    }
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fixed_rate_limits_all_clients_together() {
    let cluster = cluster().await;
    let target = target(&cluster, Placement::Leader).await;
    let (warm_up, measured) = (Duration::ZERO, Duration::from_secs(2));
    let plan = Plan { workload: Workload::Pairs, clients: 8, rate: Some(40), warm_up, measured };
    let run = measure(&target, plan, &[], |_| {}).await.unwrap();
    // Never more than planned, however fast the cluster is.
    assert!((1..=80).contains(&run.operations), "{}", run.operations);
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_client_leaves_the_queue_of_a_hot_lock() {
    let cluster = cluster().await;
    let target = target(&cluster, Placement::All).await;
    let mut holder = target.connect(settings(0)).await.unwrap();
    let mut gone = target.connect(settings(1)).await.unwrap();
    holder.acquire("hot", Duration::ZERO).await.unwrap();
    let waits =
        tokio::time::timeout(Duration::from_millis(300), gone.acquire("hot", Duration::from_secs(60)));
    waits.await.unwrap_err();
    drop(gone);
    holder.release().await.unwrap();
    let mut next = target.connect(settings(2)).await.unwrap();
    next.acquire("hot", Duration::from_secs(10)).await.unwrap();
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_filled_cluster_holds_as_many_locks_as_were_asked_for() {
    let cluster = cluster().await;
    let target = target(&cluster, Placement::Leader).await;
    let plan = MemoryPlan { locks: 300, clients: 4, pids: vec![std::process::id()], settle: Duration::ZERO };
    let report = fill(&target, &plan, |_| {}).await.unwrap();
    // Acquires that are in flight when the target count is reached still complete.
    assert!((300..304).contains(&report.locks), "{}", report.locks);
    assert_eq!(report.processes.len(), 1);
    cluster.shutdown().await.unwrap();
}

#[tokio::test]
async fn an_unreachable_node_is_named() {
    let address = test_support::reserve_port(std::net::Ipv4Addr::LOCALHOST);
    let target = Holdfast::open(&[format!("http://{address}")], Placement::All).await.unwrap();
    let error = target.connect(settings(0)).await.err().unwrap();
    assert!(matches!(&error, TargetError::Unreachable { .. }), "{error}");
    assert!(error.to_string().contains(&address.to_string()), "{error}");
}

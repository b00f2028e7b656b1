//! A node keeps serving while its status is polled.

use std::time::Duration;

use holdfast_tests::{Attempt, Cluster, RetryingClient};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

#[tokio::test(flavor = "multi_thread")]
async fn constant_status_polling_does_not_stall_a_node() {
    const FOR: Duration = Duration::from_secs(5);
    const WATCHERS_EACH: usize = 4;
    let cluster = Cluster::start(3).await;
    let until = Instant::now() + FOR;
    let mut watchers = JoinSet::new();
    for (node, number) in cluster.ids().into_iter().flat_map(|id| (0..WATCHERS_EACH).map(move |n| (id, n))) {
        let client = cluster.client(node);
        let path = ["/readyz", "/metrics", "/v1/cluster", "/debug/digest"][number];
        watchers.spawn(async move {
            while Instant::now() < until {
                let response = client.get(path).await.unwrap_or_else(|why| panic!("{path}: {why:?}"));
                assert!(response.is_ok() || path == "/readyz", "{path}: {response:?}");
            }
        });
    }
    let mut workers = JoinSet::new();
    for number in 0..6 {
        workers.spawn(work(cluster.retrying_client(number), number, until));
    }
    workers.join_all().await;
    watchers.join_all().await;
    let leader = cluster.leader().await;
    assert!(cluster.client(leader).acquire(&Attempt::at("after")).await.unwrap().is_ok());
}

async fn work(retrying: RetryingClient, number: usize, until: Instant) {
    while Instant::now() < until {
        let attempt = Attempt::at(format!("busy-{number}"));
        let served = async {
            retrying.acquire(&attempt).await.ok();
            retrying.release(&attempt).await.ok();
        };
        timeout_at(until + Duration::from_secs(5), served).await.expect("the cluster serves");
    }
}

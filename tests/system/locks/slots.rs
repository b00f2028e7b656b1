//! Numbered permits on real processes.

use holdfast_tests::{Attempt, Cluster, PATIENCE, Setup, eventually};
use serde_json::{Value, json};

use crate::storage::backups::{back_up, restore_node};

fn gpus(permits: u64) -> Attempt {
    Attempt::at("gpus").permits(permits, 4).ttl_ms(600_000)
}

async fn renewed_slots(cluster: &Cluster, holder: &Attempt) -> Value {
    cluster.retrying_client(0).renew(holder).await.ok().body["slots"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn slots_survive_a_failover_a_restart_and_a_restore() {
    let cluster = Cluster::start(3).await;
    let holders = [gpus(1), gpus(1), gpus(1)];
    for (slot, holder) in holders.iter().enumerate() {
        assert_eq!(cluster.retrying_client(slot).acquire(holder).await.ok().body["slots"], json!([slot]));
    }
    let (client, waiter) = (cluster.retrying_client(1), gpus(2).wait_ms(600_000));
    let waiting = tokio::spawn({
        let waiter = waiter.clone();
        async move { client.acquire(&waiter).await.ok() }
    });
    eventually(PATIENCE, "the waiter is queued", async || {
        (cluster.retrying_client(0).lock("gpus").await.ok().body["queue_length"] == 1).then_some(())
    })
    .await;

    let leader = cluster.leader().await;
    cluster.node(leader).kill();
    cluster.retrying_client(0).release(&holders[1]).await.ok();
    assert_eq!(waiting.await.unwrap().body["slots"], json!([1, 3]));
    assert_eq!(renewed_slots(&cluster, &waiter).await, json!([1, 3]));

    cluster.others(leader).into_iter().for_each(|id| cluster.node(id).kill());
    cluster.start_all();
    cluster.ready().await;
    assert_eq!(renewed_slots(&cluster, &holders[2]).await, json!([2]));
    cluster.retrying_client(0).release(&holders[2]).await.ok();

    let file = cluster.directory().join("backup.hfb");
    assert!(back_up(cluster.client(1).url(), &file).status.success());
    cluster.kill_all();
    let restored = Setup::nodes(1).make();
    restore_node(&file, &restored, 1, &[]);
    restored.start_all();
    restored.ready().await;
    assert_eq!(renewed_slots(&restored, &waiter).await, json!([1, 3]));
    assert_eq!(restored.retrying_client(0).acquire(&gpus(1)).await.ok().body["slots"], json!([2]));
}

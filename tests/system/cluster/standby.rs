//! The procedure of docs/operate/sites.md for a standby site, with its two dangers.

use holdfast_tests::{Attempt, Cluster, PATIENCE, RetryingClient, eventually};

use crate::storage::backups::{json_output, run};

const LONG_MS: u64 = 600_000;

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_takes_over_only_by_hand_and_its_fences_outrank_the_old_sites() {
    let mut cluster = Cluster::start(3).await;
    let main_site = cluster.ids();
    cluster.adopt(cluster.joiner(4, &main_site, &["--learner"]));
    let standby = cluster.node(4);
    standby.start();
    standby.ready(PATIENCE).await;
    let [kept, lost, rival] = ["kept", "lost", "lost"].map(|lock| Attempt::at(lock).ttl_ms(LONG_MS));
    let kept_fence = cluster.retrying_client(0).acquire(&kept).await.ok().fence();
    cluster.equal_digests(&cluster.ids()).await;

    standby.kill();
    let lost_fence = cluster.retrying_client(0).acquire(&lost).await.ok().fence();
    main_site.iter().for_each(|id| cluster.node(*id).kill());
    standby.start();
    standby.alive(PATIENCE).await;
    assert_eq!(standby.client().acquire(&rival).await.unwrap().code(), "no_leader");

    assert!(standby.terminate().await.success());
    let directory = standby.data_dir().to_str().unwrap();
    json_output(&run(&["recover", "--data-dir", directory, "--node-id", "4", "--yes", "--json"]));
    let recovered = standby.again(directory.into(), Vec::new());
    recovered.start();
    recovered.ready(PATIENCE).await;
    let client = recovered.client();
    assert!(client.renew(&kept).await.unwrap().ok().fence() >= kept_fence);

    // The first danger: a grant that did not reach the standby is given again.
    assert_eq!(client.renew(&lost).await.unwrap().code(), "not_holder");
    let rival_fence = client.acquire(&rival).await.unwrap().ok().fence();
    assert!(rival_fence > lost_fence);

    let newcomer = cluster.joiner(5, &[4], &[]);
    newcomer.start();
    assert_eq!(
        json_output(&run(&["cluster", "add", "5", "--endpoints", client.url(), "--json"]))["voter"],
        true
    );

    // The second danger: the old site comes back, and serves its own holder of that lock.
    main_site.iter().for_each(|id| cluster.node(*id).start());
    let renewed = eventually(PATIENCE, "the old site serves", async || {
        cluster.client(1).renew(&lost).await.ok().filter(|response| response.status == 200)
    })
    .await;
    assert_eq!(renewed.fence(), lost_fence);
    let old_site = RetryingClient::new(main_site.iter().map(|id| cluster.client(*id)).collect(), 0);
    let next_fence = old_site.acquire(&Attempt::at("next")).await.ok().fence();
    assert!(next_fence < rival_fence, "its restart and its election have not lifted its fences");
    let old_id = cluster.cluster_id(1).await;
    eventually(PATIENCE, "the standby names the old cluster", async || {
        cluster.status(4).await.filter(|view| view.0["health"].to_string().contains(&old_id))
    })
    .await;
}

//! A cluster switches from plain to TLS while it serves.

use std::process::Stdio;

use holdfast_tests::{Attempt, Client, Cluster, Node, PATIENCE, eventually};
use tokio::process::{Child, Command};

use super::{Certs, https, shows, stdout_of};

/// `holdfast chaos` against all nodes, until it is stopped.
struct Load(Child);

impl Load {
    fn start(certs: &Certs, cluster: &Cluster, url: impl Fn(&Node) -> String, args: &str) -> Self {
        let endpoints = cluster.nodes().iter().map(url).collect::<Vec<_>>().join(",");
        let mut command = Command::from(
            certs.command(&format!("chaos --clients 6 --seconds 600 --endpoints {endpoints} {args}")),
        );
        Self(command.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap())
    }

    async fn stop(self) {
        // SAFETY: `kill` takes no pointers, and the id is that of a child that has not been waited for.
        unsafe { libc::kill(self.0.id().unwrap().cast_signed(), libc::SIGTERM) };
        stdout_of(self.0.wait_with_output().await.unwrap());
    }
}

/// Waits until the load has got further grants.
async fn load_is_served(client: &Client) {
    let mut first = None;
    eventually(PATIENCE, "the load gets locks", async || {
        let fence = client.metric("holdfast_last_fence").await? as u64;
        (fence >= *first.get_or_insert(fence) + 5).then_some(())
    })
    .await;
}

/// Restarts one node after the other with this mode. Node 2 crashes instead of stopping.
async fn roll(certs: &Certs, cluster: &mut Cluster, mode: &str) {
    for id in 1..=3 {
        let old = cluster.node(id);
        if id != 2 {
            old.terminate().await;
        }
        let new = old.again(old.data_dir().to_owned(), certs.args(mode));
        cluster.dismiss(id);
        new.start();
        certs.ready(&new).await;
        load_is_served(&certs.client("olga", &new)).await;
        cluster.adopt(new);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn switching_to_tls_under_load_keeps_the_history_correct() {
    let (certs, mut cluster) = (Certs::new(), Cluster::start(3).await);
    certs.issue_node_certificate(&cluster);
    let held = Attempt::at("held").ttl_ms(600_000);
    let fence = cluster.retrying_client(0).acquire(&held).await.ok().fence();
    let plain = Load::start(&certs, &cluster, |node| node.client().url().to_owned(), "--history plain.jsonl");
    load_is_served(&cluster.client(1)).await;
    roll(&certs, &mut cluster, "both").await;

    let olga = certs.client("olga", cluster.node(1));
    shows(&olga, "/readyz?verbose", "[!] plain").await;
    eventually(
        PATIENCE,
        "the cluster is healthy, and node 1 lists the plain clients of node 3",
        async || {
            let status = olga.get("/v1/cluster").await.ok()?.body;
            let is_listed = status["plain_callers"].as_array()?.iter().any(|plain| plain["node_id"] == 3);
            (is_listed && status["health"]["status"] == "ok").then_some(())
        },
    )
    .await;
    let status = format!("cluster status --certs olga --endpoints {}", https(cluster.node(1)));
    assert!(
        String::from_utf8(certs.command(&status).output().unwrap().stdout)
            .unwrap()
            .contains("clients that connected without TLS")
    );

    let secure = Load::start(&certs, &cluster, https, "--history tls.jsonl --seed 2 --certs olga");
    plain.stop().await;
    roll(&certs, &mut cluster, "only").await;
    secure.stop().await;

    certs.ok("check plain.jsonl");
    certs.ok("check tls.jsonl");
    assert_eq!(cluster.client(1).renew(&held).await.unwrap().code(), "tls_required");
    let renewed = async || olga.renew(&held).await.ok().filter(|response| !response.has_no_outcome());
    assert_eq!(eventually(PATIENCE, "the renewal is answered", renewed).await.ok().fence(), fence);
}

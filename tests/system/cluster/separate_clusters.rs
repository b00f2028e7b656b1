//! Nodes that an operator takes for one cluster, although they are not.

use holdfast_tests::{Cluster, LoopbackHost, PATIENCE, Setup, eventually};
use tokio::net::TcpListener;

use crate::observability::overview::typed;

fn url(cluster: &Cluster) -> String {
    cluster.client(1).url().to_owned()
}

#[tokio::test]
async fn status_reports_endpoints_of_different_clusters_and_fails_only_with_check() {
    let (first, second) = tokio::join!(Cluster::start(1), Cluster::start(1));
    let endpoints = format!("{},{}", url(&first), url(&second));
    let lines = [
        format!("cluster {}: {}\n", first.cluster_id(1).await, url(&first)),
        format!("cluster {}: {}\n", second.cluster_id(1).await, url(&second)),
    ];
    for (flags, status) in [("", 0), (" --json", 0), (" --ready", 0), (" --check", 1), (" --check --json", 1)]
    {
        // An endpoint that is slow on a busy machine is left out of the comparison.
        let result = eventually(PATIENCE, "both endpoints are listed", async || {
            let result = typed(&endpoints, &format!("cluster status{flags}")).await;
            lines.iter().all(|line| result.text.contains(line)).then_some(result)
        })
        .await;
        assert_eq!(result.status, status, "{flags}: {}", result.text);
    }
}

#[tokio::test]
async fn status_reports_an_endpoint_that_has_no_cluster_yet() {
    let (cluster, unformed) = (Cluster::start(1).await, Setup::nodes(3).make());
    unformed.node(1).start();
    let endpoints = format!("{},{}", url(&unformed), url(&cluster));
    let result = eventually(PATIENCE, "the node is listed", async || {
        let result = typed(&endpoints, "cluster status --check").await;
        result.text.contains(&format!("no cluster yet: {}\n", url(&unformed))).then_some(result)
    })
    .await;
    assert!(result.status == 1 && result.text.contains("normal while a node joins"), "{}", result.text);
}

#[tokio::test]
async fn status_ignores_endpoints_that_fail() {
    let cluster = Cluster::start(1).await;
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoints = [
        url(&cluster),
        format!("http://{}", LoopbackHost::choose().reserve(1)[0].client),
        format!("http://{}", silent.local_addr().unwrap()),
        format!("{}/not/the/api", url(&cluster)),
        url(&cluster),
    ];
    assert_eq!(typed(&endpoints.join(","), "cluster status --check").await.ok(), "");
}

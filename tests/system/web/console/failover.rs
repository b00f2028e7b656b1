//! Nodes fail while the console is open.

use holdfast_tests::{Cluster, PATIENCE, eventually};

use super::browser::{Browser, ENTER};
use super::{END_HOLD, attempt, three_nodes};

/// Waits until each node has learned the client URLs of all members.
async fn members_know_each_other(cluster: &Cluster) {
    for node in cluster.nodes() {
        eventually(PATIENCE, "the content policy names all members", async || {
            let response = node.client().get("/ui").await.ok()?;
            let policy = response.headers["content-security-policy"].to_str().unwrap();
            cluster.nodes().iter().all(|member| policy.contains(member.client().url())).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn the_console_fails_over_and_marks_stale_data() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let cluster = three_nodes().start().await;
    members_know_each_other(&cluster).await;
    cluster.retrying_client(0).acquire(&attempt("before", "a")).await.ok();
    let page = Browser::open("about:blank").await;
    let first = cluster.leader().await;
    page.visit(cluster.client(first).url()).await;
    page.shows("header", &["3 of 3 reachable", "live"]).await;

    page.go("page=events").await;
    cluster.node(first).kill();
    cluster.retrying_client(0).acquire(&attempt("after", "b")).await.ok();
    let others = cluster.others(first);
    let leader = cluster.leader_among(&others).await;
    page.shows("header", &["degraded", "leader: node", "2 of 3 reachable", "live"]).await;
    page.shows("#events", &[&format!("node {leader} is the leader")]).await;
    page.shows("#events", &[&format!("node {first} is not responding")]).await;
    page.shows("#events", &["acquired after", "acquired before"]).await;
    assert_eq!(page.text("#events").await.matches("acquired").count(), 2);
    page.shows_lock("after", &["held by b"]).await;
    page.activate(END_HOLD).await;
    page.write("through another node").await;
    page.press(ENTER).await;
    page.shows("#detail", &["History", "through another node"]).await;

    // A frozen node closes no connection.
    others.iter().for_each(|id| cluster.node(*id).pause());
    page.shows("header", &["no node is responding", " old"]).await;
    cluster.node(others[0]).kill();
    cluster.node(others[1]).resume();
    page.shows("header", &["no leader at node", "old"]).await;
    page.shows("#problems", &["has no leader", "What to do: start node", "needs 2 voters"]).await;
    page.go("page=overview").await;
    page.shows("#attention .quiet", &["In the last known state"]).await;
    page.shows_lock("before", &["held by a"]).await;

    cluster.start_all();
    page.shows("header", &["3 of 3 reachable", "live"]).await;
    page.assert_no_errors().await;
}

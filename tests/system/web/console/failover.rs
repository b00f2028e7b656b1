//! Nodes fail while the console is open.

use holdfast_tests::{Cluster, PATIENCE, eventually};
use serde_json::json;

use super::browser::{Browser, ENTER};
use super::{END_HOLD, attempt, three_nodes};

/// Keeps each text that the header shows in `headers`.
const RECORD_HEADERS: &str = "(header => {
    window.headers = [];
    const record = () => headers.push(header.textContent);
    new MutationObserver(record).observe(header, {subtree: true, childList: true, characterData: true});
})(document.querySelector('header'))";

/// Waits until each node has learned the client URLs of all members.
pub(super) async fn members_know_each_other(cluster: &Cluster) {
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
    page.value(RECORD_HEADERS).await;
    cluster.node(first).kill();
    cluster.retrying_client(0).acquire(&attempt("after", "b")).await.ok();
    let others = cluster.others(first);
    let leader = cluster.leader_among(&others).await;
    page.shows("header", &["degraded", "leader: node", "2 of 3 reachable", "live"]).await;
    let headers: Vec<String> = serde_json::from_value(page.value("headers").await).unwrap();
    let mut since_the_failure =
        headers.iter().skip_while(|text| text.contains(&format!("from node {first}")));
    assert!(since_the_failure.all(|text| !text.contains("3 of 3")), "{headers:#?}");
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
    page.go("page=events&find=before").await;
    page.shows("#events", &["Events cannot be read while the node has no leader"]).await;
    page.go("page=overview").await;
    page.shows("#attention .quiet", &["In the last known state"]).await;
    page.shows_lock("before", &["held by a"]).await;

    cluster.start_all();
    page.shows("header", &["3 of 3 reachable", "live"]).await;
    page.assert_no_errors().await;
}

#[tokio::test]
async fn the_console_outlives_its_node_across_restarts_and_says_when_that_node_was_removed() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let page = Browser::open("about:blank").await;
    let cluster = three_nodes().start().await;
    members_know_each_other(&cluster).await;
    page.visit(cluster.client(1).url()).await;
    page.shows("header", &["3 of 3 reachable", "live"]).await;

    cluster.kill_all();
    cluster.node(2).start();
    page.shows("header", &["no leader at node 2"]).await;
    cluster.node(3).start();
    page.shows("header", &["2 of 3 reachable", "live"]).await;

    // This page comes from a node that has not seen another member since its start.
    cluster.kill_all();
    cluster.node(2).start();
    cluster.node(2).alive(PATIENCE).await;
    page.visit(cluster.client(2).url()).await;
    page.shows("header", &["no leader at node 2"]).await;
    cluster.node(2).kill();
    [1, 3].into_iter().for_each(|id| cluster.node(id).start());
    page.shows("header", &["2 of 3 reachable", "live"]).await;
    page.shows("#problems", &["cluster remove 2", "This page came from node 2"]).await;

    let leader = cluster.client(cluster.leader_among(&[1, 3]).await);
    leader.delete("/v1/cluster/members/2", &json!({})).await.unwrap().ok();
    page.shows("#problems", &["has been removed from the cluster", "open the console at", leader.url()])
        .await;
    assert!(!page.text("body").await.contains("no node is responding"));
    page.assert_no_errors().await;
}

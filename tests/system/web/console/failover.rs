//! Nodes fail while the console is open.

use holdfast_tests::{Cluster, PATIENCE, eventually};
use serde_json::json;
use test_support::TcpProxy;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::browser::{Browser, ENTER};
use super::{END_HOLD, attempt, three_nodes};

/// Keeps each text that the header shows in `headers`.
const RECORD_HEADERS: &str = "(header => {
    window.headers = [];
    const record = () => headers.push(header.textContent);
    new MutationObserver(record).observe(header, {subtree: true, childList: true, characterData: true});
})(document.querySelector('header'))";

/// The id of the node from which the console is live.
async fn live_node(page: &Browser) -> u64 {
    eventually(PATIENCE, "the console is live", async || {
        page.text("#freshness").await.split_once("from node ")?.1.trim().parse().ok()
    })
    .await
}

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
    let in_use = live_node(&page).await;
    others.iter().for_each(|id| cluster.node(*id).pause());
    page.shows("header", &["no node is responding", " old"]).await;
    others.iter().filter(|id| **id != in_use).for_each(|id| cluster.node(*id).kill());
    cluster.node(in_use).resume();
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
async fn the_console_outlives_its_node_across_restarts_until_that_node_is_removed() {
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
    page.shows("#attention", &[cluster.client(2).url(), "still catching up after startup"]).await;
    page.shows_lock("any", &["still catching up after startup"]).await;
    cluster.node(2).kill();
    [1, 3].into_iter().for_each(|id| cluster.node(id).start());
    page.shows("header", &["2 of 3 reachable", "live"]).await;
    page.shows("#problems", &["cluster remove 2", "This page came from node 2"]).await;

    let leader = cluster.client(cluster.leader_among(&[1, 3]).await);
    leader.delete("/v1/cluster/members/2", &json!({})).await.unwrap().ok();
    page.shows("#problems", &["gets no data", leader.url(), "cannot read them", "open the console on"]).await;
    assert!(!page.text("body").await.contains("no node is responding"));
    page.assert_no_errors().await;
}

#[tokio::test]
async fn the_console_blames_no_untried_node_and_gives_no_age_for_another_nodes_stale_data() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let page = Browser::open("about:blank").await;
    let cluster = three_nodes().start().await;
    members_know_each_other(&cluster).await;
    let home = cluster.others(cluster.leader().await)[0];
    page.visit(cluster.client(home).url()).await;
    page.shows("header", &["3 of 3 reachable", "live"]).await;

    page.value(RECORD_HEADERS).await;
    cluster.node(home).pause();
    page.shows("header", &["2 of 3 reachable", "live"]).await;
    let headers: Vec<String> = serde_json::from_value(page.value("headers").await).unwrap();
    assert!(headers.iter().all(|text| !text.contains("no node is responding")), "{headers:#?}");

    let in_use = live_node(&page).await;
    let last = cluster.others(home).into_iter().find(|id| *id != in_use).unwrap();
    [home, in_use].into_iter().for_each(|id| cluster.node(id).kill());
    page.shows("header", &[&format!("no leader at node {last}"), "out of date"]).await;
    page.assert_no_errors().await;
}

#[tokio::test]
async fn a_console_behind_an_unlisted_load_balancer_still_reports_an_outage() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let page = Browser::open("about:blank").await;
    let cluster = three_nodes().start().await;
    members_know_each_other(&cluster).await;
    let balancer = TcpProxy::start(cluster.node(1).addresses().client).await;
    page.visit(&format!("http://{}", balancer.addr())).await;
    page.shows("header", &["3 of 3 reachable", "live"]).await;

    [2, 3].into_iter().for_each(|id| cluster.node(id).kill());
    page.shows("#problems", &["has no leader", "page_urls", "What to do: start node 2 and node 3"]).await;
    page.shows("header", &["no leader at node 1", " old"]).await;

    drop(balancer);
    page.shows("#problems", &["gets no data", "cannot read them", "page_urls", "open the console on"]).await;
    page.assert_no_errors().await;
}

#[tokio::test]
async fn the_console_does_not_take_a_forming_cluster_or_a_starting_node_for_a_removal() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let page = Browser::open("about:blank").await;
    let cluster = three_nodes().start().await;
    members_know_each_other(&cluster).await;
    page.visit(cluster.client(1).url()).await;
    page.shows("header", &["3 of 3 reachable", "live"]).await;

    cluster.kill_all();
    // Like a node that is opening its data directory, this responds with 503 and without CORS headers.
    let starting = TcpListener::bind(cluster.node(2).addresses().client).await.unwrap();
    let responding = tokio::spawn(async move {
        while let Ok((mut stream, _)) = starting.accept().await {
            tokio::spawn(async move {
                let _ = stream.read(&mut [0; 4096]).await;
                let _ = stream
                    .write_all(b"HTTP/1.1 503 Unavailable\r\nconnection: close\r\ncontent-length: 0\r\n\r\n")
                    .await;
            });
        }
    });
    std::fs::remove_dir_all(cluster.node(1).data_dir()).unwrap();
    cluster.node(1).start();
    page.shows(
        "#problems",
        &["has no leader", cluster.client(2).url(), "cannot read them", "the cluster cannot start"],
    )
    .await;
    let text = page.text("body").await;
    assert!(!text.contains("removed") && !text.contains("reject"), "{text}");
    page.assert_no_errors().await;
    responding.abort();
}

#[tokio::test]
async fn the_console_of_a_removed_node_that_is_still_running_reports_no_outage() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let page = Browser::open("about:blank").await;
    let cluster = three_nodes().start().await;
    members_know_each_other(&cluster).await;
    let leader = cluster.leader().await;
    let home = cluster.others(leader)[0];
    page.visit(cluster.client(home).url()).await;
    page.shows("header", &["3 of 3 reachable", "live"]).await;

    cluster.client(leader).delete(&format!("/v1/cluster/members/{home}"), &json!({})).await.unwrap().ok();
    page.shows("#problems", &[&format!("node {home} was removed"), "open the console at"]).await;
    assert!(!page.text("body").await.contains("no leader"));
    page.assert_no_errors().await;
}

//! The console behind the load balancers of docs/operate/load-balancer.md.

use holdfast_tests::{PATIENCE, eventually};
use test_support::require_program;

use super::browser::{Browser, ENTER};
use super::failover::members_know_each_other;
use super::{END_HOLD, attempt, three_nodes};
use crate::web::load_balancers::{Balancer, blocks, haproxy, nginx};

async fn visit(page: &Browser, balancer: &Balancer) {
    let is_ready = async || balancer.client.get("/readyz").await.ok().filter(|response| response.is_ok());
    eventually(PATIENCE, "the load balancer is ready", is_ready).await;
    page.visit(balancer.client.url()).await;
}

#[tokio::test]
async fn the_console_works_behind_nginx_and_says_when_its_script_cannot_load() {
    let Some((_, program)) = require_program("chromedriver").zip(require_program("nginx")) else { return };
    let page = Browser::open("about:blank").await;
    let cluster = three_nodes().start().await;
    let nodes = [1, 2, 3].map(|id| cluster.node(id).addresses().client);
    cluster.retrying_client(0).acquire(&attempt("jobs/nightly", "a")).await.ok();

    let mut files = blocks("nginx");
    let documented = nginx(&program, &files, &nodes);
    visit(&page, &documented).await;
    page.shows("header", &["3 of 3 reachable", "live"]).await;
    assert_eq!(page.count("#unloaded").await, 0);
    page.shows_lock("jobs/nightly", &["held by a"]).await;
    page.activate(END_HOLD).await;
    page.write("through nginx").await;
    page.press(ENTER).await;
    page.shows("#detail", &["History", "through nginx"]).await;
    page.assert_no_errors().await;

    files[0] = files[0].replace("proxy_set_header Host", "# proxy_set_header Host");
    let without_host = nginx(&program, &files, &nodes);
    visit(&page, &without_host).await;
    page.shows("#problems", &["script has not loaded", "Host"]).await;
}

#[tokio::test]
async fn the_console_behind_haproxy_names_an_outage_first() {
    let Some((_, program)) = require_program("chromedriver").zip(require_program("haproxy")) else { return };
    let page = Browser::open("about:blank").await;
    let cluster = three_nodes().start().await;
    members_know_each_other(&cluster).await;
    let nodes = [1, 2, 3].map(|id| cluster.node(id).addresses().client);
    let balancer = haproxy(&program, &blocks("haproxy")[0], &nodes);
    visit(&page, &balancer).await;
    page.shows("header", &["3 of 3 reachable", "live"]).await;

    [2, 3].into_iter().for_each(|id| cluster.node(id).kill());
    page.shows("#problems .bad li", &["Cluster", "is unavailable at", balancer.client.url(), "status 503"])
        .await;
    page.shows("#problems", &[cluster.client(1).url(), "cannot read them", "holdfast cluster status"]).await;
    assert!(!page.text("body").await.contains("removed"));
    page.assert_no_errors().await;
}

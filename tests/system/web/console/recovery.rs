//! The cluster is replaced by `holdfast recover` while the console is open.

use holdfast_tests::{Cluster, PATIENCE};
use test_support::TcpProxy;

use super::browser::Browser;
use super::three_nodes;
use crate::storage::backups::{json_output, run};

/// Three nodes, and a load balancer that leads to node 2, which is going to be the survivor.
struct Site {
    cluster: Cluster,
    balancer: TcpProxy,
}

impl Site {
    async fn start() -> Self {
        let cluster = three_nodes().make();
        let balancer = TcpProxy::start(cluster.node(2).addresses().client).await;
        let site = Self { cluster, balancer };
        site.cluster.ids().into_iter().for_each(|id| site.start_node(id));
        site.cluster.ready().await;
        site
    }

    fn node_url(&self, id: u64) -> String {
        self.cluster.client(id).url().to_owned()
    }

    fn balancer_url(&self) -> String {
        format!("http://{}", self.balancer.addr())
    }

    fn start_node(&self, id: u64) {
        let urls = [self.balancer_url(), self.node_url(1), self.node_url(2), self.node_url(3)];
        self.cluster.node(id).start_with_variable("HOLDFAST_PAGE_URLS", &urls.join(","));
    }

    /// Stops all nodes, and makes node 2 a new cluster without starting it.
    fn recover(&self) {
        self.cluster.kill_all();
        let directory = self.cluster.node(2).data_dir().to_str().unwrap();
        json_output(&run(&["recover", "--node-id=2", "--data-dir", directory, "--yes", "--json"]));
    }

    async fn start_survivor(&self) {
        self.start_node(2);
        self.cluster.node(2).ready(PATIENCE).await;
    }

    async fn assert_points_to_the_survivor(&self, page: &Browser) {
        let survivor = self.node_url(2);
        page.shows("#problems", &["Another cluster now responds at", &survivor, "keep the old nodes down"])
            .await;
        assert_eq!(page.count(&format!("#problems a[href^='{survivor}/ui']")).await, 1);
        page.shows("header", &["unknown", "another cluster responds"]).await;
        for fragment in ["page=locks", "page=cluster", "page=events", "lock=any", "page=overview"] {
            page.go(fragment).await;
            let text =
                page.value("document.title + document.body.textContent").await.to_string().to_lowercase();
            for words in ["start node", "start the nodes", "no leader at node"] {
                assert!(!text.contains(words), "{fragment} says {words:?}: {text}");
            }
        }
        page.assert_no_errors().await;
    }
}

async fn open(url: String) -> Browser {
    let page = Browser::open(&url).await;
    page.shows("header", &["3 of 3 reachable", "live"]).await;
    page
}

async fn assert_follows_the_survivor(page: &Browser) {
    page.shows("header", &["1 of 1 reachable", "live"]).await;
    let problems = page.text("#problems").await;
    assert!(!problems.contains("old nodes") && !problems.contains("start node"), "{problems}");
    page.assert_no_errors().await;
}

#[tokio::test]
async fn after_a_recovery_the_console_follows_the_survivor_or_links_to_it() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let site = Site::start().await;
    let (lost, survivor, balanced) =
        tokio::join!(open(site.node_url(1)), open(site.node_url(2)), open(site.balancer_url()));

    [1, 3].into_iter().for_each(|id| site.cluster.node(id).kill());
    lost.shows("#problems", &["has no leader", "What to do: start node 1 and node 3"]).await;
    site.recover();
    site.start_survivor().await;

    assert_follows_the_survivor(&survivor).await;
    assert_follows_the_survivor(&balanced).await;
    site.assert_points_to_the_survivor(&lost).await;

    // An old node is started by mistake, and then the survivor is restarted.
    site.start_node(1);
    site.cluster.node(2).kill();
    survivor.shows("#problems", &[&site.node_url(1), "reports no leader", "keep the old nodes down"]).await;
    assert_eq!(survivor.count("#problems a").await, 0);
    assert!(!survivor.text("#problems").await.contains("open the console"));
    site.start_survivor().await;
    assert_follows_the_survivor(&survivor).await;
}

#[tokio::test]
async fn an_old_node_that_is_running_does_not_hide_a_recovery_from_the_console() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let site = Site::start().await;
    let (lost, survivor) = tokio::join!(open(site.node_url(1)), open(site.node_url(2)));

    // Node 3 serves stale reads only once it has had a leader. The pages then have no reason to leave it.
    site.recover();
    [1, 3].into_iter().for_each(|id| site.start_node(id));
    for page in [&lost, &survivor] {
        page.shows("header", &["2 of 3 reachable", "live"]).await;
    }
    site.cluster.node(1).kill();
    for page in [&lost, &survivor] {
        page.shows("header", &["no leader at node 3"]).await;
    }
    site.start_survivor().await;

    assert_follows_the_survivor(&survivor).await;
    site.assert_points_to_the_survivor(&lost).await;

    // The warning ends when the cluster that is shown has a leader again.
    site.cluster.node(2).kill();
    site.start_node(1);
    lost.shows("header", &["2 of 3 reachable", "live"]).await;
    assert!(!lost.text("#problems").await.contains("Another cluster"));
}

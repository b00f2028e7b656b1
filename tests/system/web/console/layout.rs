//! The layout holds up with long captions and on a small screen.

use holdfast_tests::Cluster;
use serde_json::json;

use super::browser::Browser;
use super::{attempt, hold, queue, three_nodes};

#[tokio::test]
async fn charts_stay_aligned_and_the_outage_banner_stays_small_on_a_phone() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let page = Browser::open("about:blank").await;
    let cluster = three_nodes().start().await;
    let leader = cluster.leader().await;
    page.visit(cluster.client(leader).url()).await;
    page.shows("#charts", &["0 grants"]).await;

    // One script sets the caption and measures, so that no refresh comes in between.
    let offset = "(([first, second]) => {
        first.querySelector('figcaption .quiet').textContent = 'a long caption '.repeat(10);
        const top = figure => figure.querySelector('.uplot').getBoundingClientRect().top;
        return top(first) - top(second);
    })(document.querySelectorAll('figure'))";
    assert_eq!(page.value(offset).await, 0);

    hold(&cluster.client(leader), &attempt("jobs/nightly-report", "reports-worker-7:4242")).await;
    page.go("page=locks").await;
    page.shows("#list", &["reports-worker-7"]).await;
    // Below 897 pixels the rows wrap, and from 1216 pixels the prefixes are beside the list.
    for width in [900, 1216] {
        page.set_width(width).await;
        let holder = page.value("document.querySelector('#list [data-label=Holder]').offsetWidth").await;
        assert!(holder.as_u64().unwrap() >= 150 && !page.overflows().await, "{holder} of {width} pixels");
    }

    page.become_a_phone().await;
    for (node, health) in cluster.others(leader).into_iter().zip(["degraded", "no leader"]) {
        cluster.node(node).kill();
        page.shows("header", &[health]).await;
        let bottom = "document.querySelector('#problems .banner').getBoundingClientRect().bottom";
        let share = page.value(&format!("{bottom} / innerHeight")).await.as_f64().unwrap();
        assert!(share < 0.25, "{health}: the header and the banner fill {share} of the screen");
        assert!(!page.overflows().await);
    }
    page.activate("#problems button").await;
    page.shows("#problems", &["no leader", "Holders", "What to do"]).await;
    page.assert_no_errors().await;
}

#[tokio::test]
async fn a_long_owner_does_not_break_the_names_of_its_locks_on_a_phone() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let page = Browser::open("about:blank").await;
    let cluster = Cluster::start(1).await;
    let client = cluster.client(1);
    let owner = "billing-worker-7d9f8b6c5-x2x9k:4242";
    for (lock, holder) in [("billing/monthly-export", owner), ("mail", owner), ("reports", "other")] {
        hold(&client, &attempt(lock, holder)).await;
    }
    queue(&client, attempt("reports", owner)).await;
    page.set_size(375, 667).await;
    page.visit(&format!("{}/ui#owner={owner}", client.url())).await;
    page.shows("#detail", &["2 holds and 1 wait"]).await;

    let lines = "[...document.querySelectorAll('#detail .name a')].map(name => name.getClientRects().length)";
    assert_eq!(page.value(lines).await, json!([1, 1, 1]));
    assert!(!page.overflows().await);
    page.assert_no_errors().await;
}

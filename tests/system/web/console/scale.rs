//! Many locks, and many events.

use std::time::Instant;

use holdfast_tests::Cluster;

use super::browser::Browser;
use super::{attempt, hold, hold_many, queue};

#[tokio::test]
async fn the_console_stays_small_and_correct_with_100_000_locks() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let cluster = Cluster::start(1).await;
    let client = cluster.client(1);
    let page = Browser::open(client.url()).await;
    page.shows("header", &["live"]).await;
    let begun = Instant::now();
    page.value("performance.clearResourceTimings(), performance.setResourceTimingBufferSize(100000)").await;
    for n in 0..5 {
        hold(&client, &attempt(&format!("lost/{n}"), "a").ttl_ms(100)).await;
    }
    page.shows("#totals", &["Lost\n5"]).await;
    hold_many(&client, "bulk", 100_000).await;
    hold(&client, &attempt("stuck", "a")).await;
    queue(&client, attempt("stuck", "b")).await;
    page.shows("#attention tbody", &["stuck"]).await;
    page.shows("#losses", &["lost/0 and others", "5"]).await;
    page.activate("#ranges [value='1h']").await;
    page.shows("#activity", &["1m per bar", "100,006 grants", "5 losses"]).await;
    page.go("page=events").await;
    page.shows("#events", &["queued stuck"]).await;
    assert_eq!(page.count("#events li").await, 200);
    assert!(page.count("*").await < 4_000);
    let reads =
        page.value("performance.getEntries().filter(it => it.name.includes('/v1/overview')).length").await;
    assert!(
        reads.as_u64().unwrap() <= begun.elapsed().as_secs() + 5,
        "{reads} reads in {:?}",
        begun.elapsed()
    );

    page.activate("[data-action=pause]").await;
    hold(&client, &attempt("unseen", "a")).await;
    page.go("page=locks").await;
    page.shows("#list-pages", &["50 of 100,007"]).await;
    page.go("page=events").await;
    assert!(!page.text("#events").await.contains("unseen"));
    page.activate("[data-action=pause]").await;
    page.shows("#events", &["acquired unseen"]).await;

    page.go("page=events&find=lost/").await;
    page.shows("#events", &["No lock events were found", "last 5,000 events, back to", "watch --since 0"])
        .await;

    page.go("page=overview&range=1h").await;
    page.press("/").await;
    page.write("bulk/777").await;
    page.shows("#activity", &["complete only for the last"]).await;
    page.activate("nav [href^='#page=locks']").await;
    page.shows("#list-pages", &["50 of 100 ", "Next page"]).await;
    page.activate("[data-action=nextPage]").await;
    page.shows("#list", &["bulk/77750", "bulk/77799"]).await;
    page.assert_no_errors().await;
}

//! The End forms say what will happen, and report what did.

use holdfast_tests::{Client, Cluster, PATIENCE, eventually};
use serde_json::json;

use super::browser::{Browser, ENTER, ESCAPE};
use super::failover::members_know_each_other;
use super::{END_HOLD, END_WAIT, LONG_MS, attempt, hold, hold_many, post, queue, three_nodes};

/// Delays the page's writes until `proceed()` is called.
const DELAY_WRITES: &str = "(send => {
    const delay = new Promise(resolve => window.proceed = resolve);
    window.fetch = async (url, options) => (options.method === 'POST' && await delay, send(url, options));
})(fetch)";

/// Fails the page's writes without sending them, which to the page looks like a lost response.
const LOSE_WRITES: &str = "(send => {
    window.fetch = (url, options) => options.method === 'POST' ? Promise.reject(new TypeError()) : send(url, options);
})(fetch)";

#[tokio::test]
async fn a_form_counts_the_waits_that_it_ends_and_always_reports_a_confirmed_request() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let cluster = Cluster::start(1).await;
    let client = cluster.client(1);
    let locks = json!([{"name": "a"}, {"name": "b"}]);
    post(&client, "/v1/acquire", json!({"owner": "job", "locks": locks, "ttl_ms": LONG_MS})).await;
    for owner in ["anonymous", "anonymous", "other", "anonymous"] {
        queue(&client, attempt("a", owner)).await;
    }
    let page = Browser::open(client.url()).await;
    page.shows_lock("a", &["4 waiting"]).await;
    page.activate(END_WAIT).await;
    page.shows("dialog", &["End all 3 waits of anonymous for a?", "This ends all 3 waits"]).await;
    page.write("strangers").await;
    page.press(ENTER).await;
    page.shows("#detail", &["You ended 3 waits of anonymous", "1 waiting"]).await;

    page.go("owner=job").await;
    page.activate("[data-action=endOwner]").await;
    page.shows("dialog", &["2 holds and 0 waits will end", "only after any lock-delay"]).await;

    assert_newer_holds_are_not_counted(&page, &client).await;

    page.shows_lock("a", &["End this hold"]).await;
    page.activate(END_HOLD).await;
    page.shows("dialog", &["It also holds b", "lock --also stops its job and releases all of them"]).await;
    page.value(DELAY_WRITES).await;
    page.write("hung").await;
    page.press(ENTER).await;
    page.press(ESCAPE).await;
    assert_eq!(page.count("dialog[open] #end-cancel:disabled").await, 1);
    page.go("page=locks").await;
    page.value("proceed()").await;
    page.shows("#hints", &["You ended the hold with fence", "on a."]).await;

    assert_a_retry_is_offered_only_until_the_hold_has_ended(&page, &client).await;
    page.assert_no_errors().await;
}

async fn assert_a_retry_is_offered_only_until_the_hold_has_ended(page: &Browser, client: &Client) {
    let lost = attempt("lost", "job");
    hold(client, &lost).await;
    page.shows_lock("lost", &["End this hold"]).await;
    page.activate(END_HOLD).await;
    page.value(LOSE_WRITES).await;
    page.write("hung").await;
    page.press(ENTER).await;
    page.shows("#end-error", &["may have been applied. You can retry it."]).await;
    client.release(&lost).await.unwrap().ok();
    page.shows("dialog", &["This has already ended", "may have been applied"]).await;
    assert!(!page.text("dialog").await.contains("retry"));
}

#[tokio::test]
async fn an_error_comes_into_view_with_the_buttons_on_a_phone() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let page = Browser::open("about:blank").await;
    let cluster = Cluster::start(1).await;
    let client = cluster.client(1);
    hold(&client, &attempt("billing/monthly-export", "billing-worker-7d9f8b6c5-x2x9k:4242")).await;
    queue(&client, attempt("billing/monthly-export", "billing-worker-7d9f8b6c5-m4k2p:4242")).await;
    page.set_size(375, 667).await;
    page.visit(client.url()).await;
    page.shows_lock("billing/monthly-export", &["End this hold"]).await;
    page.value(LOSE_WRITES).await;

    for (reason, error) in [(" ", "Enter a reason"), ("hung", "may have been applied")] {
        page.press(ESCAPE).await;
        page.activate(END_HOLD).await;
        page.focus("#reason").await;
        page.write(reason).await;
        page.press(ENTER).await;
        page.shows("#end-error", &[error]).await;
        for selector in ["#reason", "#end-error", "#end-cancel", "#end-confirm"] {
            assert!(page.is_in_view(selector).await, "{error}: {selector}");
        }
    }

    // Both stay in view when the content above them moves, as it does for a new warning.
    page.value("document.querySelector('dialog').scrollTo(0, 0)").await;
    assert!(page.is_in_view("#end-error").await && page.is_in_view("#end-confirm").await);
    page.assert_no_errors().await;
}

#[tokio::test]
async fn the_result_of_a_form_comes_into_view_on_a_long_page() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let page = Browser::open("about:blank").await;
    let cluster = Cluster::start(1).await;
    let client = cluster.client(1);
    for n in 1..=9 {
        hold(&client, &attempt("report", &format!("reader-{n}")).shared()).await;
    }
    page.set_size(375, 667).await;
    page.visit(&format!("{}/ui#lock=report", client.url())).await;
    page.activate(&format!("li:last-child {END_HOLD}")).await;
    page.focus("#reason").await;
    page.write("hung").await;
    page.press(ENTER).await;
    page.shows("#detail .banner", &["You ended the hold"]).await;
    assert!(page.is_in_view("#detail .banner").await);
    page.assert_no_errors().await;
}

async fn assert_newer_holds_are_not_counted(page: &Browser, client: &Client) {
    let seen = attempt("seen", "anonymous");
    hold(client, &seen).await;
    page.go("owner=anonymous").await;
    page.activate("[data-action=endOwner]").await;
    page.shows("dialog", &["\n1 hold and 0 waits will end"]).await;
    hold(client, &attempt("newer", "anonymous")).await;
    client.release(&seen).await.unwrap().ok();
    page.shows("dialog", &["\n0 holds and 0 waits will end"]).await;
    // The node lists only some of these, so the page cannot tell that all are newer.
    hold_many(client, "many", 150).await;
    page.shows("dialog", &["Up to 1 hold and 0 waits will end"]).await;
}

#[tokio::test]
async fn ending_all_holds_while_the_leader_fails_can_be_retried_and_spares_newer_holds() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let page = Browser::open("about:blank").await;
    let cluster = three_nodes().start().await;
    members_know_each_other(&cluster).await;
    let leader = cluster.leader().await;
    let (client, survivor) = (cluster.client(leader), cluster.client(cluster.others(leader)[0]));
    hold_many(&client, "bulk", 5_000).await;
    page.visit(&format!("{}/ui#owner=anonymous", client.url())).await;
    page.shows("header", &["3 of 3 reachable", "live"]).await;
    page.activate("[data-action=endOwner]").await;
    page.write("dead").await;
    let newer = hold(&client, &attempt("newer", "anonymous")).await;

    // The leader dies as soon as the first hold has ended.
    let kill = async {
        while client.lock("bulk/00000").await.unwrap().held_fence().is_some() {}
        cluster.node(leader).kill();
    };
    tokio::time::timeout(PATIENCE, async { tokio::join!(page.press(ENTER), kill) }).await.unwrap();
    page.shows("#end-error", &["not confirmed, but may have been applied"]).await;
    page.shows("header", &["2 of 3 reachable", "live"]).await;
    page.activate("#end-confirm").await;
    page.shows("#detail", &["You ended", "may have ended more", "has 1 hold and 0 waits"]).await;
    let fence =
        eventually(PATIENCE, "the lock is read", async || survivor.lock("newer").await.ok()?.held_fence());
    assert_eq!(fence.await, newer);
    page.assert_no_errors().await;
}

//! The questions that an on-call operator asks, and the actions that follow.

use holdfast_tests::{Client, Cluster};
use serde_json::json;

use super::browser::{Browser, ENTER, ESCAPE, TAB};
use super::{END_HOLD, END_WAIT, LONG_MS, attempt, hold, post, queue, stand_by};
use crate::locks::periods;
use crate::observability::overview::typed;

#[tokio::test]
async fn the_console_explains_a_stuck_lock_and_ends_its_hold_by_keyboard() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let cluster = Cluster::start(1).await;
    let client = cluster.client(1);
    let holder = attempt("nightly", "worker-1").metadata(json!({"ticket": 9_007_199_254_740_993_u64}));
    let fence = format!("fence {}", hold(&client, &holder).await);
    let next = queue(&client, attempt("nightly", "worker-2")).await;
    let last = queue(&client, attempt("nightly", "worker-5")).await;
    hold(&client, &attempt("feeds/7", "worker-9").ttl_ms(100)).await;
    let page = Browser::open(client.url()).await;

    // Is the cluster healthy? What is stuck, and why?
    page.shows("header", &["ok", "leader: node 1", "1 of 1 reachable", "live"]).await;
    page.shows("#attention", &["nightly", "worker-1", "s\t2"]).await;
    page.shows("#losses", &["worker-9", "feeds/7"]).await;
    page.activate("#attention a").await;
    page.shows(".why", &[&format!("held by worker-1 ({fence}); 2 waiting, and worker-2 is next.")]).await;
    // Who holds it, and since when? Who is waiting? Is the holder alive? What has changed?
    page.shows(
        "#detail",
        &["Holder", "worker-1", "not renewed yet", "held for", "since", "9007199254740993"],
    )
    .await;
    page.shows("#detail", &["Waiting", "1. worker-2", "next", "2. worker-5"]).await;
    client.renew(&holder).await.unwrap().ok();
    hold(&client, &attempt("other", "worker-7")).await;
    page.shows("#detail", &["renewed", "ago: the lease expires in"]).await;
    page.activate("nav [href='#page=events']").await;
    page.shows("#events", &["acquired other", "queued nightly · worker-5", "acquired nightly"]).await;
    page.activate("nav a").await;
    page.shows("#activity", &["3 grants", "0 refusals", "1 loss"]).await;
    assert_controls_have_names(&page).await;

    // Is it safe to force a release?
    page.activate("#attention a").await;
    page.shows("#detail:focus", &["End this hold"]).await;
    for key in [TAB, TAB, ENTER] {
        page.press(key).await;
    }
    page.shows(
        "dialog",
        &["worker-2 gets it immediately", "next renewal", "checks fencing tokens", &fence, "Reason"],
    )
    .await;
    assert_controls_have_names(&page).await;
    page.write(" ").await;
    page.press(ENTER).await;
    page.shows("#end-error", &["Enter a reason"]).await;
    page.write("it hangs").await;
    page.press(TAB).await;
    page.write("olga").await;
    page.shows(
        "#command",
        &[&format!("holdfast force-release nightly --{fence} --reason 'it hangs' --by olga")],
    )
    .await;
    page.press(ENTER).await;
    // Who did it?
    page.shows("#detail:focus", &["held by worker-2", "History", "worker-1 forced by olga: “it hangs”"])
        .await;
    assert_eq!(client.renew(&holder).await.unwrap().code(), "lease_forced");
    let second = next.await.unwrap().unwrap().ok().fence();

    page.shows(END_WAIT, &["End this wait"]).await;
    page.activate(END_WAIT).await;
    page.shows("dialog", &["Every wait of worker-5", "force-leave nightly --owner worker-5"]).await;
    page.write("wrong job").await;
    page.press(ENTER).await;
    page.shows("#detail", &["You ended the wait", "no waiters"]).await;
    assert_eq!(last.await.unwrap().unwrap().code(), "lease_forced");

    assert_an_open_form_spares_a_newer_hold(&page, &client, second).await;
    page.assert_no_errors().await;
}

async fn assert_an_open_form_spares_a_newer_hold(page: &Browser, client: &Client, seen: u64) {
    page.activate(END_HOLD).await;
    page.write("too late").await;
    post(client, "/v1/locks/nightly/force-release", json!({"fence": seen, "reason": "first"})).await;
    let newer = hold(client, &attempt("nightly", "worker-3")).await;
    page.shows(".why", &["held by worker-3"]).await;
    page.shows("dialog", &["has already ended", &format!("--fence {seen} ")]).await;
    assert_eq!(page.count("#end-confirm:disabled").await, 1);
    page.value("document.getElementById('end-form').requestSubmit()").await;
    page.shows("#end-error", &[&format!("fence {seen}")]).await;
    assert_eq!(client.lock("nightly").await.unwrap().held_fence(), Some(newer));
    page.press(ESCAPE).await;
    assert_eq!(page.count("dialog[open]").await, 0);
}

/// Looks at the tree that a screen reader gets.
async fn assert_controls_have_names(page: &Browser) {
    let roles = ["button", "link", "textbox", "searchbox", "image", "region", "dialog", "heading"];
    let tree = page.devtools("Accessibility.getFullAXTree", json!({})).await;
    let nodes = tree["nodes"].as_array().unwrap().iter();
    let controls: Vec<_> =
        nodes.filter(|node| roles.iter().any(|role| node["role"]["value"] == *role)).collect();
    assert!(controls.len() > 5);
    for control in controls {
        assert!(control["name"]["value"].as_str().is_some_and(|name| !name.is_empty()), "{control}");
    }
}

#[tokio::test]
async fn each_kind_of_lock_is_explained_in_its_own_words() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let cluster = Cluster::start(1).await;
    let client = cluster.client(1);
    let page = Browser::open(client.url()).await;
    page.shows("#attention", &["No lock is stuck"]).await;

    post(
        &client,
        "/v1/elections/dispatch/campaign",
        json!({"owner": "a", "value": {"at": "here"}, "ttl_ms": LONG_MS}),
    )
    .await;
    stand_by(&client, "dispatch", "b").await;
    page.shows_lock("dispatch", &["a leads this election", "Leader", r#"value {"at":"here"}"#, "Candidates"])
        .await;

    hold(&client, &attempt("imports", "a").permits(1, 5)).await;
    hold(&client, &attempt("imports", "b").permits(4, 5)).await;
    queue(&client, attempt("imports", "c").permits(2, 5)).await;
    queue(&client, attempt("imports", "d").permits(2, 5)).await;
    page.shows_lock(
        "imports",
        &[
            "5 of 5 permits",
            "needs 2 permits",
            "slot 0",
            "c keeps waiting",
            "slots 1-4",
            "c and 1 more get it",
        ],
    )
    .await;

    hold(&client, &attempt("report", "a").shared()).await;
    hold(&client, &attempt("report", "b").shared()).await;
    queue(&client, attempt("report", "c")).await;
    page.shows_lock("report", &["shared by 2 readers", "all readers must finish", "c keeps waiting"]).await;

    let many = json!({"owner": "e", "locks": [{"name": "free"}, {"name": "report"}], "wait_ms": LONG_MS});
    let waiter = client.clone();
    tokio::spawn(async move { post(&waiter, "/v1/acquire", many).await });
    page.shows_lock("free", &["multiple locks", "The lock is free", "also needs report"]).await;

    let run = attempt("daily", "a").once_ms(86_400_000);
    hold(&client, &run).await;
    page.shows_lock("daily", &["Holder", "held for", "runs once per period"]).await;
    assert_eq!(page.text("#detail-title .tag").await, "once per period");
    queue(&client, attempt("daily", "b").once_ms(86_400_000)).await;
    page.shows("#detail", &["held for", "1. b", "standby"]).await;
    assert_explanations_end_with(&page, &client, "daily", ["b is next.", "1 waiter is ahead of you."]).await;
    post(&client, "/v1/locks/daily/release", json!({"token": run.token, "done": true})).await;
    page.shows("#detail", &["was completed by a", "may start in 23h", "History", "a released"]).await;
    page.shows("#detail", &["run completed"]).await;

    let failed = attempt("weekly", "a").once_ms(86_400_000);
    hold(&client, &failed).await;
    post(&client, "/v1/locks/weekly/release", json!({"token": failed.token})).await;
    page.shows_lock("weekly", &["a released", "run incomplete"]).await;

    assert_a_late_run_does_not_count_for_the_next_period(&page, &client).await;
    assert_a_run_past_its_period_is_not_called_hung(&page, &client).await;

    let printer = attempt("printer", "a").delay_ms(300_000);
    hold(&client, &printer).await;
    page.shows_lock("printer", &["free after a delay of 5m"]).await;
    post(&client, "/v1/locks/printer/renew", json!({"token": printer.token, "ttl_ms": 100})).await;
    page.shows("#detail", &["asked for a delay", "History", "a expired"]).await;

    hold(&client, &attempt("bounded", "a").max_hold_ms(LONG_MS / 3)).await;
    page.shows_lock("bounded", &["near its maximum hold"]).await;

    let session = post(&client, "/v1/sessions", json!({"owner": "keeper", "ttl_ms": LONG_MS})).await;
    post(
        &client,
        "/v1/locks/part/acquire",
        json!({"session": session["id"], "session_token": session["token"]}),
    )
    .await;
    page.shows_lock("part", &["in session"]).await;
    page.activate("#detail a").await;
    page.shows("#detail", &["Session", "keeper keeps these locks with one renewal", "part"]).await;
    page.go("page=sessions").await;
    page.shows("#sessions", &["keeper", "opened or renewed", "1"]).await;

    assert_a_dead_host_is_not_confused_with_others(&page, &client).await;
    page.assert_no_errors().await;
}

/// Checks that the console and `holdfast why` draw no conclusion after these facts.
async fn assert_explanations_end_with(page: &Browser, client: &Client, lock: &str, ends: [&str; 2]) {
    let why = typed(client.url(), &format!("why {lock}")).await.ok();
    for (text, end) in [&*page.text(".why").await, why.lines().next().unwrap()].into_iter().zip(ends) {
        assert!(text.ends_with(end), "{text}");
    }
}

async fn assert_a_late_run_does_not_count_for_the_next_period(page: &Browser, client: &Client) {
    periods::run(client, "late", periods::PERIOD_MS, true).await;
    page.shows_lock("late", &["The job was last done by"]).await;
    assert_explanations_end_with(page, client, "late", [" ago."; 2]).await;
}

async fn assert_a_run_past_its_period_is_not_called_hung(page: &Browser, client: &Client) {
    hold(client, &attempt("overrun", "a").once_ms(2)).await;
    page.shows_lock("overrun", &["overrun", "held by a", "held for"]).await;
    assert_explanations_end_with(page, client, "overrun", ["no waiters."; 2]).await;
}

async fn assert_a_dead_host_is_not_confused_with_others(page: &Browser, client: &Client) {
    for (lock, owner) in [("before", "dead:2"), ("earlier", "dead"), ("foreign", "dead-2:1")] {
        hold(client, &attempt(lock, owner).ttl_ms(100)).await;
    }
    hold(client, &attempt("readers", "healthy:1").shared()).await;
    assert_eq!(client.acquire(&attempt("readers", "writer:1")).await.unwrap().code(), "held");
    for (lock, owner) in [("crashed", "dead:1"), ("readers", "dead:1"), ("similar", "dead-2:1")] {
        hold(client, &attempt(lock, owner).shared().ttl_ms(30_000).max_hold_ms(LONG_MS)).await;
    }
    page.go("page=overview").await;
    page.shows("#losses", &["Last to lose", "dead\tbefore and others\t2 locks", "dead-2"]).await;
    page.activate("#losses td button").await;
    page.shows("#losses", &["dead\tbefore, earlier Show fewer"]).await;

    page.shows_lock("crashed", &["overdue, not renewed for", "of 30s: the lease expires in"]).await;
    page.go("owner=dead").await;
    page.shows("#detail", &["crashed", "overdue"]).await;
    page.go("page=overview").await;
    page.shows("#attention", &["Expiring in", "dead\tcrashed and others\t2 holds", "dead-2"]).await;
    page.activate("#attention [href*=overdue]").await;
    page.shows("#board", &["are held by dead", "crashed", "readers\t2 holders at least 1 overdue"]).await;
    assert_eq!(page.count("#list tbody tr").await, 2);
    page.go("page=locks&find=readers").await;
    page.shows("#list tbody tr", &["readers"]).await;
    let expiry = page.text("#list td:last-child").await;
    assert!(expiry.ends_with('s') && !expiry.contains('m'), "the healthy reader has minutes left: {expiry}");
    let listed = typed(client.url(), "list --contended").await.ok();
    assert!(listed.contains("2 holders, at least 1 overdue"), "{listed}");
}

//! Searches find what matches, and long lists keep their position and their counts.

use std::process::Stdio;

use holdfast_tests::{Cluster, PATIENCE, Setup, holdfast};
use serde_json::json;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

use super::browser::{Browser, ENTER};
use super::{END_HOLD, LONG_MS, attempt, hold, hold_many, post, queue};
use crate::storage::backups::{back_up, json_output, restore_node};

/// Types into the search field of a page.
async fn type_search(page: &Browser, fragment: &str, text: &str) {
    page.go(fragment).await;
    page.focus("#find").await;
    page.write(text).await;
}

#[tokio::test]
async fn a_search_opens_an_exact_name_and_otherwise_shows_its_matches() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let cluster = Cluster::start(1).await;
    let client = cluster.client(1);
    for (lock, owner) in [("jobs/nightly-report", "worker-7:1"), ("my report", "jobs:1"), ("report", "b")] {
        hold(&client, &attempt(lock, owner)).await;
    }
    let page = Browser::open(client.url()).await;
    page.shows("header", &["live"]).await;

    for (text, selector, shown) in [
        ("nightly-report", "#list", "jobs/nightly-report"),
        ("worker", "#list", "jobs/nightly-report"),
        (" nightly ", "#list", "jobs/nightly-report"),
        (" jobs/nightly-report ", "#detail", "held by worker-7:1"),
        ("report", "#detail", "held by b"),
        ("jobs/nightly-report\t", "#detail", "held by worker-7:1"),
        ("worker-7", "#detail", "worker-7 has 1 hold"),
        // The owner with this name must not hide the lock that contains it.
        ("jobs", "#list", "jobs/nightly-report"),
        (" report", "#list", "my report"),
    ] {
        type_search(&page, "page=locks&filter=stuck", text).await;
        page.press(ENTER).await;
        page.shows(selector, &[shown]).await;
    }
    assert_eq!(page.count("#list tbody tr").await, 1, "a space counts if something matches with it");
    for (kind, part) in [("lock", "nightly"), ("owner", "worker")] {
        page.go(&format!("{kind}={part}")).await;
        page.shows("#detail", &[&format!("No {kind} with exactly this name"), "jobs/nightly-report"]).await;
    }

    type_search(&page, "page=locks", "backup").await;
    page.shows("#hints", &["Free locks are only found by their full name"]).await;
    page.activate("#hints a").await;
    page.shows("#detail", &["under this exact name", "only found by their full name"]).await;

    type_search(&page, "page=events", " nightly ").await;
    page.shows("#hints", &["match nightly."]).await;
    page.shows("#events", &["acquired jobs/nightly-report"]).await;
    type_search(&page, "page=overview", "nightly").await;
    page.shows("#matches", &["jobs/nightly-report", "worker-7:1"]).await;
    page.activate("#totals [href*=stuck]").await;
    page.shows("#list", &["No matching locks"]).await;
    page.activate("[data-action=showAll]").await;
    page.shows("#list", &["jobs/nightly-report", "my report"]).await;

    assert_typing_does_not_undo_the_next_action(&page).await;
    page.assert_no_errors().await;
}

async fn assert_typing_does_not_undo_the_next_action(page: &Browser) {
    let click = |selector| format!("document.querySelector('{selector}').click()");
    let (list, row, lock) = ("page=locks&find=my", "#list a", "lock=my%20report");
    let press_row =
        "document.querySelector('#list a').dispatchEvent(new Event('mousedown', { bubbles: true }))";
    for (start, control, text, action, end) in [
        (list, row, "", "find.form.requestSubmit()".to_owned(), "page=locks"),
        (list, row, "my r", press_row.to_owned(), list),
        (list, row, "my r", click(row), lock),
        (lock, END_HOLD, "my r", click(END_HOLD), lock),
    ] {
        page.go("page=cluster").await;
        page.go(start).await;
        page.focus(control).await;
        // One script types and acts, so that the search cannot start in between. Its timer fires after that of the search.
        let script = format!(
            "(find => new Promise(done => {{
                find.value = '{text}';
                find.dispatchEvent(new Event('input'));
                {action};
                setTimeout(() => done(location.hash), 300);
            }}))(document.querySelector('#find'))"
        );
        assert_eq!(page.value(&script).await, format!("#{end}"), "{action}");
    }
    assert_eq!(page.count("dialog[open]").await, 1);
}

#[tokio::test]
async fn a_search_opens_an_owner_only_if_it_has_all_the_matching_locks() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let cluster = Cluster::start(1).await;
    let client = cluster.client(1);
    for n in 1..=3 {
        hold(&client, &attempt("pool", &format!("billing:{n}")).permits(1, 3)).await;
    }
    for owner in ["mailer:1", "mailer:2", "waiter:1"] {
        queue(&client, attempt("pool", owner).permits(1, 3)).await;
    }
    for lock in ["billing/run", "billing/export", "mailer/run"] {
        hold(&client, &attempt(lock, "other")).await;
    }
    // This owner has more holds than one response can list.
    hold_many(&client, "bulk", 1_050).await;
    let page = Browser::open(client.url()).await;
    page.shows("header", &["live"]).await;

    // The list appears first in any case, so this asks for the decision that follows it.
    for (text, opened) in [
        ("billing", json!(false)),
        ("mailer", json!(false)),
        ("billing:1", json!("#owner=billing%3A1")),
        ("waiter", json!("#owner=waiter")),
        ("anonymous", json!("#owner=anonymous")),
    ] {
        let find = format!("reads => reads.findExact('{text}', new AbortController().signal)");
        assert_eq!(page.value(&format!("import('/ui/js/reads.js').then({find})")).await, opened, "{text}");
    }
}

#[tokio::test]
async fn the_events_of_a_restored_cluster_are_listed_by_the_console_and_by_watch() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let (old, new) = (Cluster::start(1).await, Setup::nodes(1).make());
    hold(&old.client(1), &attempt("before", "a")).await;
    let file = old.directory().join("backup");
    json_output(&back_up(old.client(1).url(), &file));
    old.kill_all();
    restore_node(&file, &new, 1, &[]);
    new.start_all();
    new.ready().await;
    let client = new.client(1);
    hold(&client, &attempt("after", "b")).await;

    let page = Browser::open(&format!("{}/ui#page=events", client.url())).await;
    page.shows("#events", &["acquired after", "acquired before"]).await;
    assert!(!page.text("#events").await.contains("missed"));
    page.go("page=events&find=before").await;
    page.shows("#events", &["acquired before"]).await;
    page.assert_no_errors().await;

    let mut command = Command::new(holdfast());
    command.args(["watch", "--since", "0", "--endpoints", client.url()]);
    let mut watch = command.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    for expected in ["reset", "acquired  before", "acquired  after"] {
        let line = tokio::time::timeout(PATIENCE, lines.next_line()).await.unwrap().unwrap().unwrap();
        assert!(line.contains(expected), "{line}");
    }
}

#[tokio::test]
async fn long_lists_keep_their_position_and_say_what_they_leave_out() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let cluster = Setup::nodes(1).with_redis().start().await;
    let client = cluster.client(1);
    hold_many(&client, "bulk", 150).await;
    let page = Browser::open(client.url()).await;
    page.go("page=locks").await;
    for first in ["bulk/00000", "bulk/00050"] {
        page.shows("#list tbody tr", &[first]).await;
        page.activate("[data-action=nextPage]").await;
    }
    page.shows("#list tbody tr", &["bulk/00100"]).await;
    page.command("/refresh", json!({})).await;
    page.shows("#list tbody tr", &["bulk/00100"]).await;
    page.activate("#list a").await;
    page.shows("#detail", &["bulk/00100"]).await;
    page.command("/back", json!({})).await;
    page.shows("#list tbody tr", &["bulk/00100"]).await;
    page.activate("[data-action=previousPage]").await;
    page.shows("#list tbody tr", &["bulk/00050"]).await;
    page.activate("th [value=name]").await;
    page.shows("#list tbody tr", &["bulk/00149"]).await;

    for _ in 0..50 {
        post(&client, "/v1/sessions", json!({"owner": "early", "ttl_ms": LONG_MS})).await;
    }
    let last = post(&client, "/v1/sessions", json!({"owner": "late", "ttl_ms": LONG_MS})).await;
    page.go("page=sessions").await;
    page.activate("#sessions [data-action=nextPage]").await;
    page.shows("#sessions", &["late"]).await;
    page.activate("#sessions a").await;
    page.shows("#detail", &["late keeps"]).await;
    let end = format!("/v1/sessions/{}/force-end", last["id"].as_str().unwrap());
    post(&client, &end, json!({"reason": "test"})).await;
    page.shows("#detail", &["This session has expired or was closed"]).await;
    page.command("/back", json!({})).await;
    page.shows("#sessions", &["No sessions are left on this page", "Previous page"]).await;

    let mut connections = Vec::new();
    for n in 0..130 {
        let mut connection = cluster.node(1).redis().await;
        assert_eq!(connection.pipeline(&[format!("CLIENT SETNAME web-{n}")]).await, "[OK]");
        connections.push(connection);
    }
    page.go("page=redis").await;
    page.shows("#redis", &["Clients", "and 120 more"]).await;
    page.assert_no_errors().await;
}

#[tokio::test]
async fn a_redis_prefix_has_a_link_only_if_the_api_can_select_it() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let cluster = Setup::nodes(1).with_redis().start().await;
    let mut redis = cluster.node(1).redis().await;
    // The API replaces each invalid byte with three bytes, which makes this prefix longer than a name may be.
    let long = [b"long".as_slice(), &[0xff; 200], b":1"].concat();
    for key in [b"bin\xff\x00:1", long.as_slice(), b"raw\xff:1"] {
        assert_eq!(redis.call(&[b"SET", key, b"value"]).await, "OK");
    }
    let page = Browser::open(&format!("{}/ui#page=redis", cluster.client(1).url())).await;
    page.shows("#redis", &["long\u{fffd}", "bin\u{fffd}U+0000:", "raw\u{fffd}:"]).await;
    let links = "[aria-label='Keys by prefix'] td a";
    assert_eq!(page.count(links).await, 1);
    page.activate(links).await;
    page.shows("#redis", &["Showing only keys that start with raw\u{fffd}:", "other keys"]).await;
    page.assert_no_errors().await;
}

//! Problems that sampling the locks would miss. The console, `top` and `list` must all find them.

use holdfast_tests::{Client, Cluster, Setup};
use serde_json::json;

use super::browser::{Browser, ENTER, ESCAPE, TAB};
use super::{END_HOLD, LONG_MS, attempt, hold, hold_many, post, queue, stand_by};
use crate::observability::overview::typed;

/// Asserts that every view ranks this lock first, and that none reports an all-clear.
async fn assert_found(page: &Browser, client: &Client, lock: &str, words: &[&str]) {
    page.shows("#attention tbody tr", &[&[lock], words].concat()).await;
    assert_eq!(page.count("#attention .good").await, 0);
    for (line, heading) in [("top --once --interval 100ms", "MOST CONTENDED"), ("list --contended", "NAME")] {
        let text = typed(client.url(), line).await.ok();
        let first = text.lines().skip_while(|line| !line.starts_with(heading)).nth(1);
        assert!(first.unwrap().starts_with(&format!("{lock} ")) && !text.contains("no waiters"), "{text}");
    }
}

#[tokio::test]
async fn the_longest_stuck_lock_is_listed_first_however_many_locks_are_healthy() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let page = Browser::open("about:blank").await;
    let cluster = Cluster::start(1).await;
    let client = cluster.client(1);
    page.visit(client.url()).await;
    page.shows("#attention .good", &["No lock is stuck"]).await;

    // A lost race needs no attention. A refusal sends no event, so the console has to poll.
    hold(&client, &attempt("backup", "db-1:7")).await;
    page.shows("#totals", &["Held\n1"]).await;
    assert_eq!(typed(client.url(), "lock backup --no-wait --owner db-2:9 -- true").await.status, 75);
    page.shows("#board", &["Refused\n1", "No lock is stuck"]).await;
    assert!(typed(client.url(), "list --waiting").await.ok().contains("list --contended"));

    // A machine that waits for a healthy scheduled job is the oldest waiter here, but never counts as stuck.
    hold(&client, &attempt("cron", "a").once_ms(LONG_MS)).await;
    queue(&client, attempt("cron", "b").once_ms(LONG_MS)).await;

    // The contended lock sorts behind thousands of others.
    hold_many(&client, "bulk", 2_050).await;
    hold(&client, &attempt("payroll-export", "a")).await;
    for n in 0..3 {
        queue(&client, attempt("payroll-export", &format!("waiter-{n}"))).await;
    }
    assert_found(&page, &client, "payroll-export", &["\t3\t"]).await;
    assert!(typed(client.url(), "list --waiting").await.ok().contains("payroll-export"));

    // The standbys of healthy elections are not stuck, and a longer queue that is younger comes second.
    for name in (0..55).map(|n| format!("election-{n}")) {
        post(&client, &format!("/v1/elections/{name}/campaign"), json!({"owner": "a", "ttl_ms": LONG_MS}))
            .await;
        stand_by(&client, &name, "standby").await;
    }
    hold(&client, &attempt("nightly-invoices", "billing-3:41")).await;
    for n in 0..10 {
        queue(&client, attempt("nightly-invoices", &format!("waiter-{n}"))).await;
    }
    page.shows("#attention", &["payroll-export", "nightly-invoices", "\t10\t"]).await;
    page.shows("#totals", &["Held", "2,109", "Waiting", "69", "56 on standby", "Refused", "1"]).await;
    assert_eq!(page.count("#attention tbody tr").await, 2);

    // A search is for a part of a name or of an owner, and its result says nothing about the other locks.
    for (text, shown) in [
        ("invoices", ["nightly-invoices", "billing-3"]),
        ("BILLING-3", ["nightly-invoices", "billing-3"]),
        ("bulk", ["2,050 locks checked", "none is stuck"]),
        ("nothing", ["No lock matches", "not shown"]),
    ] {
        page.focus("#find").await;
        page.write(text).await;
        page.shows("#hints", &[&format!("match {text}")]).await;
        page.shows("#attention", &shown).await;
        assert_eq!(page.count("#attention .good").await, 0, "{text}");
        page.activate("[data-action=showAll]").await;
    }

    assert_a_chart_shows_its_values_under_the_pointer(&page).await;

    page.go("page=locks").await;
    page.shows("#tree", &["All locks", "2,109 held", "bulk/", "2,050 held"]).await;
    let places = "[...document.querySelectorAll('#list th')].map(heading => heading.offsetLeft)";
    let before = page.value(places).await;
    page.activate("th [value=refused]").await;
    page.shows("#list tbody tr", &["backup"]).await;
    page.activate("th [value=name]").await;
    page.press(ENTER).await;
    page.shows("#list tbody tr", &["payroll-export"]).await;
    assert_eq!(page.value(places).await, before);
    page.activate("#tree [value='bulk/']").await;
    page.shows("#list tbody tr", &["bulk/02049"]).await;
    page.command("/refresh", json!({})).await;
    page.shows("#list tbody tr", &["bulk/02049"]).await;
    page.go("page=cluster").await;
    page.shows("#members", &["Node 1", "free of", "ms", "no TLS", "none", "no schedule"]).await;
    page.shows("#members", &["Lock table: ", " memory budget ("]).await;
    page.assert_no_errors().await;
}

async fn assert_a_chart_shows_its_values_under_the_pointer(page: &Browser) {
    page.shows("#charts", &["2,109 grants", ", still waiting"]).await;
    let chart = page.value("document.querySelector('.u-over')").await;
    let moves = json!([{"type": "pointerMove", "origin": chart, "x": -80, "y": 0}]);
    page.command("/actions", json!({"actions": [{"type": "pointer", "id": "mouse", "actions": moves}]}))
        .await;
    page.shows(".u-legend", &["grants", "0"]).await;
    assert_eq!(
        page.value(r"/\d\d:\d\d:\d\d/.test(document.querySelector('.u-legend').innerText)").await,
        true
    );
}

#[tokio::test]
async fn redis_locks_and_their_refusals_are_shown_like_native_locks() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let page = Browser::open("about:blank").await;
    let cluster = Setup::nodes(1).with_redis().start().await;
    let client = cluster.client(1);
    let (mut holder, mut rival) = (cluster.node(1).redis().await, cluster.node(1).redis().await);
    let takes = ["CLIENT SETNAME web-1:7", "SET job t NX PX 600000", "SELECT 1", "SETNX eternal t"];
    assert_eq!(holder.pipeline(&takes).await, "[OK, OK, OK, 1]");
    let polls = ["CLIENT SETNAME web-2:9", "SET job u NX", "SETNX job u", "SELECT 1", "SETNX eternal u"];
    assert_eq!(rival.pipeline(&polls).await, "[OK, nil, 0, OK, 0]");
    assert_eq!(client.acquire(&attempt("job", "web-2:9")).await.unwrap().code(), "held");

    page.visit(client.url()).await;

    page.shows("#totals", &["Held\n2", "Refused\n4"]).await;
    page.shows("#activity", &["2 grants", "4 refusals"]).await;
    page.shows_lock("job", &["by web-1:7", "3 refusals during this hold", "web-2:9"]).await;
    page.go("page=locks&filter=never_expires").await;
    page.shows("#list", &["eternal"]).await;
    assert_eq!(page.count("#list tbody tr").await, 1);
    let others = ["CLIENT SETNAME redis@2001:db8::5", "SETNX six t", "INCR counter"];
    assert_eq!(cluster.node(1).redis().await.pipeline(&others).await, "[OK, 1, 1]");
    page.shows_lock("counter", &["A Redis key with this name blocks the lock (no TTL)"]).await;
    page.shows_lock("six", &["All holds of redis@2001:db8::5\n"]).await;
    page.shows_lock("eternal (db 1)", &["1 refusal during this hold", "web-1:7", "never expires"]).await;

    page.activate("#detail a[href='#owner=web-1']").await;
    page.shows("#detail", &["web-1 has 2 holds"]).await;
    page.activate("[data-action=endOwner]").await;
    page.shows("dialog", &["1 Redis connection", "1 open connection"]).await;
    page.write("dead").await;
    page.press(ENTER).await;
    page.shows("#detail", &["You ended 2 holds"]).await;
    assert_eq!(rival.pipeline(&["SETNX eternal u", "SELECT 0", "SETNX job u"]).await, "[1, OK, 1]");
    rival.ask("FLUSHALL").await.has("HOLDFAST");
    assert_errors_are_listed_that_only_newer_nodes_count(&page).await;
    page.assert_no_errors().await;
}

/// Draws the Redis page with an older node before the real one.
async fn assert_errors_are_listed_that_only_newer_nodes_count(page: &Browser) {
    let draw = "async ({ redisView }) => {
        const redis = await (await fetch('/v1/redis/overview')).json();
        redis.nodes.unshift({ ...redis.nodes[0], id: 2, errors: { ERR: 0 } });
        return redisView(redis).at(-1).textContent;
    }";
    let errors = page.value(&format!("import('/ui/js/views/redis.js').then({draw})")).await.to_string();
    assert!(errors.contains("HOLDFAST") && errors.contains("rule of Holdfast"), "{errors}");
}

#[tokio::test]
async fn an_operator_ends_a_dead_hosts_holds_and_a_session_on_a_phone() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let page = Browser::open("about:blank").await;
    let cluster = Cluster::start(1).await;
    let client = cluster.client(1);
    for (lock, owner) in [("a", "web-1:10"), ("b", "web-1:11"), ("c", "web-10:10")] {
        hold(&client, &attempt(lock, owner)).await;
    }
    let (next, dead) =
        (queue(&client, attempt("a", "web-2:5")).await, queue(&client, attempt("c", "web-1:12")).await);
    page.become_a_phone().await;
    page.visit(client.url()).await;
    page.shows("#charts", &["3 grants"]).await;
    assert!(!page.overflows().await);
    page.shows_lock("a", &["All holds of web-1:10, or of the host web-1"]).await;
    page.activate("#detail a[href='#owner=web-1']").await;
    page.shows(
        "#detail",
        &["web-1 has 2 holds and 1 wait", "web-1:10", "web-1:11", "Waiting for", "web-1:12"],
    )
    .await;
    page.activate("[data-action=endOwner]").await;
    page.focus("#reason").await;
    page.write("dead").await;
    page.shows(
        "dialog",
        &["2 holds and 1 wait will end", "force-release-all web-1 --max-fence", "--reason dead"],
    )
    .await;
    assert!(!page.overflows().await);
    let newer = hold(&client, &attempt("d", "web-1:13")).await;
    page.press(ENTER).await;
    page.shows("#detail", &["You ended 2 holds and 1 wait of web-1", "has 1 hold and 0 waits"]).await;
    assert_eq!(client.lock("d").await.unwrap().held_fence(), Some(newer));
    assert_eq!(dead.await.unwrap().unwrap().code(), "lease_forced");
    next.await.unwrap().unwrap().ok();

    let session = post(&client, "/v1/sessions", json!({"owner": "keeper", "ttl_ms": LONG_MS})).await;
    post(
        &client,
        "/v1/locks/e/acquire",
        json!({"session": session["id"], "session_token": session["token"]}),
    )
    .await;
    page.shows_lock("e", &["not renewed yet", "in session"]).await;
    page.activate("#detail a").await;
    page.shows("#detail", &["Session", "opened or renewed", "End this session"]).await;
    page.activate("[data-action=endSession]").await;
    page.focus("#reason").await;
    page.write("hung").await;
    page.shows("dialog", &["1 hold and 0 waits will end", "holdfast session force-end"]).await;
    page.press(ENTER).await;
    page.shows("#detail", &["You ended session", "which held 1 lock"]).await;
    page.shows_lock("e", &["The lock is free", "forced by anonymous: “hung”"]).await;
    page.assert_no_errors().await;
}

#[tokio::test]
async fn the_dry_run_and_the_dialog_warn_about_a_live_process_on_the_same_host() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let page = Browser::open("about:blank").await;
    let cluster = Cluster::start(1).await;
    let client = cluster.client(1);
    let living = attempt("reports", "web-1:11");
    hold(&client, &living).await;
    hold(&client, &attempt("payouts", "web-1:10")).await;
    page.visit(client.url()).await;
    page.go("page=events").await;
    page.shows("#events", &["payouts"]).await;
    let age_ms = page.value("Date.now() - new Date(document.querySelector('.event time').dateTime)").await;
    assert!((0..LONG_MS).contains(&age_ms.as_u64().unwrap()));

    page.go("owner=web-1").await;
    page.shows("#detail", &["renewal not due yet"]).await;
    page.activate("[data-action=endOwner]").await;
    page.shows("dialog", &["2 holds are not known to be overdue"]).await;
    client.renew(&living).await.unwrap().ok();
    page.shows(
        "dialog",
        &["1 hold was renewed and is not overdue: reports by web-1:11 (last renewed", "s ago)."],
    )
    .await;

    let preview = typed(client.url(), "force-release-all web-1 --reason dead --dry-run").await.ok();
    let row = |name| preview.lines().find(|line| line.starts_with(name)).unwrap();
    assert!(row("payouts").ends_with("not due yet") && row("reports").contains(" renewed "), "{preview}");
    assert!(preview.contains("1 hold was renewed and is not overdue"), "{preview}");

    assert_a_form_opens_at_its_warning_on_a_small_screen(&page, &client).await;
    page.assert_no_errors().await;
}

async fn assert_a_form_opens_at_its_warning_on_a_small_screen(page: &Browser, client: &Client) {
    // The warning lists these, which moves the Reason field off the screen.
    let renewed = [1, 2, 3, 4].map(|n| attempt(&format!("billing/monthly-export-{n}"), "web-1:11"));
    for attempt in &renewed {
        hold(client, attempt).await;
    }
    for attempt in &renewed {
        client.renew(attempt).await.unwrap().ok();
    }
    let start_is_in_view = "['#end-title', '#end-consequences li'].every(selector => {
        const [part, dialog] = [selector, 'dialog'].map(it => document.querySelector(it).getBoundingClientRect());
        return part.top >= dialog.top && part.bottom <= dialog.bottom;
    })";
    let end_owner = "[data-action=endOwner]";
    for (height, fragment, button) in [(667, "owner=web-1", end_owner), (250, "lock=reports", END_HOLD)] {
        page.go("page=locks").await;
        page.set_size(375, height).await;
        page.go(fragment).await;
        page.activate(button).await;
        assert_eq!(page.value(start_is_in_view).await, true, "{fragment}");
    }
    page.press(TAB).await;
    assert_eq!(page.count("#reason:focus").await, 1);

    // A touch keyboard would cover a form that fits on the screen.
    page.press(ESCAPE).await;
    page.set_size(375, 900).await;
    page.devtools("Emulation.setTouchEmulationEnabled", json!({"enabled": true})).await;
    page.activate(END_HOLD).await;
    assert_eq!(page.count("#end-title:focus").await, 1);
}

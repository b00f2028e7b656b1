//! The console on a cluster with TLS and an access policy.

use bytes::Bytes;
use holdfast_tests::{Cluster, PATIENCE, Setup, eventually};
use holdfast_tls::{Authority, Subject, Validity};
use hyper::Method;
use serde_json::json;

use super::browser::{Browser, ENTER};
use super::{END_HOLD, LONG_MS, attempt, hold, three_nodes};
use crate::security::access::secured::{Secured, key, section};
use crate::security::access::tokens::issuer::Issuer;

async fn sign_in(page: &Browser, name: &str) {
    sign_in_with(page, key(name).expose()).await;
}

async fn sign_in_with(page: &Browser, secret: &str) {
    page.shows("#sign-in", &["API key", "holdfast access key"]).await;
    page.focus("#key").await;
    page.write(secret).await;
    page.press(ENTER).await;
}

#[tokio::test]
async fn the_console_shows_locks_and_buttons_according_to_the_callers_permissions() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let secured = Secured::start(three_nodes(), &[]).await;
    let billing = section("billing", "hold = ['*']");
    let reads = "read = ['jobs/*', 'single']";
    secured.apply(&(billing.clone() + &section("piet", reads))).await;
    let locks = ["jobs/1", "single", "single-secret"].map(|name| json!({"name": name}));
    let grants =
        secured.key("billing").post("/v1/acquire", json!({"locks": locks, "ttl_ms": LONG_MS})).await.ok();
    let page = Browser::open(&secured.olga.url).await;

    sign_in(&page, "stranger").await;
    page.shows("#key-error", &["key"]).await;
    sign_in(&page, "piet").await;
    page.shows("header", &["live", "as piet (view only)"]).await;
    page.go("page=cluster").await;
    page.shows("#members", &["89d"]).await;
    page.shows_lock("single", &["caller billing", "together with jobs/1, 1 other lock"]).await;
    assert!(!page.text("body").await.contains("secret"));
    page.go("page=locks").await;
    page.shows("#list", &["jobs/1", "single"]).await;
    page.shows("#hints", &["only locks that you have permission to read"]).await;
    assert!(!page.text("body").await.contains("secret"));
    page.go("page=overview").await;
    page.shows("#attention .quiet", &["2 locks checked"]).await;
    page.go("page=events").await;
    page.shows("#events", &["acquired single"]).await;
    assert!(!page.text("body").await.contains("secret"));
    page.shows_lock("jobs/1", &["caller billing"]).await;
    assert_eq!(page.count(END_HOLD).await, 0);
    let call = json!({"method": "POST", "body": json!({"fence": grants["grants"][0]["fence"], "reason": "r"}).to_string(),
        "headers": {"authorization": format!("Bearer {}", key("piet").expose()), "content-type": "application/json"}});
    let status =
        format!("fetch('/v1/locks/-/force-release?name=jobs/1', {call}).then(answer => answer.status)");
    assert_eq!(page.value(&status).await, 403);

    // New permissions and new certificates arrive without a reload.
    secured.apply(&(billing.clone() + &section("piet", &format!("{reads}\noperate = ['jobs/*']")))).await;
    page.shows("header", &["as piet (operate jobs/*)"]).await;
    page.go("page=events").await;
    page.shows("#events", &["revision 2 of the access policy"]).await;
    let host = secured.cluster.node(1).addresses().client.ip().to_string();
    let ca = Authority::open(&secured.certs("ca")).unwrap();
    ca.issue(&Subject::node("node", &[&host]).unwrap(), Validity::days(60), &secured.certs("node")).unwrap();
    page.shows("#events", &["uses a new tls.crt"]).await;

    // The console keeps its API key after a failover.
    secured.cluster.node(1).kill();
    page.shows("header", &["leader: node", "2 of 3 reachable", "live"]).await;
    page.shows_lock("jobs/1", &["End this hold"]).await;
    page.activate(END_HOLD).await;
    page.write("stuck").await;
    page.press(ENTER).await;
    page.shows("#detail", &["forced by piet: “stuck”"]).await;

    let olga = secured.olga.at(&secured.cluster, 2);
    olga.call("PUT", "/v1/access", json!({"text": billing, "replaces": 2})).await.ok();
    page.shows("#sign-in", &["API key"]).await;
    assert!(!page.text("body").await.contains("jobs/1"));
    page.assert_no_errors().await;
}

/// Signs in with a key that reads three patterns, and opens the events of the first. The last has no events.
async fn events_of_several_patterns() -> (Secured, Browser) {
    let secured =
        Secured::with_text(&section("piet", "hold = ['a/*', 'b/*']\nread = ['a/*', 'b/*', 'c/*']")).await;
    let locks = json!({"locks": [{"name": "a/1"}, {"name": "b/1"}], "ttl_ms": LONG_MS});
    secured.key("piet").post("/v1/acquire", locks).await.ok();
    let page = Browser::open(&format!("{}/ui#page=events", secured.olga.url)).await;
    sign_in(&page, "piet").await;
    page.shows("#events", &["acquired a/1"]).await;
    (secured, page)
}

#[tokio::test]
async fn the_events_page_does_not_say_that_there_are_no_events_while_it_loads_them() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let (_secured, page) = events_of_several_patterns().await;
    let record_texts = "(events => {
        window.texts = [];
        const record = () => texts.push(events.textContent);
        new MutationObserver(record).observe(events, {subtree: true, childList: true, characterData: true});
    })(document.querySelector('#events'))";
    page.value(record_texts).await;

    page.activate("#scopes [value='b/*']").await;
    page.shows("#events", &["acquired b/1"]).await;
    page.go("page=events&find=b/1").await;
    page.shows("#events", &["acquired b/1"]).await;
    let texts = page.value("texts").await.to_string();
    assert!(texts.contains("Loading") && !texts.contains("No lock events"), "{texts}");

    page.go("page=events").await;
    page.activate("#scopes [value='c/*']").await;
    page.shows("#events", &["No lock events yet for c/*."]).await;
    page.go("page=events&find=b/1").await;
    page.shows("#events", &["No lock events were found for c/*."]).await;

    // One script chooses a pattern and pauses, so that no event arrives in between.
    page.value(
        r#"['[value="b/*"]', '[data-action=pause]'].forEach(it => document.querySelector(it).click())"#,
    )
    .await;
    let is_loading = "import('/ui/js/state.js').then(({ state }) => state.isLoadingEvents)";
    eventually(PATIENCE, "the events are loaded", async || {
        (page.value(is_loading).await == false).then_some(())
    })
    .await;
    page.shows("#events", &["paused before any lock events arrived"]).await;
    page.activate("[data-action=pause]").await;
    page.shows("#events", &["acquired b/1"]).await;
    page.assert_no_errors().await;
}

#[tokio::test]
async fn paused_events_are_not_shown_under_another_pattern() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let (_secured, page) = events_of_several_patterns().await;
    page.activate("[data-action=pause]").await;
    page.shows_lock("b/1", &["caller piet"]).await;
    page.go("page=events").await;
    page.shows("#scopes [aria-pressed=true]", &["b/*"]).await;
    assert!(!page.text("#events").await.contains("a/1"));
    page.shows("#events", &["acquired b/1"]).await;
    page.assert_no_errors().await;
}

#[tokio::test]
async fn the_events_page_follows_a_pattern_that_can_match_the_prefix() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let (secured, page) = events_of_several_patterns().await;
    // A prefix can equal the start of a pattern, or be longer or shorter.
    for (prefix, lock) in [("b/", "b/1"), ("a/1", "a/1"), ("b", "b/1")] {
        page.go(&format!("page=locks&prefix={prefix}")).await;
        page.shows("#list", &[lock]).await;
        page.activate("nav [href^='#page=events']").await;
        page.shows("#events", &[&format!("acquired {lock}")]).await;
        assert_eq!(page.count("#scopes button").await, 1, "{prefix}");
    }

    page.visit("about:blank").await;
    page.visit(&format!("{}/ui#page=events&prefix=b/", secured.olga.url)).await;
    sign_in(&page, "piet").await;
    page.shows("#events", &["acquired b/1"]).await;
    page.activate("[data-action=showAll]").await;
    page.shows("#scopes", &["a/*", "b/*", "c/*"]).await;
    page.assert_no_errors().await;
}

#[tokio::test]
async fn a_new_cluster_offers_both_ways_to_sign_in_and_keeps_its_header_on_one_line() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let secured = Secured::start(Setup::nodes(1), &[]).await;
    let page = Browser::open(&secured.olga.url).await;
    page.shows("#sign-in", &["browser certificate", "openssl pkcs12", "API key", "enforce = false"]).await;
    let height = "document.querySelector('header').offsetHeight";

    let operate =
        "operate = ['billing/invoices/*', 'billing/payouts/*', 'reports/monthly/*', 'reports/weekly/*']";
    secured.apply(&format!("enforce = false\n{}", section("oncall", operate))).await;
    sign_in(&page, "oncall").await;
    page.shows("header", &["leader: node 1", "live", "as oncall", "Sign out"]).await;
    assert!(page.value(height).await.as_u64().unwrap() < 60, "the header has more than one line");
    assert!(!page.overflows().await);

    // WebDriver cannot select a client certificate, so this draws the header with the operator's real permissions.
    let permissions = secured.olga.get("/v1/whoami").await.ok();
    let header = format!(
        "Promise.all([import('/ui/js/state.js'), import('/ui/js/render.js')]).then(([{{ state }}, {{ render }}]) => {{
            Object.assign(state, {{ key: null, permissions: {permissions} }});
            render();
            return document.querySelector('#caller').innerText;
        }})"
    );
    assert_eq!(page.value(&header).await, "as olga (operate *)");
}

#[tokio::test]
async fn a_page_that_is_not_signed_in_shows_nothing_that_it_cannot_know() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let cluster = Cluster::start(1).await;
    let client = cluster.client(1);
    hold(&client, &attempt("payroll", "a")).await;
    let page = Browser::open(client.url()).await;
    page.shows("header", &["ok", "1 of 1 reachable", "live"]).await;

    let policy = json!({"text": section("olga", "admin = true\noperate = ['*']"), "replaces": 0}).to_string();
    let bearer = format!("Bearer {}", key("olga").expose());
    let headers = [("content-type", "application/json"), ("authorization", &bearer)];
    client.send_with(Method::PUT, "/v1/access", &headers, policy.into(), PATIENCE).await.unwrap().ok();
    page.shows("#sign-in", &["API key"]).await;
    assert_eq!(
        (page.text("#health").await, page.value("document.title").await),
        (String::new(), json!("Holdfast"))
    );

    sign_in(&page, "olga").await;
    page.shows_lock("payroll", &["End this hold"]).await;
    page.activate(END_HOLD).await;
    page.write("stuck").await;
    page.press(ENTER).await;
    page.shows("#detail", &["You ended the hold"]).await;
    page.activate("[data-action=signOut]").await;
    page.shows("#sign-in", &["API key"]).await;
    assert_eq!(page.value("document.body.textContent.includes('You ended')").await, false);
    sign_in(&page, "olga").await;
    page.shows("#detail", &["The lock is free"]).await;
    assert!(!page.text("#detail").await.contains("You ended"));

    page.activate("[data-action=signOut]").await;
    cluster.node(1).kill();
    page.shows("#problems", &["cannot reach", client.url(), "the cluster may still be working"]).await;
    page.assert_no_errors().await;
}

#[tokio::test]
async fn the_console_accepts_an_identity_token_and_says_when_it_has_expired() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let issuer = Issuer::start().await;
    let secured = Secured::with_text(&issuer.section("oncall", "read = ['*']")).await;
    let page = Browser::open(&secured.olga.url).await;
    sign_in_with(&page, &issuer.token("oncall:piet", -1)).await;
    page.shows("#key-error", &["expired"]).await;
    sign_in_with(&page, &issuer.token("oncall:piet", 3_600)).await;
    page.shows("header", &["live", "as oncall"]).await;
}

#[tokio::test]
async fn page_urls_replace_the_advertised_urls_in_csp_and_cors() {
    let args = ["--page-urls", "http://localhost:1/, https://locks.example"].map(String::from).into();
    let cluster = Setup { args, ..Setup::nodes(1) }.start().await;
    let client = cluster.client(1);
    let page = client.get("/ui").await.unwrap();
    let policy = page.headers["content-security-policy"].to_str().unwrap();
    assert!(policy.contains("connect-src 'self' http://localhost:1 https://locks.example:443;"), "{policy}");
    for (origin, status) in
        [("https://locks.example", 204), ("http://localhost:1", 204), ("http://localhost:2", 403)]
    {
        let headers = [("origin", origin)];
        let preflight =
            client.send_with(Method::OPTIONS, "/v1/locks", &headers, Bytes::new(), PATIENCE).await.unwrap();
        let is_allowed = preflight.headers.get("access-control-allow-origin").is_some_and(|it| it == origin);
        assert_eq!((preflight.status, is_allowed), (status, status == 204), "{origin}");
    }
}

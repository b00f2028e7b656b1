//! Every route, for every right and every kind of caller. The table repeats docs/operate/security.md, not the server's code.

use std::collections::BTreeSet;

use holdfast_tests::Setup;
use serde_json::{Value, json};

use self::Class::*;
use super::secured::{Caller, Secured, section};

/// Routes that the same callers may use.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Class {
    Open,
    WhoAmI,
    Known,
    Metrics,
    Release,
    Read,
    ReadAny,
    Hold,
    HoldAny,
    Operate,
    OperateAny,
    Admin,
    Join,
}

const EVERYTHING: &[Class] =
    &[WhoAmI, Known, Metrics, Release, Read, ReadAny, Hold, HoldAny, Operate, OperateAny, Admin, Join];
/// The routes open to any caller that has a section in the access policy.
const LISTED: &[Class] = &[WhoAmI, Known, Metrics, Release];

/// Each permission, and the routes that it allows for the lock `a/1`.
const PERMISSIONS: [(&str, &str, &[Class]); 7] = [
    ("nothing", "", &[]),
    ("scraper", "metrics = true", &[Metrics]),
    ("reader", "read = ['a/*']", &[Known, Read, ReadAny]),
    ("holder", "hold = ['a/*']", &[Known, Release, Read, ReadAny, Hold, HoldAny]),
    ("oncall", "operate = ['a/*']", &[Known, Release, Read, ReadAny, Operate, OperateAny]),
    ("admin", "admin = true", &[Known, Admin, Join]),
    (
        "neighbour",
        "read = ['a']\nhold = ['a/']\noperate = ['a/10*']",
        &[Known, Release, ReadAny, HoldAny, OperateAny],
    ),
];

const TOKEN: &str = r#"{"token":"a-token-of-this-table"}"#;
const NAMES: &str = r#"{"token":"a-token-of-this-table","names":["a/1"]}"#;

/// The bodies of admin calls are invalid, so that an allowed call changes nothing.
#[rustfmt::skip]
const ROUTES: &[(&str, &str, Class)] = &[
    ("GET /livez", "", Open),
    ("GET /readyz", "", Open),
    ("GET /openapi.json", "", Open),
    ("GET /v1/whoami", "", WhoAmI),
    ("GET /readyz?verbose", "", Known),
    ("GET /readyz?format=text", "", Known),
    ("GET /v1/cluster", "", Known),
    ("GET /v1/cluster/nodes", "", Known),
    ("GET /debug/digest", "", Known),
    ("GET /metrics", "", Metrics),
    ("GET /v1/locks?prefix=a/", "", Read),
    ("GET /v1/redis/overview", "", ReadAny),
    ("GET /v1/events?prefix=a/", "", Read),
    ("GET /v1/events?name=a/1", "", Read),
    ("GET /v1/locks/{name}", "", Read),
    ("HEAD /v1/locks/{name}", "", Read),
    ("GET /v1/locks/-?name=a/1&wait_ms=1&consistency=stale", "", Read),
    ("GET /v1/locks/{name}/history", "", Read),
    ("GET /v1/locks/{name}/why", "", Read),
    ("GET /v1/locks/{name}/details", "", Read),
    ("GET /v1/locks?order=held&name=a/1", "", Read),
    ("GET /v1/activity?prefix=a/", "", Read),
    ("POST /v1/locks/{name}/check", r#"{"fence":1}"#, Read),
    ("GET /v1/elections/{name}", "", Read),
    ("GET /v1/overview?name=a/1", "", Read),
    ("GET /v1/overview", "", ReadAny),
    ("GET /v1/holds?owner=x", "", ReadAny),
    ("GET /v1/sessions", "", ReadAny),
    ("GET /v1/sessions/{id}", "", ReadAny),
    ("POST /v1/locks/{name}/acquire", TOKEN, Hold),
    ("POST /v1/locks/{name}/renew", TOKEN, Hold),
    ("POST /v1/locks/{name}/attempt", TOKEN, Hold),
    ("POST /v1/acquire", r#"{"locks":[{"name":"a/"},{"name":"a/1"}]}"#, Hold),
    ("POST /v1/renew", NAMES, Hold),
    ("POST /v1/elections/{name}/campaign", TOKEN, Hold),
    ("POST /v1/elections/{name}/renew", TOKEN, Hold),
    ("POST /v1/elections/{name}/proclaim", r#"{"token":"a-token-of-this-table","value":1}"#, Hold),
    ("POST /v1/elections/{name}/hand-over", r#"{"token":"a-token-of-this-table","to":"x"}"#, Hold),
    ("LOCK /v1/terraform/{name}", r#"{"ID":"1"}"#, Hold),
    ("POST /v1/sessions", "", HoldAny),
    ("POST /v1/sessions/{id}/renew", TOKEN, HoldAny),
    ("POST /v1/sessions/{id}/end", TOKEN, Release),
    ("POST /v1/locks/{name}/release", TOKEN, Release),
    ("POST /v1/elections/{name}/resign", TOKEN, Release),
    ("POST /v1/release", NAMES, Release),
    ("POST /v1/locks/{name}/limit", r#"{"limit":2}"#, Operate),
    ("POST /v1/locks/{name}/force-release", r#"{"fence":1,"reason":"x"}"#, Operate),
    ("POST /v1/locks/{name}/force-leave", r#"{"owner":"x","reason":"x"}"#, Operate),
    ("POST /v1/holds/force-release", r#"{"owner":"x","reason":"x"}"#, OperateAny),
    ("POST /v1/sessions/{id}/force-end", r#"{"reason":"x"}"#, OperateAny),
    ("GET /v1/runs?prefix=a/", "", Read),
    ("POST /v1/locks/{name}/clear-run", r#"{"fence":1,"reason":"x"}"#, Operate),
    ("POST /v1/runs/clear", r#"{"prefix":"a/","max_fence":1,"reason":"x"}"#, Operate),
    ("UNLOCK /v1/terraform/{name}", "", Operate),
    ("POST /v1/cluster/members", "[]", Join),
    ("DELETE /v1/cluster/members/{id}", "[]", Admin),
    ("POST /v1/cluster/transfer", "[]", Admin),
    ("GET /v1/cluster/backup", "", Admin),
    ("GET /v1/access", "", Admin),
    ("PUT /v1/access", "[]", Admin),
    ("GET /v1/prefixes", "", Known),
    ("PUT /v1/prefixes", "[]", Admin),
    ("GET /v1/redis/status", "", Admin),
    ("POST /v1/redis/take-over", "[]", Admin),
    ("POST /v1/redis/hand-back", "[]", Admin),
    ("DELETE /v1/redis/traffic", "", Admin),
];

/// Asserts that the caller is authorised for exactly these routes, and gets the status `refusal` on all others.
async fn check(who: &str, caller: &Caller, allowed: &[Class], refusal: u16) {
    for (route, body, class) in ROUTES {
        let (method, path) = route.split_once(' ').unwrap();
        let path = path.replace("{name}", "a%2F1").replace("{id}", "9999");
        let body = if body.is_empty() { Value::Null } else { serde_json::from_str(body).unwrap() };
        let response = caller.send(method, &path, body).await.unwrap();
        let status = response.status().as_u16();
        let expected = (*class != Open && !allowed.contains(class)).then_some(refusal);
        assert_eq!([401, 403, 500].contains(&status).then_some(status), expected, "{who}: {route}: {status}");
        assert_eq!(response.headers().contains_key("www-authenticate"), status == 401, "{who}: {route}");
        if response.content_length().is_some() {
            response.bytes().await.unwrap(); // The connection can be used again then.
        }
    }
}

async fn check_unauthenticated(secured: &Secured) {
    check("nobody", &secured.anonymous(), &[WhoAmI], 401).await;
    check("an unknown key", &secured.key("unknown"), &[], 401).await;
    check("no key", &secured.olga.clone().authorized("Bearer x".into()), &[], 401).await;
}

#[tokio::test]
async fn the_permission_table_has_every_openapi_route() {
    let secured = Secured::start(Setup::nodes(1), &[]).await;
    let tested: BTreeSet<_> = ROUTES.iter().map(|(route, ..)| route.split('?').next().unwrap()).collect();
    for (path, item) in secured.olga.get("/openapi.json").await.ok()["paths"].as_object().unwrap() {
        for method in item.get("x-additional-operations").unwrap_or(item).as_object().unwrap().keys() {
            assert!(tested.contains(&*format!("{} {path}", method.to_uppercase())), "{method} {path}");
        }
    }
}

#[tokio::test]
async fn each_permission_allows_its_routes_and_no_others() {
    let secured =
        Secured::with_text(&PERMISSIONS.map(|(name, permissions, _)| section(name, permissions)).concat())
            .await;
    for (name, _, classes) in PERMISSIONS {
        let allowed = [LISTED, classes].concat();
        check(&format!("certificate {name}"), &secured.certificate(name), &allowed, 403).await;
        check(&format!("key {name}"), &secured.key(name), &allowed, 403).await;
    }
    check("an operator", &secured.olga, EVERYTHING, 403).await;
    check("a node", &secured.certificate("node"), &[LISTED, &[Join]].concat(), 403).await;
    check("an unlisted certificate", &secured.certificate("unlisted"), &[WhoAmI, Release], 403).await;
    check_unauthenticated(&secured).await;
}

#[tokio::test]
async fn anonymous_callers_are_unrestricted_until_a_policy_is_enforced() {
    let secured = Secured::start(Setup::nodes(1), &["--tls", "both"]).await;
    check("before a text", &secured.plain(), EVERYTHING, 401).await;
    check("a key before a text", &secured.key("early"), EVERYTHING, 401).await;
    secured.apply("enforce = false").await;
    check("not enforced", &secured.plain(), EVERYTHING, 401).await;
    secured.audited(json!({"event": "would be refused", "would_be": "unauthenticated", "answer": "ok", "lock": "a/1"})).await;
    for (name, permissions, classes) in PERMISSIONS {
        secured.apply(&format!("[anybody]\n{permissions}")).await;
        check(name, &secured.plain(), &[&[WhoAmI], classes].concat(), 401).await;
    }
}

#[tokio::test]
async fn without_an_enforced_policy_only_callers_with_certificates_can_hold_and_read() {
    let secured = Secured::start(Setup::nodes(1), &[]).await;
    for who in ["before a text", "not enforced"] {
        check(who, &secured.certificate("billing"), &[LISTED, &[Read, ReadAny, Hold, HoldAny]].concat(), 403)
            .await;
        check_unauthenticated(&secured).await;
        secured.apply("enforce = false").await;
    }
    let metrics = secured.olga.get("/metrics").await.text;
    assert!(metrics.contains(r#"holdfast_access_would_refuse_total{caller="billing",code="forbidden"}"#));
}

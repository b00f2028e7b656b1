//! Validation and unambiguous encoding of lock names.

use serde_json::json;

use crate::client::{Service, path_of, token};

#[tokio::test]
async fn dot_segments_are_a_lock_name_and_no_path_traversal() {
    let service = Service::start().await;
    assert_eq!(service.post("/v1/locks/../acquire", json!({})).await.ok()["name"], "..");
    assert_eq!(service.get("/v1/locks/..").await.ok()["state"], "held");
    for path in ["/v1/locks/../cluster", "/v1/locks/%2E%2E/cluster", "/v1//locks/x", "//v1/locks/x"] {
        assert_eq!(service.get(path).await.status, 404, "{path}");
    }
    service.stop().await;
}

#[tokio::test]
async fn a_name_is_the_same_however_it_is_encoded() {
    let service = Service::start().await;
    for path in ["/v1/locks/a-b", "/v1/locks/%61-b", "/v1/locks/a%2Db", "/v1/locks/a%2db"] {
        assert_eq!(service.get(path).await.ok()["name"], "a-b");
    }
    assert_eq!(service.get("/v1/locks/..").await.ok()["name"], "..");
    assert_eq!(service.get("/v1/locks/%2e%2E").await.ok()["name"], "..");
    service.stop().await;
}

#[tokio::test]
async fn a_name_outside_its_limits_is_refused_with_the_rule() {
    let service = Service::start().await;
    let refused = [
        ("", "must not be empty"),
        ("%00", "control characters"),
        ("a%0Ab", "control characters"),
        ("%C2%85", "control characters"),
        ("%ff", "not valid UTF-8"),
        ("%C3", "not valid UTF-8"),
        ("100%", "two hexadecimal digits"),
        ("%zz", "two hexadecimal digits"),
        (&"x".repeat(513), "at most 512 bytes"),
        (&"%C3%A9".repeat(257), "at most 512 bytes"),
    ];
    for (raw, rule) in refused {
        for (method, action) in [("GET", ""), ("POST", "/acquire"), ("POST", "/renew"), ("POST", "/release")]
        {
            let reply = service.call(method, &format!("/v1/locks/{raw}{action}"), None).await;
            assert_eq!(reply.status, 400, "{raw}{action}");
            let detail = reply.detail("invalid_argument");
            assert!(detail.starts_with("`name` ") && detail.contains(rule), "{raw}{action}: {detail}");
        }
    }
    service.stop().await;
}

#[tokio::test]
async fn an_unencoded_slash_gets_a_hint_to_percent_encode() {
    let service = Service::start().await;
    for path in ["/v1/locks/a/b", "/v1/locks/a//acquire", "/v1/locks/../cluster/acquire", "/v1/locks/a/"] {
        let reply = service.call("POST", path, Some(json!({}))).await;
        assert_eq!(reply.status, 404, "{path}");
        assert!(reply.detail("not_found").contains("%2F"), "{path}");
    }
    service.stop().await;
}

#[tokio::test]
async fn a_guessed_path_gets_the_paths_that_exist() {
    let service = Service::start().await;
    for (method, path, advice) in [
        ("POST", "/v1/locks/a/unlock", ", release, renew"),
        ("POST", "/v1/elections/a/vote", "campaign, "),
        ("GET", "/health", "/readyz"),
        ("GET", "/v1/healthz/", "/readyz"),
        ("GET", "/other", "/openapi.json"),
    ] {
        let reply = service.call(method, path, None).await;
        assert!(reply.detail("not_found").contains(advice), "{path}");
    }
    service.stop().await;
}

#[tokio::test]
async fn names_with_a_common_prefix_do_not_block_each_other() {
    let service = Service::start().await;
    let names = ["a", "a/", "a/1", "a1", "ab", "a/b/c"];
    for name in names {
        service.post(&path_of(name, "/acquire"), json!({"token": token('a'), "owner": name})).await.ok();
    }
    for name in names {
        let busy =
            service.post(&path_of(name, "/acquire"), json!({"token": token('b')})).await.problem("held");
        assert_eq!(busy["holder"]["owner"], name);
    }
    service.post(&path_of("a", "/release"), json!({"token": token('a')})).await.ok();
    let list = service.get("/v1/locks?prefix=a%2F").await.ok();
    let listed: Vec<_> = list["locks"].as_array().unwrap().iter().map(|lock| &lock["name"]).collect();
    assert_eq!(listed, ["a/", "a/1", "a/b/c"]);
    service.stop().await;
}

#[tokio::test]
async fn pagination_lists_every_lock_once() {
    let service = Service::start().await;
    for name in ["p/1", "p/2", "p/3", "q"] {
        service.post(&path_of(name, "/acquire"), json!({"token": token('a')})).await.ok();
    }
    let first = service.get("/v1/locks?prefix=p/&limit=2").await.ok();
    assert_eq!((first["locks"].as_array().unwrap().len(), &first["next"]), (2, &json!("p/2")));
    let second = service.get("/v1/locks?prefix=p/&limit=2&after=p%2F2").await.ok();
    assert_eq!((&second["locks"][0]["name"], &second["next"]), (&json!("p/3"), &json!(null)));
    service.stop().await;
}

#[tokio::test]
async fn a_name_in_the_query_overrides_the_path_on_every_route() {
    let service = Service::start().await;
    assert_eq!(service.post("/v1/locks/-/acquire?name=..", json!({})).await.ok()["name"], "..");
    assert_eq!(service.get("/v1/locks/..").await.ok()["state"], "held");
    assert_eq!(service.get("/v1/locks/-").await.ok()["state"], "free");
    let api = service.get("/openapi.json").await.ok();
    let paths = api["paths"].as_object().unwrap().iter().filter(|(path, _)| path.contains("{name}"));
    assert!(paths.clone().count() >= 18);
    for (path, item) in paths {
        for method in item.get("x-additional-operations").unwrap_or(item).as_object().unwrap().keys() {
            let call = async |segment| {
                let target = format!("{}?name=.", path.replace("{name}", segment));
                service.call(&method.to_uppercase(), &target, Some(json!([]))).await
            };
            let reply = call("-").await;
            // A write passes name validation, and then fails on its deliberately invalid body.
            assert!(
                reply.json()["name"] == "."
                    || reply.json()["lock"]["name"] == "."
                    || reply.detail("invalid_argument").starts_with("`body`"),
                "{path}"
            );
            let other = call("other").await.json();
            assert!(["name", "detail"].iter().all(|field| other[field] == reply.json()[field]), "{path}");
        }
    }
    service.stop().await;
}

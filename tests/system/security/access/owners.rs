//! Aggregate counts and bulk releases respect the caller's permissions.

use serde_json::{Value, json};

use super::secured::{Secured, section};

const LONG_MS: u64 = 600_000;

async fn start() -> Secured {
    let team = section("team", "operate = ['a/*']\nread = ['b/*']");
    Secured::with_text(&(team + &section("host", "hold = ['*']"))).await
}

#[tokio::test]
async fn the_overview_counts_nothing_that_the_caller_may_not_read() {
    let secured = start().await;
    for lock in ["a%2F1", "b%2F1", "secret%2F1"] {
        let acquire =
            async || secured.key("host").post(&format!("/v1/locks/{lock}/acquire"), json!({})).await;
        acquire().await.ok();
        acquire().await.is(409, json!({"code": "held"}));
    }
    let team = secured.key("team");
    let overview = team.get("/v1/overview").await.ok();
    let now = &overview["timeline"]["steps"].as_array().unwrap()[58..];
    let grants: u64 = now.iter().map(|step| step["grants"].as_u64().unwrap()).sum();
    let seen =
        json!([overview["totals"]["held"], overview["totals"]["refused"], grants, overview["restricted"]]);
    assert_eq!(seen, json!([2, 2, 2, true]));
    assert!(!overview.to_string().contains("secret"));
    assert_eq!(team.get("/v1/overview?search=secret").await.ok()["totals"]["locks"], 0);
    assert_eq!(team.get("/v1/overview?prefix=a/").await.ok()["restricted"], false);
    team.get("/v1/overview?prefix=secret/").await.is(403, json!({}));
    assert_eq!(team.get("/v1/holds?owner=anonymous").await.ok()["holds_total"], 2);
}

#[tokio::test]
async fn ending_an_owners_holds_or_a_session_needs_permission_for_each_lock_and_is_audited() {
    let secured = start().await;
    let (host, team) = (secured.key("host"), secured.key("team"));
    let locks = ["a/1", "b/1", "secret/1"].map(|name| json!({"name": name}));
    host.post("/v1/acquire", json!({"locks": locks, "owner": "web-1:7", "ttl_ms": LONG_MS})).await.ok();
    let ended = team.post("/v1/holds/force-release", json!({"owner": "web-1", "reason": "dead"})).await.ok();
    assert_eq!(ended, json!({"released": 1, "left": 0, "remaining": 0, "skipped": 1}));
    assert_eq!(host.get("/v1/holds?owner=web-1").await.ok()["holds_total"], 2);
    secured
        .audited(json!({"caller": "team", "owner": "web-1", "reason": "dead", "released": 1, "answer": "ok"}))
        .await;

    let force_end = async |locks: &[&str]| {
        let session = host.post("/v1/sessions", json!({"ttl_ms": LONG_MS})).await.ok();
        for lock in locks {
            let body = json!({"session": session["id"], "session_token": session["token"]});
            host.post(&format!("/v1/locks/-/acquire?name={lock}"), body).await.ok();
        }
        let path = format!("/v1/sessions/{}/force-end", session["id"].as_str().unwrap());
        team.post(&path, json!({"reason": "hung"})).await
    };
    force_end(&["secret/2"]).await.is(404, json!({"code": "session_not_found"}));
    force_end(&["a/2", "b/2"]).await.is(403, json!({}));
    let refusal: Value = force_end(&["a/3", "secret/3"]).await.is(403, json!({}));
    assert!(!refusal.to_string().contains("secret"), "{refusal}");
    let id = force_end(&["a/4", "a/5"]).await.ok()["id"].take();
    secured
        .audited(json!({"caller": "team", "session": id, "reason": "hung", "released": 2, "answer": "ok"}))
        .await;
}

#[tokio::test]
async fn clearing_runs_needs_permission_for_the_whole_prefix_and_is_audited() {
    let secured = start().await;
    let (host, team) = (secured.key("host"), secured.key("team"));
    let mut fence = Value::Null;
    for lock in ["a%2F1", "a%2F2"] {
        let once = json!({"once": {"period_ms": LONG_MS}});
        let grant = host.post(&format!("/v1/locks/{lock}/acquire"), once).await.ok();
        host.post(&format!("/v1/locks/{lock}/release"), json!({"token": grant["token"], "done": true}))
            .await
            .ok();
        fence = grant["fence"].clone();
    }
    team.get("/v1/runs").await.is(403, json!({}));
    team.post("/v1/locks/a%2F2/clear-run", json!({"fence": fence, "reason": "rerun"})).await.ok();
    secured.audited(json!({"caller": "team", "lock": "a/2", "fence": fence, "reason": "rerun"})).await;
    for (prefix, status) in [(None, 403), (Some("a"), 403), (Some("b/"), 403), (Some("a/"), 200)] {
        let body = json!({"prefix": prefix, "owner": "anonymous", "max_fence": fence, "reason": "leak"});
        team.post("/v1/runs/clear", body).await.is(status, json!({}));
    }
    secured.audited(json!({"caller": "team", "prefix": "a/", "cleared": 1, "reason": "leak"})).await;
}

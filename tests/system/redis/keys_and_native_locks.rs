//! A key of database 0 and the lock of its name exclude each other.

use std::time::Duration;

use holdfast_tests::{Attempt, Setup};
use serde_json::json;

use super::{RELEASE, metric_becomes, start};
use crate::observability::overview::typed;
use crate::storage::backups::queue_of;

#[tokio::test]
async fn no_redis_command_ends_a_hold_that_was_taken_over_http() {
    let cluster = start(3).await;
    let attempt = Attempt::at("job").ttl_ms(60_000);
    let fence = cluster.retrying_client(0).acquire(&attempt).await.ok().fence();
    let mut redis = cluster.node(2).redis().await;
    assert_eq!(redis.pipeline(&["SET job t NX", "EXISTS job"]).await, "[nil, 1]");
    assert!((1..=60_000).contains(&redis.ask("PTTL job").await.number()));
    assert_eq!(redis.call(&["EVAL", RELEASE, "1", "job", &attempt.token]).await, "0");
    redis.pipeline(&["DEL job", "SET job t", "PEXPIRE job 1", "GETDEL job"]).await;
    assert_eq!(cluster.retrying_client(2).lock("job").await.ok().held_fence(), Some(fence));
    assert_eq!(redis.pipeline(&["SELECT 1", "SET job t NX", "SELECT 0"]).await, "[OK, OK, OK]");

    cluster.retrying_client(0).release(&attempt).await.ok();
    assert_eq!(redis.ask("SET job t NX").await, "OK");
}

#[tokio::test]
async fn a_redis_lock_has_a_fence_and_its_http_waiter_goes_before_any_poller() {
    let cluster = start(3).await;
    let (http, mut redis) = (cluster.retrying_client(0), cluster.node(2).redis().await);
    assert_eq!(redis.pipeline(&["CLIENT SETNAME worker-1", "SET job t NX PX 60000"]).await, "[OK, OK]");
    let lock = http.lock("job").await.ok();
    assert_eq!(lock.body["holders"][0]["owner"], "worker-1");
    assert_eq!(http.acquire(&Attempt::at("job")).await.code(), "held");
    assert_eq!(redis.ask("SET job u NX").await, "nil");
    for outcome in ["granted", "held"] {
        let series = format!(r#"holdfast_lock_acquires_total{{group="other",outcome="{outcome}"}}"#);
        metric_becomes(cluster.node(2), &series, 1).await;
    }

    let waiter = Attempt::at("job").owner("bob").ttl_ms(60_000).wait_ms(60_000);
    let release = async {
        queue_of(&cluster, "job", &["bob"]).await;
        redis.pipeline(&["DEL job", "SET job u NX"]).await
    };
    let (granted, replies) = tokio::join!(http.acquire(&waiter), release);
    assert_eq!(replies, "[1, nil]");
    assert!(Some(granted.ok().fence()) > lock.held_fence());
}

#[tokio::test]
async fn an_operator_force_releases_a_redis_lock() {
    let cluster = start(1).await;
    let (http, mut redis) = (cluster.retrying_client(0), cluster.node(1).redis().await);
    assert_eq!(redis.ask("SETNX job t").await, "1");
    let body = json!({"fence": http.lock("job").await.ok().held_fence(), "reason": "stuck"});
    http.post("/v1/locks/job/force-release", &body, Duration::ZERO).await.ok();
    assert_eq!(redis.ask("GET job").await, "nil");
}

#[tokio::test]
async fn why_explains_a_plain_key_and_a_redis_lock_without_a_ttl() {
    let cluster = start(1).await;
    let why = async |name: &str| typed(cluster.client(1).url(), &format!("why {name}")).await.ok();
    let commands = ["SET take t NX", "INCR counter", "SET plain v PX 600000", "SELECT 3", "SETNX lock:job t"];
    assert_eq!(cluster.node(1).redis().await.pipeline(&commands).await, "[OK, 1, OK, OK, 1]");
    for (name, words) in [
        ("take", ", no TTL); there are no waiters."),
        ("counter", "A Redis key of this name blocks the lock (no TTL); there are no waiters. DEL"),
        ("plain", " left); there are no waiters. DEL"),
        ("job", r#"free. A lock with a similar name is held: "lock:job (db 3)"."#),
        ("other", "The lock is free."),
    ] {
        let text = why(name).await;
        assert!(text.contains(words), "{text}");
    }
}

#[tokio::test]
async fn the_cli_lists_an_owners_redis_locks_and_force_releases_them_all() {
    let cluster = start(1).await;
    let run = async |line: &str| typed(cluster.client(1).url(), line).await.ok();
    let (mut dead, mut other) = (cluster.node(1).redis().await, cluster.node(1).redis().await);
    assert_eq!(
        dead.pipeline(&["CLIENT SETNAME web-1:7", "SET job s3cret NX", "INCR n"]).await,
        "[OK, OK, 1]"
    );
    assert_eq!(dead.call(&[&b"SETNX"[..], b"raw\xff", b"s3cret"]).await, "1");
    assert_eq!(dead.pipeline(&["SELECT 2", "SET job s3cret NX PX 600000"]).await, "[OK, OK]");
    assert_eq!(other.ask("SET kept s3cret NX PX 600000").await, "OK");

    let list = run("list").await;
    let names: Vec<_> = list.lines().skip(1).filter_map(|row| row.split("  ").next()).collect();
    assert_eq!(names, ["job", "job (db 2)", "kept", r"raw\xff"], "{list}");
    for shown in [list, run("get job").await, run("top --once").await] {
        assert!(shown.contains("web-1:7") && !shown.contains("s3cret"), "{shown}");
    }
    assert!(run("list").await.contains("no TTL") && run("get job").await.contains("no TTL"));
    let refused = typed(cluster.client(1).url(), "acquire n").await;
    assert!(refused.status == 75 && refused.text.contains("in use as a Redis key"), "{}", refused.text);
    assert!(run("get kept").await.contains("redis@127."));

    let ended = run("force-release-all web-1 --reason dead --by olga").await;
    assert!(ended.starts_with("ended 3 holds"), "{ended}");
    assert_eq!(
        other.pipeline(&["EXISTS job", "EXISTS kept n", "SELECT 2", "EXISTS job"]).await,
        "[0, 2, OK, 0]"
    );
    let history = run("history job").await;
    assert!(history.contains("forced, by olga: dead") && !history.contains("s3cret"), "{history}");
}

#[tokio::test]
async fn a_blind_delete_of_another_connections_redis_lock_shows_in_history_and_metrics() {
    let cluster = start(1).await;
    let (mut holder, mut other) = (cluster.node(1).redis().await, cluster.node(1).redis().await);
    assert_eq!(holder.pipeline(&["SETNX own t", "SETNX job t"]).await, "[1, 1]");
    assert_eq!([holder.ask("DEL own").await, other.ask("DEL job").await], ["1", "1"]);
    for (lock, is_deleted) in [("own", false), ("job", true)] {
        let history = typed(cluster.client(1).url(), &format!("history {lock}")).await.ok();
        assert_eq!(history.contains("deleted"), is_deleted, "{history}");
    }
    metric_becomes(cluster.node(1), r#"holdfast_lock_endings_total{group="other",cause="deleted"}"#, 1).await;
}

#[tokio::test]
async fn a_redis_acquire_of_another_clusters_name_is_audited() {
    let setup = Setup { args: vec!["--audit=security".into()], ..Setup::nodes(1) };
    let cluster = setup.with_redis().start().await;
    typed(cluster.client(1).url(), "prefixes set eu:*").await.ok();
    let mut redis = cluster.node(1).redis().await;
    let takes = [
        "SETNX us:1 t",
        "EVAL return(redis.call('setnx',KEYS[1],1)) 1 us:2",
        "MULTI",
        "SETNX us:3 t",
        "EXEC",
    ];
    redis.pipeline(&takes).await.has("[-WRONGCLUSTER");
    for lock in ["us:1", "us:2", "us:3"] {
        cluster.node(1).wait_for_log(&format!(r#""lock":"{lock}""#)).await;
    }
    assert_eq!(cluster.node(1).log().matches(r#""answer":"wrong_cluster""#).count(), 3);
}

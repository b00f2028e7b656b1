//! What operators learn about Redis clients: who waits, who is overdue, and who is behind a load balancer.

use std::time::Duration;

use holdfast_tests::{Attempt, Client, Cluster, PATIENCE, Setup, eventually, let_pass};
use serde_json::{Value, json};

use super::overview::typed;

async fn start(nodes: usize, args: &[&str]) -> Cluster {
    let args = ["--heartbeat-interval=250ms", "--election-timeout=2s"].iter().chain(args);
    Setup { args: args.map(|arg| (*arg).into()).collect(), ..Setup::nodes(nodes) }.with_redis().start().await
}

async fn get(client: &Client, path: &str) -> Value {
    client.get(path).await.unwrap().ok().body
}

async fn waiters(client: &Client, lock: &str) -> Vec<Value> {
    let why = get(client, &format!("/v1/locks/{lock}/why")).await;
    why["redis_waiters"].as_array().into_iter().flatten().map(|waiter| waiter["method"].clone()).collect()
}

async fn waiters_become(client: &Client, lock: &str, methods: &[&str]) {
    eventually(PATIENCE, &format!("{methods:?} wait for {lock}"), async || {
        (waiters(client, lock).await == methods).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_blocked_client_at_another_node_counts_as_waiting_and_wakes_on_a_force_release() {
    let cluster = start(3, &[]).await;
    let client = cluster.client(1);
    for (lock, sleep, method, woken) in [
        ("lock:a", "BLPOP lock-signal:a 0", "blocked", "[lock-signal:a, 1]"),
        (
            "c",
            "SUBSCRIBE redisson_lock__channel:{c}",
            "subscribed",
            "[message, redisson_lock__channel:{c}, 0]",
        ),
        ("{d}:e", "SUBSCRIBE redisson_rwlock:{d}:e", "subscribed", "[message, redisson_rwlock:{d}:e, 1]"),
    ] {
        let take = format!("SETNX {lock} t");
        assert_eq!(cluster.node(2).redis().await.pipeline(&["CLIENT SETNAME dead", &take]).await, "[OK, 1]");
        let mut sleeper = cluster.node(3).redis().await;
        sleeper.send(&[&take, sleep]).await;
        assert_eq!(sleeper.reply().await, "0");
        if method == "subscribed" {
            sleeper.reply().await.has("subscribe");
        }
        waiters_become(&client, lock, &[method]).await;
        typed(client.url(), "force-release-all dead --reason leaked").await.ok();
        assert_eq!(sleeper.reply().await, woken);
        drop(sleeper);
        waiters_become(&client, lock, &[]).await;
    }
}

#[tokio::test]
async fn the_time_without_progress_grows_at_every_node_of_an_idle_cluster() {
    let cluster = start(3, &[]).await;
    let mut sleeper = cluster.node(3).redis().await;
    sleeper.send(&["SETNX lock:a t", "BLPOP lock-signal:a 0"]).await;
    for node in cluster.nodes() {
        eventually(PATIENCE, "the metric grows", async || {
            node.client()
                .metric(r#"holdfast_lock_no_progress_seconds{group="other"}"#)
                .await
                .filter(|seconds| *seconds > 5.0)
        })
        .await;
    }
}

#[tokio::test]
async fn a_poller_counts_once_across_connections_and_a_single_failed_try_does_not_count() {
    let cluster = start(1, &[]).await;
    let client = cluster.client(1);
    client.acquire(&Attempt::at("job").ttl_ms(600_000)).await.unwrap().ok();
    let mut loser = cluster.node(1).redis().await;
    assert_eq!(loser.ask("SETNX job t").await, "0");
    let mut consumer = cluster.node(1).redis().await;
    consumer.send(&["BLPOP jobs 0"]).await;
    assert!(waiters(&client, "job").await.is_empty());

    let mut pool = [cluster.node(1).redis().await, cluster.node(1).redis().await];
    eventually(PATIENCE, "one client polls", async || {
        for at in [0, 1, 0, 1] {
            assert_eq!(pool[at].ask("SET job a-random-token-of-one-client NX").await, "nil");
        }
        (waiters(&client, "job").await == ["polling"]).then_some(())
    })
    .await;
    waiters_become(&client, "job", &[]).await;
}

#[tokio::test]
async fn a_client_that_gives_up_and_blocks_on_a_similar_name_is_neither_counted_nor_woken() {
    let cluster = start(1, &[]).await;
    let client = cluster.client(1);
    let mut holder = cluster.node(1).redis().await;
    assert_eq!(holder.pipeline(&["CLIENT SETNAME dead", "SETNX lock:cron t"]).await, "[OK, 1]");
    let refused = async |sleep| {
        let mut redis = cluster.node(1).redis().await;
        redis.send(&["SETNX lock:cron u", sleep]).await;
        assert_eq!(redis.reply().await, "0");
        redis
    };
    let mut consumer = refused("BLPOP jobs:cron 0").await;
    let mut listener = refused("SUBSCRIBE lock:cron:news").await;
    listener.reply().await.has("subscribe");
    let mut waiter = refused("SUBSCRIBE redisson_lock__channel:{lock:cron}").await;
    waiter.reply().await.has("subscribe");
    assert_eq!(waiters(&client, "lock:cron").await, ["subscribed"]);

    typed(client.url(), "force-release-all dead --reason leaked").await.ok();
    assert_eq!(waiter.reply().await, "[message, redisson_lock__channel:{lock:cron}, 0]");
    assert_eq!(holder.pipeline(&["RPUSH jobs:cron first", "PUBLISH lock:cron:news first"]).await, "[1, 1]");
    assert_eq!(consumer.reply().await, "[jobs:cron, first]");
    assert_eq!(listener.reply().await, "[message, lock:cron:news, first]");
}

#[tokio::test]
async fn owners_that_retry_a_token_at_a_plain_key_count_as_waiters_and_a_cache_does_not() {
    let cluster = start(1, &[]).await;
    let mut redis = cluster.node(1).redis().await;
    assert_eq!(redis.ask("SET job a-long-value-of-a-cache").await, "OK");
    let token = "the-same-token-everywhere";
    eventually(PATIENCE, "two clients poll", async || {
        for (owner, value) in
            [("a", token), ("b", token), ("cache", "a-long-value-of-a-cache"), ("counter", "0")]
        {
            assert_eq!(redis.ask(&format!("CLIENT SETNAME {owner}")).await, "OK");
            assert_eq!(redis.ask(&format!("SET job {value} NX")).await, "nil");
        }
        (waiters(&cluster.client(1), "job").await == ["polling"; 2]).then_some(())
    })
    .await;
}

#[tokio::test]
async fn only_a_previously_renewed_redis_lock_becomes_overdue() {
    let cluster = start(1, &[]).await;
    let mut redis = cluster.node(1).redis().await;
    assert_eq!(redis.pipeline(&["SET never t NX PX 42000", "SET once t NX PX 60000"]).await, "[OK, OK]");
    let_pass(Duration::from_secs(2)).await;
    assert_eq!(redis.ask("PEXPIRE once 40000").await, "1");
    let overdue = eventually(PATIENCE, "a Redis lock is overdue", async || {
        let overview = get(&cluster.client(1), "/v1/overview?overdue=true").await;
        overview["locks"][0]["name"].as_str().map(String::from)
    });
    assert_eq!(overdue.await, "once");
    for (lock, is_overdue) in [("once", true), ("never", false)] {
        let why = get(&cluster.client(1), &format!("/v1/locks/{lock}/why")).await;
        assert_eq!(why["why"].as_str().unwrap().contains("overdue"), is_overdue, "{why}");
    }
}

#[tokio::test]
async fn a_node_warns_before_its_key_space_is_full_and_until_there_is_room() {
    let cluster = start(1, &["--redis-max-memory=64KiB"]).await;
    let (node, client) = (cluster.node(1), cluster.client(1));
    let health_becomes = async |status: &str| {
        eventually(PATIENCE, status, async || {
            (get(&client, "/v1/cluster").await["health"]["status"] == status).then_some(())
        })
        .await;
    };
    let mut redis = node.redis().await;
    let fill = |n| format!("SET cache:{n} {}", "s3cret".repeat(2_200));
    assert_eq!(redis.pipeline(&[1, 2, 3, 4].map(fill)).await, "[OK, OK, OK, OK]");
    node.wait_for_log("the Redis keys use 82 %").await;
    health_becomes("degraded").await;
    redis.ask(&fill(5)).await.has("-OOM");
    node.wait_for_log("the Redis key space is full").await;
    let overview = get(&client, "/v1/redis/overview").await;
    assert_eq!(
        json!([overview["prefixes"][0]["keys"], overview["nodes"][0]["errors"]["OOM"]]),
        json!([4, 1])
    );
    assert!(!overview.to_string().contains("s3cret"));
    assert!(typed(client.url(), "get cache:1").await.ok().contains("blocked"));
    assert_eq!(redis.ask("DEL cache:1").await, "1");
    health_becomes("ok").await;
}

#[tokio::test]
async fn a_trusted_proxy_names_its_clients_in_either_version() {
    let cluster = start(1, &["--redis-trusted-proxies=192.0.2.1, 127.0.0.0/8"]).await;
    let client = cluster.client(1);
    let headers: [(&[u8], &str); 6] = [
        (b"PROXY TCP6 2001:db8::5 2001:db8::1 4000 6379\r\n", "redis@2001:db8::5"),
        (b"PROXY TCP4 192.0.2.7 192.0.2.1 4000 6379\r\n", "redis@192.0.2.7"),
        (
            b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\xc0\0\x02\x07\xc0\0\x02\x01\x0f\xa1\x18\xeb",
            "redis@192.0.2.7",
        ),
        (b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0", "redis@127."),
        (b"PROXY UNKNOWN\r\n", "redis@127."),
        (b"", "redis@127."),
    ];
    let mut open = Vec::new();
    for (n, (header, owner)) in headers.into_iter().enumerate() {
        let mut redis = cluster.node(1).redis().await;
        for part in header.chunks(3) {
            redis.write(part).await;
            let_pass(Duration::from_millis(15)).await;
        }
        assert_eq!(redis.ask(&format!("SETNX {n} t")).await, "1", "{n}");
        let lock = get(&client, &format!("/v1/locks/{n}")).await;
        assert!(lock["holders"][0]["owner"].as_str().unwrap().starts_with(owner), "{lock}");
        open.push(redis);
    }
    assert_eq!(get(&client, "/v1/holds?owner=redis@2001").await["holds_total"], 0);
    let preview = typed(client.url(), "force-release-all redis@192.0.2.7 --reason r --dry-run").await.ok();
    assert!(preview.contains("2 acquired these locks, and this owner has 2 open"), "{preview}");
    let mut broken = cluster.node(1).redis().await;
    broken.write(b"PROXY TCP4 nobody at all now\r\n").await;
    assert_eq!(broken.ask("PING").await, "(closed)");
}

#[tokio::test]
async fn the_header_of_an_untrusted_address_is_refused() {
    let cluster = start(1, &["--redis-trusted-proxies=192.0.2.1"]).await;
    let mut redis = cluster.node(1).redis().await;
    redis.write(b"PROXY TCP4 192.0.2.7 192.0.2.1 4000 6379\r\n").await;
    redis.reply().await.has("-ERR");
    assert!(!redis.ask("CLIENT INFO").await.to_string().contains("192.0.2.7"));
}

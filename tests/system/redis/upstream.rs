//! Permissions and backups while the Redis port forwards. `tests/redis` tests the migration itself.

use holdfast_tests::{RedisConnection, Response, Setup};
use serde_json::json;

use super::permissions::with_certificate;
use super::real_redis::RealRedis;
use super::{RELEASE, ask_until_served};
use crate::security::access::secured::{Secured, section};
use crate::storage::backups::{back_up, json_output, restore_node};

#[tokio::test]
async fn a_caller_reaches_only_its_own_keys_at_the_old_redis() {
    let Some(old) = RealRedis::start().await else { return };
    let mut direct = RedisConnection::open(old.address).await;
    direct.ask("SET theirs secret").await;
    let secured = Secured::start(old.behind_a_node(), &[]).await;
    secured.apply(&section("billing", "hold = ['invoices:*']")).await;
    with_certificate(&secured, "ca").await.ask("GET theirs").await.has("-NOAUTH");

    let mut redis = with_certificate(&secured, "billing").await;
    assert_eq!(ask_until_served(&mut redis, "SET invoices:1 t NX").await, "OK");
    for command in
        ["GET theirs", "APPEND theirs x", "BLPOP theirs 1", "WATCH theirs", "PUBLISH theirs m", "DBSIZE"]
    {
        redis.ask(command).await.has("-NOPERM");
    }
    redis.call(&["EVAL", RELEASE, "1", "theirs", "secret"]).await.has("-NOPERM");
    redis.call(&["EVAL", "return redis.call('del', 'theirs')", "0"]).await.has("-NOPERM");
    assert_eq!(redis.pipeline(&["KEYS *", "SCAN 0"]).await, "[[invoices:1], [0, [invoices:1]]]");
    assert_eq!(direct.ask("MGET theirs invoices:1").await, "[secret, t]");
    secured.cluster.node(1).wait_for_log("redis blpop").await;
}

#[tokio::test]
async fn forwarded_acquires_are_throttled_and_releases_are_not() {
    let Some(old) = RealRedis::start().await else { return };
    let secured = Secured::start(old.behind_a_node(), &[]).await;
    secured.apply(&section("billing", "hold = ['*']\nmost = { calls_per_s = 1 }")).await;
    let mut redis = with_certificate(&secured, "billing").await;
    assert_eq!(ask_until_served(&mut redis, "SET job t NX").await, "OK");
    redis.pipeline(&["SET job t NX"; 50]).await.has("rate_limited");
    assert_eq!(redis.call(&["EVAL", RELEASE, "1", "job", "t"]).await, "1");
}

#[tokio::test]
async fn a_restored_cluster_still_forwards_and_grants_nothing_without_the_flag() {
    let Some(old) = RealRedis::start().await else { return };
    let first = old.behind_a_node().start().await;
    assert_eq!(ask_until_served(&mut first.node(1).redis().await, "SET job t NX").await, "OK");
    let file = first.directory().join("backup");
    json_output(&back_up(first.client(1).url(), &file));
    first.kill_all();

    for (setup, response) in
        [(old.behind_a_node(), "nil"), (Setup::nodes(1).with_redis(), "--redis-upstream")]
    {
        let restored = setup.make();
        assert_eq!(restore_node(&file, &restored, 1, &[])["forwards_to_redis"], true);
        restored.start_all();
        restored.ready().await;
        restored.node(1).redis().await.ask("SET job other NX").await.has(response);
        let client = restored.client(1);
        let warns =
            |status: Response| status.ok().body["problems"].to_string().contains("restored from a backup");
        assert_eq!(warns(client.get("/v1/redis/status").await.unwrap()), response == "nil");
        assert!(!warns(client.delete("/v1/redis/traffic", &json!({})).await.unwrap()));
    }
}

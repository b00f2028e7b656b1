//! Killed leaders, lost quorums, restarts and restores.

use std::time::Duration;

use futures_util::future::join_all;
use holdfast_tests::{Attempt, LoopbackHost, PATIENCE, RedisReply, Setup, eventually, let_pass};
use tempfile::NamedTempFile;

use super::{ask_until_served, lose_quorum, start};
use crate::storage::backups::{back_up, json_output, restore_node};

#[tokio::test]
async fn a_killed_leader_loses_no_lock_and_no_command_counts_twice() {
    let cluster = start(3).await;
    let leader = cluster.leader().await;
    let others = cluster.others(leader);
    assert_eq!(cluster.node(leader).redis().await.ask("SET job token NX PX 600000").await, "OK");
    let count = async |node: u64| {
        let (mut redis, mut drawn) = (cluster.node(node).redis().await, Vec::new());
        while drawn.len() < 40 {
            drawn.push(ask_until_served(&mut redis, "INCR n").await.number());
            if drawn.len() == 10 {
                cluster.node(leader).kill();
            }
        }
        drawn
    };
    let mut drawn = join_all(others.iter().cycle().take(4).map(|node| count(*node))).await.concat();
    drawn.sort_unstable();
    assert_eq!(drawn, Vec::from_iter(1..=160));
    let mut redis = cluster.node(others[0]).redis().await;
    assert_eq!(redis.pipeline(&["SET job other NX", "GET job"]).await, "[nil, token]");
}

#[tokio::test]
async fn without_a_quorum_commands_get_loading_and_an_abandoned_acquire_is_never_applied() {
    let cluster = start(3).await;
    let node = cluster.node(cluster.others(cluster.leader().await)[0]);
    lose_quorum(&cluster, node.id()).await;
    let mut redis = node.redis().await;
    assert_eq!(redis.ask("PING").await, "PONG");
    redis.ask("INFO replication").await.has("role:slave");
    redis.ask("ROLE").await.has("[slave, ");
    for reply in redis.pipeline(&["SET refused t NX", "GET k"]).await.parts() {
        reply.has("-LOADING ");
    }
    let mut stackexchange = node.redis().await;
    stackexchange.pipeline(&["SENTINEL MASTERS", "INFO replication"]).await.has("role:slave");
    let mut impatient = node.redis().await;
    impatient.send(&["SET abandoned t NX"]).await;
    impatient.close_output().await;
    let reply = impatient.reply().await;
    assert!(matches!(&reply, RedisReply::Error(line) if !line.starts_with("ERR")), "{reply}");

    cluster.start_all();
    cluster.ready().await;
    assert_eq!(ask_until_served(&mut node.redis().await, "EXISTS refused abandoned").await, "0");
    let is_master = async || (node.redis().await.ask("ROLE").await == "[master, 0, []]").then_some(());
    eventually(PATIENCE, "the node is a master again", is_master).await;
    assert_eq!(stackexchange.reply().await, "(closed)", "it must learn the new role");
}

#[tokio::test]
async fn a_watch_that_found_no_leader_aborts_the_transaction_unless_it_is_repeated() {
    let cluster = start(2).await;
    let (mut careless, mut careful) = (cluster.node(1).redis().await, cluster.node(1).redis().await);
    lose_quorum(&cluster, 1).await;
    let replies = tokio::join!(careless.ask("WATCH job"), careful.ask("WATCH job"));
    [replies.0, replies.1].iter().for_each(|reply| reply.has("-LOADING "));
    cluster.node(2).start();
    cluster.ready().await;
    assert_eq!(ask_until_served(&mut careful, "WATCH job").await, "OK");
    let release = ["MULTI", "DEL job", "EXEC"];
    assert_eq!(careful.pipeline(&release).await, "[OK, QUEUED, [0]]");
    assert_eq!(careless.pipeline(&release).await, "[OK, QUEUED, nil]");
    assert_eq!(careless.pipeline(&release).await, "[OK, QUEUED, [0]]");
}

#[tokio::test]
async fn a_node_that_stays_without_a_leader_disconnects_its_clients() {
    // One test waits for both clusters, because that takes 30 s.
    let (cluster, password) = (start(2).await, NamedTempFile::new().unwrap());
    let args = vec![
        format!("--redis-upstream=redis://{}", LoopbackHost::choose().reserve(1)[0].client),
        format!("--redis-upstream-password-file={}", password.path().display()),
    ];
    std::fs::write(&password, "secret").unwrap();
    let migrating = Setup { args, ..Setup::nodes(2) }.with_redis().make();
    migrating.node(1).start();
    let (mut redis, mut subscriber) = (cluster.node(1).redis().await, cluster.node(1).redis().await);
    subscriber.ask("SUBSCRIBE jobs").await;
    lose_quorum(&cluster, 1).await;
    redis.ask("GET job").await.has("-LOADING ");
    assert_eq!(redis.ask("PING").await, "PONG");
    assert_eq!(subscriber.reply().await, "(closed)");
    migrating.node(1).wait_for_log("serving").await;
    migrating.node(1).redis().await.ask("AUTH secret").await.has("-LOADING ");
    cluster.node(1).wait_for_log("This node has no leader, so it cannot receive messages").await;
    assert_eq!(ask_until_served(&mut redis, "GET job").await, "(closed)");

    let mut newcomer = cluster.node(1).redis().await;
    newcomer.ask("GET job").await.has("-LOADING ");
    assert_eq!(newcomer.reply().await, "(closed)");
    ask_until_served(&mut migrating.node(1).redis().await, "GET job").await;
    let log_in = async |handshake| migrating.node(1).redis().await.ask(handshake).await;
    let replies = tokio::join!(log_in("AUTH secret"), log_in("HELLO 3 AUTH default secret"));
    assert_eq!([replies.0, replies.1], ["(closed)"; 2]);
}

#[tokio::test]
async fn a_restored_cluster_has_the_keys_of_all_types_and_databases() {
    let old = start(1).await;
    let writes = [
        "SET job t NX PX 600000",
        "INCR n",
        "HSET h f 1",
        "SADD s m",
        "ZADD z 2 m",
        "SELECT 3",
        "RPUSH l a b",
    ];
    let mut redis = old.node(1).redis().await;
    assert_eq!(redis.call(&[&b"SET"[..], b"\xac\xed\x00", b"raw"]).await, "OK");
    assert_eq!(redis.pipeline(&writes).await, "[OK, 1, 1, 1, 1, OK, 2]");
    let file = old.directory().join("backup");
    json_output(&back_up(old.client(1).url(), &file));
    old.kill_all();

    let new = Setup::nodes(1).with_redis().make();
    restore_node(&file, &new, 1, &[]);
    new.start_all();
    new.ready().await;
    let mut redis = new.node(1).redis().await;
    assert_eq!(ask_until_served(&mut redis, "GET job").await, "t");
    assert!((1..=600_000).contains(&redis.ask("PTTL job").await.number()));
    assert_eq!(redis.call(&[&b"GET"[..], b"\xac\xed\x00"]).await, "raw");
    let reads = ["INCR n", "HGET h f", "SISMEMBER s m", "ZSCORE z m", "SELECT 3", "LRANGE l 0 -1"];
    assert_eq!(redis.pipeline(&reads).await, "[2, 1, 1, 2, OK, [a, b]]");
    assert!(new.retrying_client(0).lock("job").await.ok().held_fence().is_some());
}

#[tokio::test]
async fn a_disconnect_during_an_election_applies_the_release_and_drops_the_acquire() {
    let cluster = start(2).await;
    let mut redis = cluster.node(1).redis().await;
    assert_eq!(redis.ask("SET a t NX").await, "OK");
    cluster.node(2).pause();
    let is_alone = async || (!cluster.node(1).is_ready().await).then_some(());
    eventually(PATIENCE, "the node has no leader", is_alone).await;
    redis.send(&["DEL a", "SET b t NX"]).await;
    drop(redis);
    // The node takes a moment to notice that a connection has closed.
    let_pass(Duration::from_millis(750)).await;
    cluster.node(2).resume();
    eventually(PATIENCE, "neither key exists", async || {
        (cluster.node(2).redis().await.ask("EXISTS a b").await == "0").then_some(())
    })
    .await;
}

#[tokio::test]
async fn no_lease_ends_while_the_leader_is_the_only_node() {
    let cluster = start(3).await;
    let leader = cluster.node(cluster.leader().await);
    let attempt = Attempt::at("native").ttl_ms(8_000);
    leader.client().acquire(&attempt).await.unwrap().ok();
    assert_eq!(leader.redis().await.ask("SET key t NX PX 8000").await, "OK");
    lose_quorum(&cluster, leader.id()).await;
    let_pass(Duration::from_secs(8)).await;
    cluster.start_all();
    cluster.retrying_client(0).renew(&attempt).await.ok();
    assert_eq!(ask_until_served(&mut leader.redis().await, "GET key").await, "t");
}

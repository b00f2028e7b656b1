//! `--redis-upstream` with host names.

use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::process::Stdio;
use std::time::Duration;

use holdfast_tests::{Cluster, LoopbackHost, PATIENCE, RedisConnection, Setup, eventually};
use tempfile::TempDir;
use tokio::process::Command;

use super::name_server::{NameServer, SILENT};
use crate::redis::real_redis::{PROGRAM, RealRedis};

fn ipv4(ip: IpAddr) -> Ipv4Addr {
    ip.to_string().parse().unwrap()
}

async fn node_in_front_of(upstream: &str) -> Cluster {
    Setup { args: vec![format!("--redis-upstream={upstream}")], ..Setup::nodes(1) }.with_redis().start().await
}

/// Retries the command on new connections, each of which needs its own link to Redis, until the reply has these words.
async fn wait_for_reply(cluster: &Cluster, command: &str, words: &str) {
    eventually(PATIENCE, &format!("{command} returns {words}"), async || {
        cluster.node(1).redis().await.ask(command).await.to_string().contains(words).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_node_forwards_with_slow_dns_but_not_to_an_address_that_dns_no_longer_returns() {
    let Some(dns) = NameServer::start("").await else { return };
    let Some(old) = RealRedis::start().await else { return };
    dns.set("redis.test", &[SILENT, ipv4(old.address.ip())]);
    dns.respond_after(Duration::from_millis(3_300)); // Longer than a connect to Redis may take.
    let cluster = node_in_front_of(&format!("redis://redis.test:{}", old.address.port())).await;
    wait_for_reply(&cluster, "SET job t", "OK").await;
    cluster.node(1).wait_for_log("the DNS lookup of redis.test is slow").await;

    dns.remove("redis.test");
    dns.respond_after(Duration::ZERO);
    wait_for_reply(&cluster, "GET job", "the DNS lookup of redis.test failed").await;
    cluster.node(1).redis().await.ask("DEL job").await.has("Nothing was changed");
    assert_eq!(RedisConnection::open(old.address).await.ask("GET job").await, "t");
    cluster.ready().await;
}

#[tokio::test]
async fn a_node_finds_the_master_through_a_sentinel_with_slow_dns() {
    let Some(dns) = NameServer::start("").await else { return };
    let Some(master) = RealRedis::start().await else { return };
    let (directory, address) = (TempDir::new().unwrap(), LoopbackHost::choose().reserve(1)[0].client);
    let config = directory.path().join("sentinel.conf");
    let monitor = format!("sentinel monitor locks {} {} 1", master.address.ip(), master.address.port());
    fs::write(&config, format!("bind {}\nport {}\n{monitor}\n", address.ip(), address.port())).unwrap();
    let mut sentinel = Command::new(PROGRAM);
    let _sentinel =
        sentinel.arg(config).arg("--sentinel").stdout(Stdio::null()).kill_on_drop(true).spawn().unwrap();

    dns.set("sentinel.test", &[ipv4(address.ip())]);
    dns.respond_after(Duration::from_millis(1_300)); // Longer than a Sentinel may take to reply.
    let cluster = node_in_front_of(&format!("redis+sentinel://sentinel.test:{}/locks", address.port())).await;
    wait_for_reply(&cluster, "SET job t", "OK").await;
    assert_eq!(RedisConnection::open(master.address).await.ask("GET job").await, "t");
}

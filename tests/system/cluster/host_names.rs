//! Nodes that know each other by host names, while DNS is slow, down or changing.

mod name_server;
mod redis_upstream;

use std::fs;
use std::net::Ipv4Addr;
use std::time::Duration;

use holdfast_replica::network::limits::LOOKUP_TIMEOUT;
use holdfast_tests::{
    Addresses, Attempt, Cluster, Node, PATIENCE, Setup, Signal, eventually, holdfast, let_pass,
};
use serde_json::Value;
use tokio::process::Command;

use self::name_server::{NameServer, SILENT};
use crate::storage::backups::{error_of, json_output};

// Each test has its own network namespace, so these ports are always free.
const CLIENT_PORT: u16 = 7101;
const PEER_PORT: u16 = 7201;
/// Longer than a connect may take.
const SLOW: Duration = Duration::from_millis(700);
const SPLIT_BRAIN: &str = "grant the same locks";

fn machine(number: u64) -> Ipv4Addr {
    Ipv4Addr::new(127, 1, 0, number.try_into().unwrap())
}

fn addresses_at(ip: Ipv4Addr) -> Addresses {
    Addresses { client: (ip, CLIENT_PORT).into(), peer: (ip, PEER_PORT).into() }
}

fn name_of(id: u64) -> String {
    format!("n{id}.test")
}

/// The flag that lists nodes 1, 2 and so on at these hosts.
fn initial_cluster(hosts: impl IntoIterator<Item = impl ToString>) -> String {
    let members = (1..).zip(hosts).map(|(id, host)| format!("{id}={}:{PEER_PORT}", host.to_string()));
    format!("--initial-cluster={}", members.collect::<Vec<_>>().join(","))
}

/// Adds a node to `cluster` without starting it.
fn add_node(cluster: &mut Cluster, id: u64, ip: Ipv4Addr, args: Vec<String>) {
    let path = |suffix: &str| cluster.directory().join(format!("node-{id}{suffix}"));
    cluster.adopt(Node::new(id, addresses_at(ip), path(""), path(".log"), args));
}

fn args_of_named_node(id: u64) -> Vec<String> {
    vec![initial_cluster((1..=3).map(name_of)), format!("--peer-advertise={}:{PEER_PORT}", name_of(id))]
}

/// Starts three nodes that know each other by name. Each name resolves to `before`, and then to the node's address.
async fn named_cluster(dns: &NameServer, before: &[Ipv4Addr]) -> Cluster {
    let mut cluster = Setup::nodes(0).make();
    for id in 1..=3 {
        dns.set(&name_of(id), &[before, &[machine(id)]].concat());
        add_node(&mut cluster, id, machine(id), args_of_named_node(id));
    }
    cluster.start_all();
    cluster.leader().await;
    cluster
}

/// Starts a cluster whose nodes know each other by IP address.
async fn cluster_at(ips: &[Ipv4Addr]) -> Cluster {
    let mut cluster = Setup::nodes(0).make();
    for (id, ip) in (1..).zip(ips) {
        add_node(&mut cluster, id, *ip, vec![initial_cluster(ips)]);
    }
    cluster.start_all();
    cluster.leader().await;
    cluster
}

fn lookup_threads(node: &Node) -> usize {
    let threads = fs::read_dir(format!("/proc/{}/task", node.pid())).unwrap();
    let names = threads.filter_map(|thread| fs::read_to_string(thread.ok()?.path().join("comm")).ok());
    names.filter(|name| name.trim() == "dns-lookup").count()
}

#[tokio::test]
async fn a_cluster_forms_grows_restarts_and_fails_over_with_a_silent_name_server_and_silent_first_addresses()
{
    let Some(dns) = NameServer::start(&format!("options timeout:1\nnameserver {SILENT}")).await else {
        return;
    };
    let mut cluster = named_cluster(&dns, &[SILENT]).await;
    let holder = Attempt::at("db").ttl_ms(600_000);
    cluster.retrying_client(0).acquire(&holder).await.ok();
    cluster.node(1).wait_for_log("the DNS lookup of n2.test is slow").await;

    dns.set(&name_of(4), &[SILENT, machine(4)]);
    let join = format!("--join={}", cluster.client(1).url());
    add_node(&mut cluster, 4, machine(4), vec![join, format!("--peer-advertise=n4.test:{PEER_PORT}")]);
    cluster.start_all();
    cluster.node(4).ready(PATIENCE).await;
    cluster.node(4).wait_for_log("is now a voter").await;

    cluster.kill_all();
    cluster.start_all();
    let leader = cluster.leader().await;
    cluster.node(leader).kill();
    cluster.leader_among(&cluster.others(leader)).await;
    cluster.retrying_client(0).renew(&holder).await.ok();
}

#[tokio::test]
async fn a_cluster_fails_over_without_dns_and_hanging_lookups_neither_pile_up_nor_delay_exit() {
    // Each lookup hangs for longer than the test may wait for anything.
    let Some(dns) = NameServer::start("options timeout:30 attempts:5").await else { return };
    let cluster = named_cluster(&dns, &[]).await;
    dns.stop_responding();
    let leader = cluster.leader().await;
    let survivors = cluster.others(leader);
    let node = cluster.node(survivors[0]);
    let warning = format!("the DNS lookup of {} is slow. Check", name_of(survivors[1]));
    eventually(PATIENCE, "both lookups hang", async || (lookup_threads(node) >= 2).then_some(())).await;
    node.wait_for_log(&warning).await;
    cluster.ready().await;

    cluster.node(leader).kill();
    cluster.leader_among(&survivors).await;
    cluster.retrying_client(0).acquire(&Attempt::at("db")).await.ok();
    cluster.equal_digests(&survivors).await;
    assert!((2..=4).contains(&lookup_threads(node)), "one or two lookups for each peer");
    assert!(node.log().matches(&warning).count() <= 2, "{}", node.log());
    node.signal(Signal::Term);
    assert!(node.exited(Duration::from_secs(20)).await.success());
}

#[tokio::test]
async fn a_node_that_restarts_without_dns_waits_for_it() {
    let Some(dns) = NameServer::start("options timeout:1 attempts:1").await else { return };
    let cluster = named_cluster(&dns, &[]).await;
    cluster.kill_all();
    dns.stop_responding();
    cluster.start_all();
    cluster.node(1).wait_for_log("the DNS lookup of n2.test").await;
    let_pass(Duration::from_secs(1)).await;
    assert!(!cluster.node(1).is_ready().await);
    dns.respond_after(Duration::ZERO);
    cluster.leader().await;
}

#[tokio::test]
async fn two_nodes_that_start_apart_do_not_wait_for_the_hanging_name_of_the_third() {
    let Some(dns) = NameServer::start("options timeout:30 attempts:5").await else { return };
    let cluster = named_cluster(&dns, &[]).await;
    cluster.equal_digests(&cluster.ids()).await;
    cluster.kill_all();
    dns.ignore(&name_of(3));
    let election = async {
        cluster.node(1).start();
        cluster.node(1).wait_for_log("the DNS lookup of n3.test is slow").await;
        cluster.node(2).start();
        cluster.leader_among(&[1, 2]).await
    };
    tokio::time::timeout(LOOKUP_TIMEOUT, election).await.expect("node 1 stops waiting for the lookup");
}

#[tokio::test]
async fn a_follower_that_restarts_without_dns_is_never_ready_before_it_can_reach_the_leader() {
    let Some(dns) = NameServer::start("options timeout:1 attempts:1").await else { return };
    let cluster = named_cluster(&dns, &[]).await;
    cluster.ready().await;
    let follower = cluster.node(cluster.others(cluster.leader().await)[0]);
    follower.kill();
    dns.stop_responding();
    follower.start();
    eventually(PATIENCE, "the follower has caught up, and waits only for DNS", async || {
        let response = follower.client().get("/readyz?verbose").await.ok()?;
        let checks = response.body.to_string();
        assert!(!response.is_ok(), "{checks}");
        (checks.contains("DNS lookup has not succeeded") && !checks.contains("catching up")).then_some(())
    })
    .await;
    dns.respond_after(Duration::ZERO);
    follower.ready(PATIENCE).await;
}

#[tokio::test]
async fn a_node_joins_although_each_lookup_outlasts_its_first_attempt() {
    let Some(dns) = NameServer::start("options timeout:30").await else { return };
    let mut cluster = cluster_at(&[machine(1)]).await;
    dns.set(&name_of(1), &[machine(1)]);
    // The result arrives in the pause after an attempt of 10 s.
    dns.respond_after(Duration::from_millis(10_100));
    add_node(&mut cluster, 2, machine(2), vec![format!("--join=http://n1.test:{CLIENT_PORT}")]);
    cluster.start_all();
    cluster.node(2).ready(PATIENCE).await;
}

#[tokio::test]
async fn a_foreign_node_at_a_last_known_address_is_a_split_brain_only_if_dns_confirms_the_address() {
    let Some(dns) = NameServer::start("options timeout:2 attempts:1").await else { return };
    let mut cluster = named_cluster(&dns, &[]).await;
    dns.stop_responding();
    cluster.node(3).kill();
    let foreign = cluster_at(&[machine(11), machine(12), machine(3)]).await;
    cluster.leader_among(&[1, 2]).await;
    let_pass(Duration::from_secs(2)).await; // The leader dials at least twice a second.
    for node in cluster.nodes().iter().chain(foreign.nodes()) {
        assert!(!node.log().contains(SPLIT_BRAIN), "{}", node.log());
    }

    dns.respond_after(SLOW);
    eventually(PATIENCE, "the split brain is reported", async || {
        cluster.nodes().iter().any(|node| node.log().contains(SPLIT_BRAIN)).then_some(())
    })
    .await;

    dns.set(&name_of(3), &[machine(13)]);
    let moved = cluster.node(3).moved(addresses_at(machine(13)), args_of_named_node(3));
    cluster.dismiss(3);
    cluster.adopt(moved);
    cluster.start_all();
    cluster.leader().await;
}

#[tokio::test]
async fn a_single_node_finds_a_rival_with_slow_dns_but_not_at_an_address_that_dns_no_longer_returns() {
    let Some(dns) = NameServer::start("").await else { return };
    let (alone, mut other) = (cluster_at(&[machine(1)]).await, Setup::nodes(0).make());
    add_node(&mut other, 2, machine(2), Vec::new());
    other.start_all();
    other.leader().await;
    alone.kill_all();

    dns.set(&name_of(2), &[machine(2)]);
    dns.respond_after(SLOW);
    let list = initial_cluster([machine(1).to_string(), name_of(2)]);
    let node = alone.node(1).again(alone.node(1).data_dir().to_owned(), vec![list]);
    node.start();
    node.ready(PATIENCE).await;
    let is_refused = async || {
        let response = node.client().acquire(&Attempt::at("db")).await.unwrap();
        response.body.to_string().contains("split brain")
    };
    eventually(PATIENCE, "the node refuses to grant", async || is_refused().await.then_some(())).await;

    dns.remove(&name_of(2));
    other.kill_all();
    let_pass(Duration::from_secs(4)).await; // The last result is no longer current, and the rival is forgotten.
    other.start_all();
    other.leader().await;
    let_pass(Duration::from_secs(2)).await; // The node probes about once a second.
    assert!(!is_refused().await);
}

#[tokio::test]
async fn recover_waits_for_slow_lookups_and_warns_of_voters_that_it_cannot_check() {
    let Some(dns) = NameServer::start("").await else { return };
    let cluster = named_cluster(&dns, &[]).await;
    cluster.equal_digests(&cluster.ids()).await;
    cluster.node(1).kill();
    let recover = async |more: &[&str]| {
        let mut command = Command::new(holdfast());
        command.args(["recover", "--node-id", "1", "--data-dir"]).arg(cluster.node(1).data_dir());
        command.args(more).output().await.unwrap()
    };

    dns.set(&name_of(3), &[SILENT, machine(3)]);
    dns.respond_after(Duration::from_millis(2_200));
    let error = error_of(&recover(&["--yes"]).await);
    assert!(error.contains("node 2") && error.contains("node 3"), "{error}");
    assert!(error.contains("Nothing was changed") && !error.contains("checked"), "{error}");

    cluster.kill_all();
    dns.respond_after(Duration::ZERO);
    dns.remove(&name_of(2));
    let table = String::from_utf8(recover(&[]).await.stdout).unwrap();
    let row = |label: &str| table.lines().find_map(|line| line.strip_prefix(label)).map(str::trim);
    assert_eq!((row("lost"), row("not checked")), (Some("node 3"), Some("node 2")), "{table}");
    let output = recover(&["--yes", "--json"]).await;
    let warning = "warning: node 2 could not be checked, because the DNS lookup of n2.test failed";
    assert!(error_of(&output).contains(warning), "{}", error_of(&output));
    let report = json_output(&output);
    assert_eq!(
        (&report["recovered"], &report["unchecked"][0]["node_id"]),
        (&Value::from(true), &Value::from(2))
    );
}

//! The Sentinel commands that clients use.

use holdfast_tests::{Cluster, PATIENCE, RedisConnection, Setup, eventually};

use super::{ask_until_served, start};

pub(super) async fn sentinel(cluster: &Cluster, node: u64) -> RedisConnection {
    RedisConnection::open(cluster.node(node).sentinel_addr()).await
}

pub(super) async fn all_name_the_leader(cluster: &Cluster, nodes: &[u64]) -> u64 {
    eventually(PATIENCE, "all Sentinels name the leader", async || {
        let leader = cluster.leader_among(nodes).await;
        let address = cluster.node(leader).redis_addr();
        for node in nodes {
            let named = sentinel(cluster, *node).await.ask("SENTINEL get-master-addr-by-name holdfast").await;
            (named.to_string() == format!("[{}, {}]", address.ip(), address.port())).then_some(())?;
        }
        Some(leader)
    })
    .await
}

#[tokio::test]
async fn a_sentinel_knows_the_master_and_the_other_sentinels_and_has_no_keys() {
    let cluster = start(3).await;
    all_name_the_leader(&cluster, &cluster.ids()).await;
    let others = eventually(PATIENCE, "node 1 has heard of both others", async || {
        let others = sentinel(&cluster, 1).await.ask("SENTINEL SENTINELS mymaster").await;
        (others.parts().len() == 2).then_some(others)
    })
    .await;
    let mut sentinel = sentinel(&cluster, 1).await;
    [2, 3]
        .into_iter()
        .for_each(|node| others.has(&format!("port, {}", cluster.node(node).sentinel_addr().port())));
    let masters = sentinel.ask("SENTINEL MASTERS").await;
    ["name, holdfast,", "name, mymaster,", "flags, master,", "num-other-sentinels, 2,"]
        .into_iter()
        .for_each(|field| masters.has(field));
    for (command, response) in [
        ("SENTINEL GET-MASTER-ADDR-BY-NAME other", "nil"),
        ("SENTINEL MASTER other", "-ERR No such master with that name"),
        ("ROLE", "[sentinel, [holdfast, mymaster]]"),
        ("PING", "PONG"),
    ] {
        assert_eq!(sentinel.ask(command).await, response, "{command}");
    }
    sentinel.ask("INFO server").await.has("redis_mode:sentinel");
    sentinel.ask("HELLO 3").await.has("mode, sentinel");
    sentinel.ask("SET k v").await.has("-ERR unknown command");
}

#[tokio::test]
async fn sentinels_announce_the_next_leader_and_name_none_without_a_quorum() {
    let cluster = start(3).await;
    let old = all_name_the_leader(&cluster, &cluster.ids()).await;
    let others = cluster.others(old);
    assert_eq!(cluster.node(old).redis().await.ask("SET job token NX").await, "OK");
    let mut subscriber = sentinel(&cluster, others[0]).await;
    assert_eq!(subscriber.ask("SUBSCRIBE +switch-master").await, "[subscribe, +switch-master, 1]");
    let mut demotions = sentinel(&cluster, others[0]).await;
    demotions.ask("SUBSCRIBE +slave").await;
    let mut losses = sentinel(&cluster, others[0]).await;
    losses.ask("SUBSCRIBE +sdown").await;
    cluster.node(old).kill();
    let new = all_name_the_leader(&cluster, &others).await;
    let address = cluster.node(new).redis_addr();
    let ending = format!(" {} {}]", address.ip(), address.port());
    let switch = loop {
        let message = subscriber.reply().await.to_string();
        if message.ends_with(&ending) {
            break message;
        }
    };
    assert!(
        switch.starts_with("[message, +switch-master, holdfast ") && switch.split(' ').count() == 7,
        "{switch}"
    );
    assert_eq!(ask_until_served(&mut cluster.node(new).redis().await, "GET job").await, "token");
    demotions.reply().await.has(" @ holdfast ");

    cluster.node(others[1]).kill();
    losses.reply().await.has("[message, +sdown, master holdfast ");
    let mut alone = sentinel(&cluster, others[0]).await;
    eventually(PATIENCE, "the Sentinel names no master", async || {
        alone
            .ask("SENTINEL get-master-addr-by-name holdfast")
            .await
            .to_string()
            .starts_with("-LOADING")
            .then_some(())
    })
    .await;
    alone.ask("SENTINEL MASTERS").await.has("s_down");
    assert_eq!(alone.ask("PING").await, "PONG");
    for handshake in ["HELLO 3", "PING", "AUTH password"] {
        let mut newcomer = sentinel(&cluster, others[0]).await;
        newcomer.ask(handshake).await.has("-LOADING ");
        assert_eq!(newcomer.reply().await, "(closed)");
    }
}

#[tokio::test]
async fn every_sentinel_lists_the_followers_as_replicas_that_get_no_reads() {
    let cluster = start(3).await;
    for node in cluster.ids() {
        let replicas = eventually(PATIENCE, "the followers are the replicas", async || {
            let followers = cluster.others(cluster.leader().await);
            let replicas = sentinel(&cluster, node).await.ask("SENTINEL REPLICAS holdfast").await;
            let is_listed =
                |id| replicas.to_string().contains(&format!("name, {},", cluster.node(id).redis_addr()));
            followers.into_iter().all(is_listed).then_some(replicas)
        })
        .await;
        assert_eq!(replicas.parts().len(), 2);
        // Predis finds the flags by their position.
        replicas.parts().iter().for_each(|replica| replica.parts()[9].has("slave,disconnected"));
    }
}

#[tokio::test]
async fn a_frozen_member_ends_only_the_standby_connections_of_stackexchange_redis() {
    let cluster = start(3).await;
    let leader = cluster.leader().await;
    let followers = cluster.others(leader);
    let node = cluster.node(followers[0]);
    for frozen in [followers[1], leader] {
        eventually(PATIENCE, "the node has heard of both others", async || {
            let others = sentinel(&cluster, node.id()).await.ask("SENTINEL SENTINELS holdfast").await;
            (others.parts().len() == 2 && !others.to_string().contains("s_down")).then_some(())
        })
        .await;
        let (mut standby, mut active, mut other) =
            (node.redis().await, node.redis().await, node.redis().await);
        standby.pipeline(&["SENTINEL MASTERS", "GET __Booksleeve_TieBreak"]).await;
        active.pipeline(&["SENTINEL MASTERS", "SET job token NX"]).await;
        cluster.node(frozen).pause();
        assert_eq!(standby.reply().await, "(closed)");
        assert_eq!([active.ask("PING").await, other.ask("PING").await], ["PONG"; 2]);
        cluster.node(frozen).resume();
    }
}

/// Prepares a node whose other ports are on loopback.
fn node_with(flags: &str) -> Cluster {
    let args = format!("--insecure {flags}").split(' ').map(Into::into).collect();
    Setup { args, ..Setup::nodes(1) }.make()
}

#[tokio::test]
async fn a_node_does_not_start_if_its_sentinel_would_send_other_machines_to_a_loopback_address() {
    for (flags, missing) in [
        ("--redis-listen=0.0.0.0:0", "redis_advertise"),
        ("--redis-listen=127.0.0.1:0 --advertise=http://n1.example:7101", "redis_advertise"),
        ("--redis-listen=0.0.0.0:0 --advertise=http://localhost:7101", "redis_advertise"),
        ("--redis-listen=0.0.0.0:0 --redis-advertise=n1.example:6379", "sentinel_advertise"),
    ] {
        let cluster = node_with(&format!("--sentinel-listen=0.0.0.0:0 {flags}"));
        let node = cluster.node(1);
        node.start();
        assert_eq!(node.exited(PATIENCE).await.code(), Some(64), "{flags}: {}", node.log());
        assert!(node.log().contains(missing), "{flags}: {}", node.log());
        assert!(!node.data_dir().exists(), "{flags}");
    }
}

#[tokio::test]
async fn a_node_starts_if_its_addresses_are_chosen_or_public_or_its_sentinel_is_local() {
    for flags in [
        "--sentinel-listen=0.0.0.0:0 --redis-advertise=127.0.0.1:1 --sentinel-advertise=127.0.0.1:2",
        "--sentinel-listen=0.0.0.0:0 --advertise=http://n1.example:7101",
        "--sentinel-listen=127.0.0.1:0",
    ] {
        let cluster = node_with(&format!("--redis-listen=0.0.0.0:0 {flags}"));
        cluster.start_all();
        cluster.ready().await;
        assert!(cluster.node(1).terminate().await.success(), "{flags}");
    }
}

#[tokio::test]
async fn a_sentinel_with_a_public_address_names_no_other_members_loopback_address() {
    let cluster = start(3).await;
    let public = cluster.node(cluster.others(cluster.leader().await)[0]);
    assert!(public.terminate().await.success());
    public.start_with_variable("HOLDFAST_REDIS_ADVERTISE", "public.example:6379");
    cluster.ready().await;
    let mut sentinel = sentinel(&cluster, public.id()).await;
    for (command, reply) in [("REPLICAS", "[]"), ("GET-MASTER-ADDR-BY-NAME", "[public.example, 6379]")] {
        assert_eq!(sentinel.ask(&format!("SENTINEL {command} holdfast")).await, reply, "{command}");
    }
    let others = sentinel.ask("SENTINEL SENTINELS holdfast").await;
    assert_eq!(others.parts().len(), 2, "its own Sentinel has a loopback address too: {others}");
}

//! A problem on one node appears in the cluster's health.

use std::fs::{self, File, Permissions};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;
use std::process::Command;

use holdfast_tests::{Attempt, Cluster, PATIENCE, Setup, eventually, holdfast};
use serde_json::Value;
use time::macros::utc_datetime as utc;

use crate::locks::schedules::{Clock, NIGHTLY, runs};
use crate::storage::backups::run;
use crate::storage::disk_full::SmallDisk;

/// Waits until the health reported by this node contains `words`.
async fn health_says(cluster: &Cluster, node: u64, words: &str) -> Value {
    eventually(PATIENCE, &format!("the health says {words}"), async || {
        Some(cluster.status(node).await?.0).filter(|status| status["health"].to_string().contains(words))
    })
    .await
}

fn exit_status(cluster: &Cluster, option: &str) -> i32 {
    run(&["cluster", "status", option, "--endpoints", cluster.client(1).url()]).status.code().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_small_disk_is_a_hint_and_a_full_one_fails_every_check() {
    let place = tempfile::tempdir().unwrap();
    let Some(disk) = SmallDisk::mount(place.path()) else { return };
    let cluster = Setup { data_dirs: vec![place.path().join("data")], ..Setup::nodes(1) }.start().await;
    let ballast = disk.fill(8 << 20);
    let status = health_says(&cluster, 1, "node 1: the node is low on disk space").await;
    assert_eq!(status["restart_blockers"], status["health"]["reasons"]);
    assert_eq!((exit_status(&cluster, "--check"), exit_status(&cluster, "--ready")), (1, 1));

    fs::remove_file(ballast).unwrap();
    cluster.ready().await;
    eventually(PATIENCE, "there is a hint", async || {
        cluster.status(1).await.filter(|view| view.0["hints"].to_string().contains("bytes are free"))
    })
    .await;
    assert_eq!((exit_status(&cluster, "--check"), exit_status(&cluster, "--ready")), (0, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_with_many_keys_is_degraded_but_ready_and_may_restart() {
    let args = vec!["--redis-max-memory".into(), "1MiB".into()];
    let cluster = Setup { args, ..Setup::nodes(1).with_redis() }.start().await;
    let mut redis = cluster.node(1).redis().await;
    for key in 0..220 {
        assert_eq!(redis.ask(&format!("SET {key} {}", "x".repeat(4_000))).await, "OK");
    }
    let status = health_says(&cluster, 1, "the Redis keys use").await;
    assert_eq!(status["restart_blockers"].to_string(), "[]");
    assert_eq!((exit_status(&cluster, "--check"), exit_status(&cluster, "--ready")), (1, 0));
}

/// Returns a program that runs a node with the disk faults of the chaos scenarios, and with a watchdog at the socket `notify`.
fn with_disk_faults(cluster: &Cluster) -> PathBuf {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/chaos/shims/disk-faults.c");
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-o", "faults.so", source, "-ldl"]).current_dir(cluster.directory());
    assert!(compiler.status().unwrap().success());
    fs::write(cluster.directory().join("faults"), "0000 0").unwrap();
    let directory = cluster.directory().display();
    let script = format!(
        "#!/bin/sh\nexport LD_PRELOAD=$LD_PRELOAD:{directory}/faults.so\n\
         export CHAOS_DISK={directory}/faults CHAOS_DISK_DIRECTORY={directory}\n\
         NOTIFY_SOCKET={directory}/notify WATCHDOG_USEC=1000000 exec '{}' \"$@\"\n",
        holdfast().display()
    );
    let program = cluster.directory().join("with-faults");
    fs::write(&program, script).unwrap();
    fs::set_permissions(&program, Permissions::from_mode(0o755)).unwrap();
    program
}

/// Writes in place, because the node has mapped the file.
fn set_disk_faults(cluster: &Cluster, faults: &[u8]) {
    File::options().write(true).open(cluster.directory().join("faults")).unwrap().write_all(faults).unwrap();
}

async fn transfer(cluster: &Cluster, to: &str) {
    eventually(PATIENCE, &format!("node {to} leads"), async || {
        let client = cluster.client(1);
        run(&["cluster", "transfer", "--to", to, "--endpoints", client.url()]).status.success().then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_fsync_hangs_hands_over_feeds_its_watchdog_and_recovers() {
    let cluster = Setup::nodes(3).make();
    let watchdog = UnixDatagram::bind(cluster.directory().join("notify")).unwrap();
    watchdog.set_nonblocking(true).unwrap();
    cluster.node(1).start_with(&with_disk_faults(&cluster));
    cluster.start_all();
    cluster.ready().await;
    transfer(&cluster, "1").await;

    set_disk_faults(&cluster, b"0000 2");
    let hold = Attempt::at("db").ttl_ms(600_000);
    let fence = cluster.retrying_client(1).acquire(&hold).await.ok().fence();
    let successor = cluster.leader_among(&[2, 3]).await;
    let status = health_says(&cluster, successor, "node 1: the disk is hung").await;
    assert!(status["restart_blockers"].to_string().contains("is hung"), "{status}");
    cluster.client(1).get("/livez").await.unwrap().ok();
    while watchdog.recv(&mut [0; 512]).is_ok() {}
    for _ in 0..3 {
        eventually(PATIENCE, "the watchdog is fed", async || {
            let mut message = [0; 512];
            watchdog.recv(&mut message).ok()?;
            String::from_utf8_lossy(&message).contains("WATCHDOG=1").then_some(())
        })
        .await;
    }

    set_disk_faults(&cluster, b"0000 0");
    health_says(&cluster, 1, "\"ok\"").await;
    cluster.node(successor).kill();
    assert_eq!(cluster.retrying_client(0).renew(&hold).await.ok().fence(), fence);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_whose_fsync_hangs_fails_its_waits_and_the_waiters_keep_their_places() {
    let cluster = Setup::nodes(3).make();
    cluster.node(1).start_with(&with_disk_faults(&cluster));
    cluster.start_all();
    cluster.ready().await;
    transfer(&cluster, "2").await;
    let healthy = cluster.retrying_client(1);
    let hold = Attempt::at("db").ttl_ms(600_000);
    healthy.acquire(&hold).await.ok();

    set_disk_faults(&cluster, b"0000 2");
    let waiter = Attempt::at("db").owner("waiter").wait_ms(60_000);
    let sent_away = eventually(PATIENCE, "the waiter is sent away", async || {
        cluster
            .client(1)
            .acquire(&waiter)
            .await
            .ok()
            .filter(|response| response.detail().contains("disk is hung"))
    })
    .await;
    assert_eq!(sent_away.code(), "unknown_outcome");
    assert_eq!(cluster.client(2).lock("db").await.unwrap().ok().queue(), ["waiter"]);
    healthy.release(&hold).await.ok();
    healthy.acquire(&waiter).await.ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_whose_fsync_hangs_does_not_skip_a_run_that_is_due() {
    let cluster = Setup::nodes(3).make();
    let clock = Clock::new(&cluster);
    clock.step_to(utc!(2031-03-03 03:00));
    for (node, program) in cluster.nodes().iter().zip([with_disk_faults(&cluster), holdfast(), holdfast()]) {
        clock.start(node, &program);
    }
    cluster.ready().await;
    transfer(&cluster, "2").await;
    let job = || Attempt::at("job").schedule(NIGHTLY);
    assert!(runs(&cluster.client(1), job()).await);

    set_disk_faults(&cluster, b"0000 2");
    cluster.client(2).acquire(&Attempt::at("other")).await.unwrap().ok();
    health_says(&cluster, 2, "node 1: the disk is hung").await;
    // Like an outage, the step leaves the cluster's Unix time behind the wall clocks.
    clock.step_to(utc!(2031-03-04 03:00));
    cluster.client(1).acquire(&job()).await.unwrap().ok();
}

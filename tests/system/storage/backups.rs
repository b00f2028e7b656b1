//! Online backups, and restoring new clusters from them.

use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt, chown, symlink};
use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use holdfast_client::{Client, WatchItem};
use holdfast_replica::backup::check_file;
use holdfast_tests::{Attempt, Cluster, PATIENCE, Setup, eventually, holdfast, let_pass, new_token};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;

use crate::storage::disk_full::SmallDisk;

const LONG_MS: u64 = 600_000;

/// Runs `holdfast` and waits for it to exit.
pub(crate) fn run(args: &[&str]) -> Output {
    Command::new(holdfast()).args(args).env_remove("HOLDFAST_ENDPOINTS").output().unwrap()
}

pub(crate) fn error_of(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Parses the JSON output of a successful run.
#[track_caller]
pub(crate) fn json_output(output: &Output) -> Value {
    assert!(output.status.success(), "{}", error_of(output));
    serde_json::from_slice(&output.stdout).unwrap()
}

pub(crate) fn back_up(url: &str, file: &Path) -> Output {
    run(&["cluster", "backup", file.to_str().unwrap(), "--endpoints", url, "--json"])
}

pub(crate) fn list_of(cluster: &Cluster) -> String {
    let members = cluster.nodes().iter().map(|node| format!("{}={}", node.id(), node.addresses().peer));
    members.collect::<Vec<_>>().join(",")
}

/// Restores the backup on each node of a cluster that was not started yet.
fn restore(file: &Path, cluster: &Cluster, more: &[&str]) -> Vec<Value> {
    cluster.ids().into_iter().map(|id| restore_node(file, cluster, id, more)).collect()
}

/// Restores the backup on a node whose data directory does not exist yet.
pub(crate) fn restore_node(file: &Path, cluster: &Cluster, id: u64, more: &[&str]) -> Value {
    let (list, directory) = (list_of(cluster), cluster.node(id).data_dir().to_str().unwrap().to_owned());
    let id = id.to_string();
    let mut args = vec!["restore", file.to_str().unwrap(), "--node-id", &id, "--data-dir", &directory];
    args.extend(["--initial-cluster", &list, "--json"]);
    args.extend(more);
    json_output(&run(&args))
}

pub(crate) async fn queue_of(cluster: &Cluster, lock: &str, expected: &[&str]) {
    eventually(PATIENCE, &format!("{expected:?} wait for {lock}"), async || {
        (cluster.retrying_client(0).lock(lock).await.ok().queue() == expected).then_some(())
    })
    .await;
}

/// Acquires and releases locks until it is stopped. Returns the number of rounds.
async fn keep_busy(retrying: holdfast_tests::RetryingClient, stop: watch::Receiver<bool>) -> u64 {
    let mut times = 0;
    while !*stop.borrow() {
        let attempt = Attempt::at("busy").wait_ms(60_000);
        retrying.acquire(&attempt).await.ok();
        retrying.release(&attempt).await.ok();
        times += 1;
    }
    times
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_keeps_holds_queues_and_sessions_and_raises_fences() {
    let old = Cluster::start(3).await;
    let retrying = old.retrying_client(0);
    let alice = Attempt::at("db").owner("alice").ttl_ms(LONG_MS);
    let fence = retrying.acquire(&alice).await.ok().fence();
    let [bob, carol] =
        ["bob", "carol"].map(|who| Attempt::at("db").owner(who).ttl_ms(LONG_MS).wait_ms(LONG_MS));
    let mut waiting = Vec::new();
    for (who, others) in [(&bob, &["bob"][..]), (&carol, &["bob", "carol"])] {
        let (retrying, attempt) = (old.retrying_client(1), who.clone());
        waiting.push(tokio::spawn(async move { retrying.acquire(&attempt).await }));
        queue_of(&old, "db", others).await;
    }
    let token = new_token();
    let body = json!({"token": token, "ttl_ms": LONG_MS});
    let session = retrying.post("/v1/sessions", &body, Duration::ZERO).await.ok().body["id"].clone();
    let session = session.as_str().unwrap();
    let in_session = Attempt::at("in session").in_session(session, &token);
    retrying.acquire(&in_session).await.ok();
    let permit = Attempt::at("pool").permits(2, 5).ttl_ms(LONG_MS);
    retrying.acquire(&permit).await.ok();
    let job = Attempt::at("job").once_ms(LONG_MS);
    retrying.acquire(&job).await.ok();
    let done = json!({"token": job.token, "done": true});
    retrying.post("/v1/locks/job/release", &done, Duration::ZERO).await.ok();

    let (stop, stopped) = watch::channel(false);
    let busy = tokio::spawn(keep_busy(old.retrying_client(2), stopped));
    let leader = old.leader().await;
    let follower = old.others(leader)[0];
    let file = old.directory().join("backup");
    let backup = json_output(&back_up(old.client(follower).url(), &file));
    stop.send_replace(true);
    assert!(busy.await.unwrap() > 0);
    let after = retrying.acquire(&Attempt::at("after").ttl_ms(LONG_MS)).await.ok().fence();
    let last_fence = backup["last_fence"].as_u64().unwrap();
    assert!(fence <= last_fence && last_fence < after, "{backup}");
    assert_eq!(backup["node_id"], follower);
    assert_eq!(backup["cluster_id"], old.cluster_id(1).await);
    assert_eq!(backup["bytes"].as_u64().unwrap(), fs::metadata(&file).unwrap().len());
    let seq = retrying.get("/v1/locks").await.ok().body["seq"].as_u64().unwrap();
    old.kill_all();
    waiting.iter().for_each(tokio::task::JoinHandle::abort);

    let new = Setup::nodes(3).make();
    let restored = restore(&file, &new, &[]);
    assert!(restored.iter().all(|one| one["cluster_id"] == restored[0]["cluster_id"]), "{restored:?}");
    assert!(restored[0]["cluster_id"] != backup["cluster_id"]);
    assert!(restored[0]["fences_above"].as_u64().unwrap() > last_fence);
    new.start_all();
    new.ready().await;
    assert_eq!(Some(&*new.cluster_id(1).await), restored[0]["cluster_id"].as_str());
    new.equal_digests(&new.ids()).await;

    let endpoints = new.nodes().iter().map(|node| node.client().url().to_owned());
    let client = Client::builder().endpoints(endpoints).build().unwrap();
    let first = tokio::time::timeout(PATIENCE, client.watch("", Some(seq)).next()).await.unwrap().unwrap();
    assert!(matches!(first, WatchItem::Reset(_)), "{first:?}");

    let retrying = new.retrying_client(0);
    assert_eq!(retrying.renew(&alice).await.ok().fence(), fence);
    assert!(restored[0]["waiters"].as_u64().unwrap() >= 2);
    assert_eq!(retrying.acquire(&Attempt::at("job").once_ms(LONG_MS)).await.code(), "already_done");
    assert_eq!(retrying.acquire(&Attempt::at("in session")).await.code(), "held");
    assert_eq!(retrying.lock("pool").await.ok().body["permits_out"], 2);
    assert_eq!(retrying.lock("after").await.ok().body["state"], "free");
    let path = format!("/v1/sessions/{session}");
    retrying.post(&format!("{path}/renew"), &json!({"token": token}), Duration::ZERO).await.ok();
    assert_eq!(retrying.get(&path).await.ok().body["holds"], json!(["in session"]));
    // Carol reconnects before Bob, but stays behind him in the queue.
    let mut waiting = Vec::new();
    for (who, node) in [(&carol, 1), (&bob, 2)] {
        let (retrying, attempt) = (new.retrying_client(node), who.clone());
        waiting.push(tokio::spawn(async move { retrying.acquire(&attempt).await.ok() }));
    }
    queue_of(&new, "db", &["bob", "carol"]).await;
    assert_eq!(retrying.release(&alice).await.ok().fence(), fence);
    let bobs = waiting.remove(1).await.unwrap().fence();
    retrying.release(&bob).await.ok();
    let carols = waiting.remove(0).await.unwrap().fence();
    assert!(last_fence < bobs && bobs < carols, "{last_fence} {bobs} {carols}");
    let ended = retrying.post(&format!("{path}/end"), &json!({"token": token}), Duration::ZERO).await.ok();
    assert_eq!(ended.body["released"], 1);
    new.equal_digests(&new.ids()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_restores_of_one_backup_never_share_a_fence() {
    let old = Cluster::start(1).await;
    let attempt = Attempt::at("db").ttl_ms(LONG_MS);
    let short = Attempt::at("short").ttl_ms(6_000);
    old.retrying_client(0).acquire(&attempt).await.ok();
    let fence = old.retrying_client(0).acquire(&short).await.ok().fence();
    let file = old.directory().join("backup");
    json_output(&back_up(old.client(1).url(), &file));
    old.kill_all();

    let one = Setup::nodes(1).make();
    restore(&file, &one, &[]);
    // The lease follows the new cluster's time. Counted from the restore, it would have expired by now.
    let_pass(Duration::from_secs(6)).await;
    one.start_all();
    one.ready().await;
    assert_eq!(one.retrying_client(0).renew(&short).await.ok().fence(), fence);
    let mut of_one = 0;
    for n in 0..20 {
        of_one = one
            .retrying_client(0)
            .acquire(&Attempt::at(format!("lock {n}")).ttl_ms(LONG_MS))
            .await
            .ok()
            .fence();
    }
    one.kill_all();

    let other = Setup::nodes(1).make();
    restore(&file, &other, &["--drop-holds"]);
    other.start_all();
    other.ready().await;
    let retrying = other.retrying_client(0);
    assert_eq!(retrying.renew(&attempt).await.code(), "lease_forced");
    let of_other = retrying.acquire(&Attempt::at("db")).await.ok().fence();
    assert!(of_one > fence && of_other > of_one, "{fence} {of_one} {of_other}");
    let history = retrying.get("/v1/locks/db/history").await.ok();
    assert_eq!(history.body["endings"][0]["ended"], "forced");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_verified_and_counted_without_a_cluster() {
    let cluster = Cluster::start(1).await;
    let (client, job) = (cluster.retrying_client(0), Attempt::at("job").once_ms(LONG_MS));
    for attempt in [&Attempt::at("a").ttl_ms(LONG_MS), &Attempt::at("b").ttl_ms(LONG_MS), &job] {
        client.acquire(attempt).await.ok();
    }
    client
        .post("/v1/locks/job/release", &json!({"token": job.token, "done": true}), Duration::ZERO)
        .await
        .ok();
    let file = cluster.directory().join("backup");
    let written = json_output(&back_up(cluster.client(1).url(), &file));
    cluster.kill_all();

    let verified = json_output(&run(&["verify-backup", file.to_str().unwrap(), "--json"]));
    assert!(
        written.as_object().unwrap().iter().all(|(field, value)| verified[field] == *value),
        "{verified}"
    );
    assert_eq!(["locks_held", "completed_runs", "sessions"].map(|count| verified[count].clone()), [2, 1, 0]);
    let piped = Command::new(holdfast())
        .args(["verify-backup", "-", "--json"])
        .stdin(fs::File::open(&file).unwrap())
        .output();
    assert_eq!(json_output(&piped.unwrap())["bytes"], written["bytes"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_backup_is_refused_before_any_write() {
    let cluster = Cluster::start(1).await;
    cluster.retrying_client(0).acquire(&Attempt::at("db").ttl_ms(LONG_MS)).await.ok();
    let file = cluster.directory().join("backup");
    json_output(&back_up(cluster.client(1).url(), &file));
    let whole = fs::read(&file).unwrap();
    let place = TempDir::with_prefix("holdfast-test-").unwrap();
    let directory = place.path().join("new");
    let bad = place.path().join("bad");
    let mut flipped = whole.clone();
    flipped[whole.len() / 2] ^= 1;
    let mut newer = whole.clone();
    newer[8] = 2;
    let cases = [
        (flipped, "damaged at offset"),
        (whole[..whole.len() - 1].to_vec(), "so it is truncated"),
        (newer, "backup format 2"),
        (b"something else altogether".to_vec(), "not a Holdfast backup"),
        (Vec::new(), "not a Holdfast backup"),
        ([&whole[..], b"x"].concat(), "after its trailer"),
    ];
    let restore = |file: &Path, more: &[&str]| {
        let (file, directory) = (file.to_str().unwrap(), directory.to_str().unwrap());
        run(&[&["restore", file, "--data-dir", directory, "--node-id", "1"], more].concat())
    };
    for (bytes, why) in cases {
        fs::write(&bad, bytes).unwrap();
        let output = restore(&bad, &[]);
        assert!(error_of(&output).contains(why), "{why}: {}", error_of(&output));
        assert!(output.status.code() == Some(1) && !directory.exists());
        let output = run(&["verify-backup", bad.to_str().unwrap(), "--json"]);
        assert!(error_of(&output).contains(why), "{why}: {}", error_of(&output));
        assert!(output.status.code() == Some(1) && output.stdout.is_empty());
    }
    let output = restore(&file, &["--initial-cluster", "2=127.0.0.1:1"]);
    assert!(output.status.code() == Some(64) && !directory.exists(), "{}", error_of(&output));
    fs::create_dir(&directory).unwrap();
    fs::write(directory.join("anything"), "").unwrap();
    let output = restore(&file, &[]);
    assert!(error_of(&output).contains("anything"), "{}", error_of(&output));
    assert_eq!((output.status.code(), fs::read_dir(&directory).unwrap().count()), (Some(64), 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_backup_keeps_the_previous_file() {
    let place = TempDir::with_prefix("holdfast-test-disk-").unwrap();
    let Some(disk) = SmallDisk::mount(&place.path().join("disk")) else { return };
    let cluster = Cluster::start(1).await;
    cluster.retrying_client(0).acquire(&Attempt::at("db").ttl_ms(LONG_MS)).await.ok();
    let directory = place.path().join("disk");
    let file = directory.join("backup");
    let first = json_output(&back_up(cluster.client(1).url(), &file));
    let before = fs::read(&file).unwrap();
    let ballast = disk.fill(0);
    let output = back_up(cluster.client(1).url(), &file);
    assert_eq!(output.status.code(), Some(1));
    assert!(error_of(&output).contains("No space left"), "{}", error_of(&output));
    assert_eq!(fs::read(&file).unwrap(), before);
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 2, "the backup and the ballast");
    fs::remove_file(ballast).unwrap();
    let second = json_output(&back_up(cluster.client(1).url(), &file));
    assert!(second["applied_index"].as_u64() >= first["applied_index"].as_u64());
    let output =
        run(&["cluster", "backup", directory.to_str().unwrap(), "--endpoints", cluster.client(1).url()]);
    assert!(error_of(&output).contains("it is a directory"), "{}", error_of(&output));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_can_go_to_pipes_devices_and_symlinks() {
    let cluster = Cluster::start(1).await;
    cluster.retrying_client(0).acquire(&Attempt::at("db").ttl_ms(LONG_MS)).await.ok();
    let (place, url) = (cluster.directory(), cluster.client(1).url().to_owned());
    let is_whole = |file: &Path| check_file(file).is_ok_and(|summary| summary.header.node == 1);

    // When the backup goes to standard output, the summary goes to standard error.
    for name in ["-", "/dev/stdout"] {
        let output = back_up(&url, Path::new(name));
        assert!(output.status.success(), "{name}: {}", error_of(&output));
        fs::write(place.join("piped"), &output.stdout).unwrap();
        let summary: Value = serde_json::from_slice(&output.stderr).unwrap();
        assert!(is_whole(&place.join("piped")) && summary["bytes"] == output.stdout.len(), "{name}");
    }
    assert!(!Path::new("-").exists());

    let [pipe, kept, latest, old] = ["pipe", "kept", "latest", "old"].map(|name| place.join(name));
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let reader = Command::new("cp").arg(&pipe).arg(&kept).spawn().unwrap();
    json_output(&back_up(&url, &pipe));
    assert!(reader.wait_with_output().unwrap().status.success() && is_whole(&kept));
    assert!(fs::metadata(&pipe).unwrap().file_type().is_fifo());

    fs::write(&old, "an older one").unwrap();
    for target in ["old", "not there yet"] {
        let _ = fs::remove_file(&latest); // The first time there is none.
        symlink(target, &latest).unwrap();
        json_output(&back_up(&url, &latest));
        assert!(latest.is_symlink() && is_whole(&place.join(target)), "{target}");
    }

    let output = back_up(&url, Path::new("/dev/full"));
    assert_eq!(output.status.code(), Some(1), "{}", error_of(&output));
    assert!(error_of(&output).contains("is not a complete backup"), "{}", error_of(&output));
}

/// The service user could not open files owned by root.
#[tokio::test(flavor = "multi_thread")]
async fn restore_and_recover_as_root_keep_the_directorys_owner() {
    const SERVICE: (u32, u32) = (4_711, 4_712);
    let cluster = Cluster::start(1).await;
    cluster.retrying_client(0).acquire(&Attempt::at("db").ttl_ms(LONG_MS)).await.ok();
    let file = cluster.directory().join("backup");
    json_output(&back_up(cluster.client(1).url(), &file));
    let directory = cluster.directory().join("of a service");
    fs::create_dir(&directory).unwrap();
    if !test_support::require(chown(&directory, Some(SERVICE.0), Some(SERVICE.1)).is_ok(), "root") {
        return;
    }
    let path = directory.to_str().unwrap();
    let lost = Setup::nodes(3).make(); // Its nodes are never started.
    let list = list_of(&lost);
    let args = ["--data-dir", path, "--node-id", "1", "--json"];
    json_output(
        &run(&[&["restore", file.to_str().unwrap(), "--initial-cluster", &list], &args[..]].concat()),
    );
    let check = |after: &str| {
        let files: Vec<_> = fs::read_dir(&directory).unwrap().map(|entry| entry.unwrap().path()).collect();
        assert!(files.len() > 3, "{files:?}");
        for file in files {
            let found = fs::metadata(&file).unwrap();
            assert_eq!((found.uid(), found.gid()), SERVICE, "{after}: {}", file.display());
        }
    };
    check("restore");
    json_output(&run(&[&["recover", "--yes"], &args[..]].concat()));
    check("recover");
}

fn files_of(directory: &Path, node: u64) -> Vec<String> {
    let names = fs::read_dir(directory).into_iter().flatten();
    let names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut own: Vec<_> = names.filter(|name| name.split('-').nth(2) == Some(&node.to_string())).collect();
    own.sort_unstable();
    own
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_that_is_due_at_startup_waits_for_a_leader() {
    let directory = TempDir::with_prefix("holdfast-test-").unwrap();
    let args = ["--backup-every", "1h", "--backup-dir", directory.path().to_str().unwrap()];
    let cluster = Setup { args: args.map(str::to_owned).to_vec(), ..Setup::nodes(2) }.start().await;
    let backup = async || files_of(directory.path(), 1).into_iter().find(|name| name.ends_with(".hfbackup"));
    let first = eventually(PATIENCE, "the first backup", backup).await;
    cluster.node(1).terminate().await;
    cluster.node(2).kill();
    fs::remove_file(directory.path().join(first)).unwrap();

    cluster.node(1).start();
    cluster.node(1).alive(PATIENCE).await;
    assert_eq!(cluster.client(1).get("/v1/cluster/backup").await.unwrap().status, 503);
    cluster.node(2).start();
    eventually(PATIENCE, "a backup or a failure", async || {
        assert_eq!(cluster.client(1).metric("holdfast_backup_failures_total").await, Some(0.0));
        backup().await
    })
    .await;
}

#[tokio::test]
async fn scheduled_backups_run_on_each_node_and_keep_the_newest() {
    let place = TempDir::with_prefix("holdfast-test-").unwrap();
    let directory = place.path().join("backups");
    let args = ["--backup-every", "1s", "--backup-dir", directory.to_str().unwrap(), "--backup-keep", "2"];
    let args = args.map(str::to_owned).to_vec();
    let cluster = Setup { args, ..Setup::nodes(2) }.start().await;
    let fence = cluster.retrying_client(0).acquire(&Attempt::at("db").ttl_ms(LONG_MS)).await.ok().fence();
    fs::create_dir_all(&directory).unwrap();
    fs::write(directory.join("of-somebody-else"), "").unwrap();
    for node in cluster.ids() {
        let first =
            eventually(PATIENCE, "there is a backup", async || files_of(&directory, node).first().cloned());
        let first = first.await;
        eventually(PATIENCE, "the first one has gone", async || {
            let files = files_of(&directory, node);
            let whole = files.iter().filter(|name| name.ends_with(".hfbackup")).count();
            assert!(whole <= 3, "{files:?}"); // One more, for as long as it takes to remove the oldest.
            (!files.contains(&first) && whole == 2).then_some(())
        })
        .await;
        let last = cluster.client(node).metric("holdfast_backup_last_success_timestamp_seconds").await;
        assert!(last.unwrap() > 1.7e9);
        assert!(cluster.client(node).metric("holdfast_backup_last_bytes").await.unwrap() > 100.0);
        assert_eq!(cluster.client(node).metric("holdfast_backup_failures_total").await, Some(0.0));
    }
    cluster.kill_all();
    assert!(directory.join("of-somebody-else").exists());
    let newest = files_of(&directory, 1).into_iter().rfind(|name| name.ends_with(".hfbackup")).unwrap();
    let restored = restore(&directory.join(newest), &Setup::nodes(1).make(), &[]);
    assert!(restored[0]["fences_above"].as_u64().unwrap() > fence);
    assert_eq!(restored[0]["locks_held"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_scheduled_backup_is_logged_and_counted() {
    let place = TempDir::with_prefix("holdfast-test-").unwrap();
    let directory = place.path().join("in the way");
    fs::write(&directory, "").unwrap();
    let args =
        ["--backup-every", "1s", "--backup-dir", directory.to_str().unwrap()].map(str::to_owned).to_vec();
    let cluster = Setup { args, ..Setup::nodes(1) }.start().await;
    eventually(PATIENCE, "failures are counted", async || {
        cluster.client(1).metric("holdfast_backup_failures_total").await.filter(|failures| *failures >= 2.0)
    })
    .await;
    let log = cluster.node(1).log();
    let line = log.lines().find(|line| line.contains("a backup has failed")).unwrap();
    assert!(line.contains(&format!(" folder={}", directory.display())), "{line}");
    assert!(cluster.node(1).is_ready().await);
    fs::remove_file(&directory).unwrap();
    eventually(PATIENCE, "a backup is taken", async || files_of(&directory, 1).first().cloned()).await;
}

/// Holds many locks with long names, so that a backup exceeds the socket buffers.
async fn fill(cluster: &Cluster) {
    for round in 0..250 {
        let locks: Vec<_> =
            (0..64).map(|n| json!({"name": format!("{round}/{n}/{}", "a".repeat(480))})).collect();
        let body = json!({"locks": locks, "owner": "o".repeat(256), "ttl_ms": LONG_MS});
        cluster.client(1).post("/v1/acquire", &body, Duration::ZERO).await.unwrap().ok();
    }
}

/// Requests a backup without reading its contents.
async fn ask_for_a_backup(cluster: &Cluster) -> TcpStream {
    let mut stream = TcpStream::connect(cluster.node(1).addresses().client).await.unwrap();
    stream.write_all(b"GET /v1/cluster/backup HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
    stream
}

/// Whether the kernel still has the node's end of a connection.
fn node_has(stream: &TcpStream) -> bool {
    let port = |end: std::io::Result<std::net::SocketAddr>| format!(":{:04X}", end.unwrap().port());
    let (node, client) = (port(stream.peer_addr()), port(stream.local_addr()));
    let connections = fs::read_to_string("/proc/net/tcp").unwrap();
    connections.lines().any(|line| {
        let mut ends = line.split_whitespace().skip(1);
        ends.next().is_some_and(|end| end.ends_with(&node))
            && ends.next().is_some_and(|end| end.ends_with(&client))
    })
}

/// Reads a piece at a time, with pauses, until the response ends or the connection is cut.
async fn read_slowly(mut stream: TcpStream) -> Vec<u8> {
    let (mut response, mut piece) = (Vec::new(), vec![0; 0x4_0000]);
    while !response.ends_with(b"\r\n0\r\n\r\n") {
        match stream.read(&mut piece).await {
            Ok(len) if len > 0 => response.extend_from_slice(&piece[..len]),
            Ok(_) | Err(_) => break,
        }
        let_pass(Duration::from_millis(50)).await;
    }
    response
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_reader_gets_its_backup_and_a_stalled_one_is_cut() {
    let cluster = Cluster::start(1).await;
    fill(&cluster).await;
    // A first backup fills the allocator's pools before memory is measured.
    json_output(&back_up(cluster.client(1).url(), &cluster.directory().join("first")));
    let memory = async || cluster.client(1).metric("process_resident_memory_bytes").await.unwrap();
    let memory_before = memory().await;
    let mut silent = ask_for_a_backup(&cluster).await;
    let slow = tokio::spawn(read_slowly(ask_for_a_backup(&cluster).await));
    let (mut longest, mut memory_most) = (Duration::ZERO, memory_before);
    while !slow.is_finished() {
        let attempt = Attempt::at("db");
        longest = longest.max(cluster.client(1).acquire(&attempt).await.unwrap().ok().took);
        cluster.client(1).release(&attempt).await.unwrap().ok();
        memory_most = memory_most.max(memory().await);
    }
    let whole = slow.await.unwrap();
    assert!(whole.ends_with(b"\r\n0\r\n\r\n"), "{} bytes", whole.len());
    assert!(longest < Duration::from_secs(1), "{longest:?}");
    // Buffering both backups completely would take twice as much.
    assert!(memory_most - memory_before < whole.len() as f64, "{memory_before} {memory_most}");

    eventually(PATIENCE, "the silent reader is cut", async || (!node_has(&silent)).then_some(())).await;
    let mut rest = Vec::new();
    assert!(silent.read_to_end(&mut rest).await.is_err(), "{} bytes end as if they were all", rest.len());
    // Both backups have freed their slots.
    let _others = [ask_for_a_backup(&cluster).await];
    json_output(&back_up(cluster.client(1).url(), &cluster.directory().join("backup")));
}

#[tokio::test]
async fn restore_reads_the_configuration_file_and_prints_the_members() {
    let cluster = Cluster::start(1).await;
    let backup = cluster.directory().join("backup");
    json_output(&back_up(cluster.client(1).url(), &backup));
    let listed = "initial_cluster = '1=a:1,2=b:1'\ncerts = 'missing'";
    let joined = "join = 'http://a:2'";
    for (settings, flags, status, expected) in [
        (listed, "--config node.toml", 0, "1=a:1,2=b:1\n"),
        (listed, "--config node.toml --node-id 1 --data-dir other", 0, "1=a:1,2=b:1\n"),
        (listed, "--config node.toml --initial-cluster 2=c:1,3=d:1", 0, "2=c:1,3=d:1\n"),
        (listed, "--config node.toml --node-id 3", 64, "does not include this node"),
        (listed, "--config missing.toml", 64, "cannot read missing.toml"),
        ("peer_listen = 'b:1'", "--config node.toml", 0, "2=b:1 (a single-node cluster)"),
        (joined, "--config node.toml", 64, "--initial-cluster"),
        (joined, "--config node.toml --initial-cluster 1=a:1,2=b:1", 0, "1=a:1,2=b:1\n"),
        // The variable applies only to a command that is incomplete without it.
        (listed, "--json", 0, r#"{"node_id":2,"peer_addr":"b:1"}"#),
        (listed, "--node-id 1 --data-dir other", 0, "(a single-node cluster)"),
        ("not TOML", "--node-id 1 --data-dir other", 0, "(a single-node cluster)"),
    ] {
        let directory = TempDir::new().unwrap();
        fs::write(directory.path().join("node.toml"), format!("node_id = 2\ndata_dir = 'data'\n{settings}"))
            .unwrap();
        let mut command = Command::new(holdfast());
        command.current_dir(&directory).env("HOLDFAST_CONFIG", "node.toml");
        let output = command.arg("restore").arg(&backup).args(flags.split(' ')).output().unwrap();
        let text = error_of(&output) + &String::from_utf8_lossy(&output.stdout);
        assert!(
            output.status.code() == Some(status) && text.contains(expected),
            "{settings} {flags}: {text}"
        );
        assert_eq!(
            directory.path().join("data").exists(),
            status == 0 && !flags.contains("--data-dir"),
            "{flags}"
        );
    }
}

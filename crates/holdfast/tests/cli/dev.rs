//! Against a real cluster: `holdfast dev` as a process of its own.

use std::process::Stdio;
use std::time::{Duration, Instant};

use holdfast_client::{Client, Consistency};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::Child;
use tokio::task::JoinSet;

use crate::processes::{Notes, holdfast, run, signal, status, stderr, until, until_gone};

pub(crate) struct Dev {
    process: Child,
    pub(crate) urls: Vec<String>,
    redis_urls: Vec<String>,
}

impl Dev {
    pub(crate) async fn start() -> Self {
        let mut command = holdfast("");
        command.args(["dev", "--base-port", "0"]).stderr(Stdio::null());
        let mut process = command.spawn().unwrap();
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let (mut urls, mut redis_urls) = (Vec::new(), Vec::new());
        let starting = async {
            loop {
                let line = lines.next_line().await.unwrap().expect("it gets ready");
                if line == "ready" {
                    break;
                }
                urls.push(line);
            }
            for _ in &urls {
                redis_urls.push(lines.next_line().await.unwrap().expect("each node has a Redis port"));
            }
        };
        tokio::time::timeout(Duration::from_secs(30), starting).await.expect("it gets ready in time");
        Self { process, urls, redis_urls }
    }

    fn endpoints(&self) -> String {
        self.urls.join(",")
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.id().unwrap()
    }

    pub(crate) fn client(&self) -> Client {
        Client::builder().endpoints(self.urls.clone()).build().unwrap()
    }

    pub(crate) async fn stop(self, number: i32) -> i32 {
        signal(self.pid(), number);
        status(self.process).await
    }
}

#[tokio::test]
async fn a_development_cluster_ends_cleanly_by_either_signal() {
    for number in [libc::SIGTERM, libc::SIGINT] {
        let dev = Dev::start().await;
        assert_eq!(dev.urls.len(), 3);
        assert_eq!(dev.stop(number).await, 0);
    }
}

#[tokio::test]
async fn dev_refuses_free_ports_for_an_existing_data_directory() {
    let notes = Notes::new();
    let start = || {
        let mut command = holdfast("");
        command.args(["dev", "--nodes", "1", "--base-port", "0", "--data-dir"]).arg(notes.path("data"));
        command
    };
    let mut first = start().stderr(Stdio::null()).spawn().unwrap();
    let mut lines = BufReader::new(first.stdout.take().unwrap()).lines();
    while lines.next_line().await.unwrap().expect("it gets ready") != "ready" {}
    signal(first.id().unwrap(), libc::SIGTERM);
    assert_eq!(status(first).await, 0);
    let again = run(start()).await;
    assert_eq!(again.status.code(), Some(64));
    assert!(stderr(&again).contains("use another data directory"), "{}", stderr(&again));
}

#[tokio::test]
async fn dev_prints_a_redis_port_for_each_node_where_flush_works() {
    let mut dev = holdfast("").args(["dev", "--nodes", "2", "--base-port", "0"]).spawn().unwrap();
    let mut lines = BufReader::new(dev.stdout.take().unwrap()).lines();
    while lines.next_line().await.unwrap().expect("it gets ready") != "ready" {}
    let flush = ("SET k v\r\nFLUSHALL\r\nEXISTS k\r\nQUIT\r\n", "+OK\r\n+OK\r\n:0\r\n+OK\r\n");
    let role = ("ROLE\r\nQUIT\r\n", "*2\r\n$8\r\nsentinel\r\n");
    for (scheme, (commands, expected)) in [("redis://", flush), ("redis+sentinel://", role)] {
        for _ in 0..2 {
            let line = lines.next_line().await.unwrap().unwrap();
            let mut stream = TcpStream::connect(line.strip_prefix(scheme).unwrap()).await.unwrap();
            stream.write_all(commands.as_bytes()).await.unwrap();
            let mut replies = String::new();
            stream.read_to_string(&mut replies).await.unwrap();
            assert!(replies.starts_with(expected), "{line}: {replies}");
        }
    }
    signal(dev.id().unwrap(), libc::SIGTERM);
    assert_eq!(status(dev).await, 0);
}

#[tokio::test]
async fn dev_listens_on_all_addresses_only_on_request_and_says_that_it_is_open() {
    for (listen, is_open) in [("--listen=0.0.0.0:0", true), ("--base-port=0", false)] {
        let mut dev = holdfast("").args(["dev", listen]).env("HOLDFAST_LISTEN", "0.0.0.0:0").spawn().unwrap();
        let mut lines = BufReader::new(dev.stdout.take().unwrap()).lines();
        while lines.next_line().await.unwrap().expect("it gets ready") != "ready" {}
        let address = lines.next_line().await.unwrap().unwrap().replace("redis://127.0.0.1", "127.0.0.2");
        let mut replies = String::new();
        if let Ok(mut stream) = TcpStream::connect(address).await {
            stream.write_all(b"FLUSHALL\r\nQUIT\r\n").await.unwrap();
            stream.read_to_string(&mut replies).await.unwrap();
        }
        signal(dev.id().unwrap(), libc::SIGTERM);
        let said = stderr(&dev.wait_with_output().await.unwrap());
        assert_eq!(
            (replies == "+OK\r\n+OK\r\n", said.contains("has no authentication")),
            (is_open, is_open),
            "{said}"
        );
    }
}

#[tokio::test]
async fn dev_suggests_free_ports_when_its_port_is_in_use() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    let mut command = holdfast("");
    command.args(["dev", "--nodes", "1", "--base-port", &port]);
    let output = run(command).await;
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr(&output).contains("--base-port 0 picks free ports"), "{}", stderr(&output));
}

#[tokio::test]
async fn exactly_one_of_three_concurrent_jobs_runs_with_no_wait() {
    let dev = Dev::start().await;
    let notes = Notes::new();
    let mut jobs = JoinSet::new();
    for _ in 0..3 {
        let mut command = holdfast(&dev.endpoints());
        let script = notes.script("echo ran >> @ran; sleep 2");
        command.args(["lock", "job", "--no-wait", "--", "sh", "-c", &script]);
        jobs.spawn(async move { run(command).await.status.code().unwrap() });
    }
    let mut codes = jobs.join_all().await;
    codes.sort_unstable();
    assert_eq!(codes, [0, 75, 75]);
    assert_eq!(notes.read("ran").unwrap(), "ran\n");
}

#[tokio::test]
async fn waiting_jobs_run_in_turn_without_idle_gaps() {
    let dev = Dev::start().await;
    let notes = Notes::new();
    let began = Instant::now();
    let mut jobs = JoinSet::new();
    for _ in 0..3 {
        let mut command = holdfast(&dev.endpoints());
        let script = notes.script("mkdir @inside && sleep 1 && rmdir @inside");
        command.args(["lock", "job", "--", "sh", "-c", &script]);
        jobs.spawn(async move { run(command).await.status.code().unwrap() });
    }
    assert_eq!(jobs.join_all().await, [0, 0, 0]);
    // Allows for three one-second commands and process startup on a busy machine, but not for a long stall.
    assert!(began.elapsed() < Duration::from_secs(8), "{:?}", began.elapsed());
}

#[tokio::test]
async fn a_hard_killed_holder_blocks_the_next_one_for_its_ttl_and_no_longer() {
    let dev = Dev::start().await;
    let notes = Notes::new();
    let mut first = holdfast(&dev.endpoints());
    let script = notes.script("echo $$ > @pid; exec sleep 300");
    first.args(["lock", "job", "--ttl", "2s", "--", "sh", "-c", &script]);
    let mut first = first.spawn().unwrap();
    let pid = notes.pid("pid").await;
    first.kill().await.unwrap();
    let killed = Instant::now();
    until_gone(pid).await;
    let mut second = holdfast(&dev.endpoints());
    second.args(["lock", "job", "--wait", "20s", "--", "true"]);
    assert!(run(second).await.status.success());
    assert!(killed.elapsed() < Duration::from_millis(3_500), "{:?}", killed.elapsed());
}

#[tokio::test]
async fn waiters_are_served_in_the_order_of_the_queue_over_all_nodes() {
    let dev = Dev::start().await;
    let client = dev.client();
    let mut holder = client.lock("job").acquire().await.unwrap();
    let (served, mut order) = tokio::sync::mpsc::unbounded_channel();
    let mut waiters = JoinSet::new();
    for at in 0..12_usize {
        let node = Client::builder().endpoints([dev.urls[at % 3].clone()]).build().unwrap();
        let served = served.clone();
        waiters.spawn(async move {
            let request = node.lock("job").owner(format!("w{at}")).wait(Duration::from_secs(60));
            let mut guard = request.acquire().await.unwrap();
            served.send((at, guard.fence())).unwrap();
            guard.release().await.unwrap();
        });
        let queued = async {
            while client.get("job", Consistency::Linearizable).await.unwrap().queue_length <= at as u64 {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(20), queued).await.expect("the waiter takes its place");
    }
    holder.release().await.unwrap();
    waiters.join_all().await;
    let mut all = Vec::new();
    while let Ok(one) = order.try_recv() {
        all.push(one);
    }
    assert_eq!(all.iter().map(|(at, _)| *at).collect::<Vec<_>>(), (0..12).collect::<Vec<_>>());
    assert!(all.windows(2).all(|pair| pair[0].1 < pair[1].1), "{all:?}");
}

#[tokio::test]
async fn an_interrupted_waiter_leaves_the_queue_when_it_exits() {
    let dev = Dev::start().await;
    let client = dev.client();
    let mut holder = client.lock("job").acquire().await.unwrap();
    let mut command = holdfast(&dev.endpoints());
    command.args(["lock", "job", "--", "echo", "ran"]);
    let waiter = command.spawn().unwrap();
    let length = async |expected: u64| {
        while client.get("job", Consistency::Linearizable).await.unwrap().queue_length != expected {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), length(1)).await.expect("it takes its place");
    signal(waiter.id().unwrap(), libc::SIGINT);
    assert_eq!(status(waiter).await, 130);
    tokio::time::timeout(Duration::from_secs(2), length(0)).await.expect("its place is free");
    holder.release().await.unwrap();
}

#[tokio::test]
async fn a_node_serves_until_sigterm() {
    let notes = Notes::new();
    let mut command = holdfast("");
    command.args(["serve", "--node-id", "1", "--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0"]);
    command.arg("--data-dir").arg(notes.path("data")).args(["--log-format", "json"]);
    let mut node = command.spawn().unwrap();
    let mut lines = BufReader::new(node.stderr.take().unwrap()).lines();
    let url = loop {
        let line = lines.next_line().await.unwrap().expect("it says where it serves");
        let line: serde_json::Value = serde_json::from_str(&line).expect("all logs are JSON");
        if let Some(url) = line["url"].as_str() {
            break url.to_owned();
        }
    };
    let logs = tokio::spawn(async move { while let Ok(Some(_)) = lines.next_line().await {} });
    let client = Client::builder().endpoints([url]).build().unwrap();
    client.lock("job").acquire().await.unwrap().release().await.unwrap();
    signal(node.id().unwrap(), libc::SIGTERM);
    assert_eq!(status(node).await, 0);
    logs.await.unwrap();
    until("the data", || notes.path("data").exists().then_some(())).await;
}

#[tokio::test]
async fn the_chaos_history_of_a_healthy_cluster_is_clean() {
    let dev = Dev::start().await;
    let notes = Notes::new();
    let history = notes.path("history");
    let mut chaos = holdfast(&dev.endpoints());
    chaos.args(["chaos", "--seconds", "200", "--clients", "16", "--locks", "10", "--history"]).arg(&history);
    let mut chaos = chaos.args(["--redis-endpoints", &dev.redis_urls.join(",")]).spawn().unwrap();
    let mut polls = tokio::time::interval(Duration::from_secs(1));
    let over_http = ["-session", "-many", "-election", "delay_ms", "min_hold_ms", "max_hold_ms", "force"];
    for kind in over_http.into_iter().chain(["take", "extend", "delete"]) {
        while !has_succeeded(&std::fs::read(&history).unwrap_or_default(), kind) {
            assert_eq!(chaos.try_wait().unwrap(), None, "no {kind} has succeeded");
            polls.tick().await;
        }
    }
    signal(chaos.id().unwrap(), libc::SIGTERM);
    assert_eq!(status(chaos).await, 0);
    let mut check = holdfast("");
    check.arg("check").arg(&history);
    let output = run(check).await;
    let verdict = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success() && verdict.starts_with("clean: "), "{verdict}");
}

#[tokio::test]
async fn check_finds_that_the_redis_port_of_another_cluster_grants_the_same_locks() {
    let (dev, other) = tokio::join!(Dev::start(), Dev::start());
    let notes = Notes::new();
    let history = notes.path("history");
    let mut chaos = holdfast(&dev.endpoints());
    chaos.args(["chaos", "--seconds", "200", "--clients", "4", "--locks", "1", "--redis-clients", "1"]);
    chaos.args(["--redis-endpoints", &other.redis_urls.join(","), "--history"]).arg(&history);
    let mut chaos = chaos.spawn().unwrap();
    let mut polls = tokio::time::interval(Duration::from_millis(200));
    while !has_two_holders(&std::fs::read(&history).unwrap_or_default()) {
        assert_eq!(chaos.try_wait().unwrap(), None, "no double grant was found");
        polls.tick().await;
    }
    signal(chaos.id().unwrap(), libc::SIGTERM);
    assert_eq!(status(chaos).await, 0);
    let mut check = holdfast("");
    check.arg("check").arg(&history);
    let output = run(check).await;
    let verdict = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.code() == Some(1) && verdict.contains("both believe that they hold"), "{verdict}");
}

/// Whether `one_holder` fails, in a history that is still being written.
fn has_two_holders(history: &[u8]) -> bool {
    let verdict = holdfast_history::read(history).map(|history| holdfast_history::check(&history));
    verdict.is_ok_and(|verdict| verdict.of(holdfast_history::Check::OneHolder).next().is_some())
}

/// Whether a request with this text has succeeded, in a history that is still being written.
fn has_succeeded(history: &[u8], text: &str) -> bool {
    holdfast_history::read(history).into_iter().flat_map(|history| history.operations).any(|operation| {
        let is_ok = matches!(operation.outcome, holdfast_history::Outcome::Ok(_));
        is_ok && serde_json::to_string(&operation.request).unwrap().contains(text)
    })
}

#[tokio::test]
async fn names_that_urls_treat_specially_are_locks_of_their_own() {
    let dev = Dev::start().await;
    let (client, mut leads) = (dev.client(), Vec::new());
    for name in [".", "..", "-", "%2E", "a/../b"] {
        leads.push(client.election(name).wait(Duration::ZERO).campaign(name.into()).await.unwrap());
        let lock = client.get_after(name, None, Duration::from_millis(1)).await.unwrap();
        assert_eq!((lock.name.as_str(), lock.holders.len()), (name, 1));
    }
    for mut lead in leads {
        lead.resign().await.unwrap();
    }
    assert_eq!(dev.stop(libc::SIGTERM).await, 0);
}

#[tokio::test]
async fn a_real_cluster_reports_the_deadlock_of_a_nested_lock() {
    let dev = Dev::start().await;
    let mut command = holdfast(&dev.endpoints());
    let program = env!("CARGO_BIN_EXE_holdfast");
    command.args(["lock", "a", "--also", "b", "--", program, "lock", "b", "--", "echo", "inner"]);
    let output = run(command).await;
    assert_eq!((output.status.code(), output.stdout.as_slice()), (Some(75), &b""[..]), "{}", stderr(&output));
    assert!(stderr(&output).contains("already runs under \"b\""), "{}", stderr(&output));
}

#[tokio::test]
async fn a_wait_on_frozen_nodes_ends_in_time() {
    let dev = Dev::start().await;
    signal(dev.process.id().unwrap(), libc::SIGSTOP);
    for wait in [1, 3] {
        let limit = format!("{wait}s");
        let mut command = holdfast(&dev.endpoints());
        command.args(["acquire", "x", "--wait", &limit, "--timeout", &limit]);
        let began = Instant::now();
        assert_eq!(run(command).await.status.code(), Some(69));
        assert!(began.elapsed() < Duration::from_secs(wait + 3), "{:?}", began.elapsed());
    }
    signal(dev.process.id().unwrap(), libc::SIGCONT);
    assert_eq!(dev.stop(libc::SIGTERM).await, 0);
}

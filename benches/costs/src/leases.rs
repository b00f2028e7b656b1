//! Measures the renewal latency of [holders](crate::holders) while each expensive load runs against the leader.

use std::time::Duration;

use futures_util::future::join_all;
use holdfast_tests::{Node, PATIENCE, RedisConnection, Setup, eventually, new_token};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::holders::Holders;
use crate::input::{Input, Ports, Request, eval};
use crate::scene;

const DURATION: Duration = Duration::from_secs(6);
/// The number of connections that repeat an input.
const CONNECTIONS: usize = 32;
/// The time for acquiring the leases that expire together.
const PREPARATION: Duration = Duration::from_secs(20);

struct Bench {
    nodes: Vec<Ports>,
    leader: Ports,
    leader_pid: u32,
}

pub(crate) async fn run(worst: Vec<Input>) {
    let cluster = Setup::nodes(3).with_redis().start().await;
    let ports = |node: &Node| Ports { http: node.client(), redis: node.redis_addr() };
    let leader = cluster.node(cluster.leader().await);
    let mut bench = Bench {
        nodes: cluster.nodes().iter().map(ports).collect(),
        leader: ports(leader),
        leader_pid: leader.pid(),
    };
    let _subscriber = scene::build(&bench.leader).await;

    println!(
        "| beside | p99, ms | longest, ms | failed | more memory, MiB |\n| --- | --- | --- | --- | --- |"
    );
    bench.measure("nothing", sleep(DURATION)).await;
    bench.measure("300 connections that ask for 4 MB and do not read", bench.ask_without_reading()).await;
    for input in known_inputs().iter().chain(&worst) {
        scene::refill(&bench.leader).await;
        bench.measure(&input.name, bench.repeat(&input.request, CONNECTIONS)).await;
    }
    let large = Request::transaction((0..8).map(|at| format!("SET large:{at} {}", "v".repeat(60_000))));
    bench.measure("900 connections that write 480 KB", bench.repeat(&large, 900)).await;
    let holders = Request::Get("/v1/locks/shared".into());
    bench.measure("900 connections that read a lock with 2,048 holders", bench.repeat(&holders, 900)).await;
    let waits = bench.begin_waits().await;
    let die = async {
        drop(waits);
        sleep(DURATION).await;
    };
    bench.measure("a program that dies with 3,000 waits, each for 64 locks", die).await;
    bench.prepare_expiry_of_leases().await;
    bench.measure("100,000 leases that end at once", sleep(DURATION)).await;
    bench.prepare_expiry_of_keys().await;
    bench.measure("190,000 keys that expire at once", sleep(DURATION)).await;

    let mut redis = leader.redis().await;
    redis.ask("SELECT 1").await;
    scene::run_all(&mut redis, (0..50_000).map(|at| format!("SET cache:{at} v"))).await;
    let keys = Request::Redis(vec!["SELECT 1".into(), "KEYS job:*".into()]);
    bench.measure("100 connections that send `KEYS` over 50,000 keys", bench.repeat(&keys, 100)).await;

    let frozen = cluster.node(cluster.others(leader.id())[0]);
    frozen.pause();
    bench.nodes.retain(|node| node.redis != frozen.redis_addr());
    for command in ["PUBSUB CHANNELS", "PUBSUB NUMSUB a", "PUBLISH a m", "SCRIPT LOAD return"] {
        let request = Request::Redis(vec![command.into()]);
        bench
            .measure(&format!("`{command}` with a frozen follower"), bench.repeat(&request, CONNECTIONS))
            .await;
    }
}

fn known_inputs() -> [Input; 3] {
    let looks = eval("for i = 1, 30000 do redis.call('exists', ARGV[1] .. i) end");
    let inputs = [
        (
            "1,000 × `LREM` on a full list",
            Request::transaction((0..1_000).map(|at| format!("LREM list 1 {at}"))),
        ),
        (
            "30 scripts that look at 30,000 keys",
            Request::transaction((0..30).map(|at| format!("{looks} {at}:"))),
        ),
        (
            "`PUBLISH` past 100 slow patterns",
            Request::Redis(vec![format!("PUBLISH {} m", "a".repeat(1_024))]),
        ),
    ];
    inputs.map(|(name, request)| Input { name: name.to_owned(), request })
}

impl Bench {
    /// Prints one row.
    async fn measure(&self, name: &str, load: impl Future<Output = ()>) {
        let holders = Holders::start(&self.nodes).await;
        // This resets the peak to the current size.
        std::fs::write(format!("/proc/{}/clear_refs", self.leader_pid), "5")
            .expect("the node is a child process");
        let before_mib = self.peak_memory_mib();
        let _ = timeout(DURATION, load).await;
        let renewals = holders.stop();
        let percentile_ms =
            |percent: usize| renewals.latencies[(renewals.latencies.len() - 1) * percent / 100].as_millis();
        let more_mib = self.peak_memory_mib().saturating_sub(before_mib);
        println!(
            "| {name} | {} | {} | {} | {more_mib} |",
            percentile_ms(99),
            percentile_ms(100),
            renewals.failed
        );
    }

    fn peak_memory_mib(&self) -> u64 {
        let status =
            std::fs::read_to_string(format!("/proc/{}/status", self.leader_pid)).expect("the node runs");
        let kib = status.split_whitespace().skip_while(|word| *word != "VmHWM:").nth(1);
        kib.and_then(|kib| kib.parse::<u64>().ok()).expect("Linux reports it") >> 10
    }

    async fn repeat(&self, request: &Request, connections: usize) {
        join_all((0..connections).map(async |_| {
            loop {
                request.send(&self.leader).await;
            }
        }))
        .await;
    }

    async fn ask_without_reading(&self) {
        let mut connections = Vec::new();
        for _ in 0..300 {
            let mut redis = RedisConnection::open(self.leader.redis).await;
            redis.send(&["GET string"; 67]).await;
            connections.push(redis);
        }
        sleep(DURATION).await;
    }

    /// Dropping the tasks closes their connections.
    async fn begin_waits(&self) -> JoinSet<()> {
        const WAITS: usize = 3_000;
        const WAIT_MS: u64 = 600_000;
        let names = || (0..64).map(|at| format!("awaited:{at}"));
        scene::acquire_all(&self.leader, names(), WAIT_MS).await;
        let locks: Vec<_> = names().map(|name| json!({"name": name})).collect();
        let mut waits = JoinSet::new();
        for _ in 0..WAITS {
            let body = json!({"token": new_token(), "ttl_ms": WAIT_MS, "wait_ms": WAIT_MS, "locks": locks});
            let http = self.leader.http.clone();
            waits.spawn(async move {
                let wait = Duration::from_millis(WAIT_MS);
                while http.post("/v1/acquire", &body, wait).await.expect("the node answers").has_no_outcome()
                {
                }
            });
        }
        let all_wait = async || {
            (self.leader.http.lock("awaited:0").await.ok()?.body["queue_length"] == WAITS).then_some(())
        };
        eventually(PATIENCE, "all wait", all_wait).await;
        waits
    }

    async fn prepare_expiry_of_leases(&self) {
        let end = Instant::now() + PREPARATION;
        for first in (0..100_000).step_by(50) {
            scene::acquire_all(
                &self.leader,
                (first..first + 50).map(|at| format!("expiring/{at}")),
                ms_until(end),
            )
            .await;
        }
        sleep_until(end - Duration::from_secs(1)).await;
    }

    async fn prepare_expiry_of_keys(&self) {
        let end = Instant::now() + PREPARATION;
        let mut redis = RedisConnection::open(self.leader.redis).await;
        for first in (0..190_000).step_by(100) {
            let takes = (first..first + 100).map(|at| format!("SET expiring:{at} t NX PX {}", ms_until(end)));
            scene::run_all(&mut redis, takes).await;
        }
        sleep_until(end - Duration::from_secs(1)).await;
    }
}

fn ms_until(end: Instant) -> u64 {
    let left = end.duration_since(Instant::now());
    assert!(left > Duration::from_secs(1), "the leases were not acquired in time: use an optimised program");
    left.as_millis() as u64
}

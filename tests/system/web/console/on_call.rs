//! Runs the scenario of `scripts/demo console`, and checks what the console, the CLI and Prometheus report for each fault.

use std::io::{BufRead, BufReader, Lines, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use holdfast_tests::{PATIENCE, eventually, holdfast};

use super::END_HOLD;
use super::browser::{Browser, ENTER};
use crate::observability::monitoring::alerts;
use crate::observability::overview::typed;
use crate::observability::prometheus::{self, Prometheus};

/// The directory of a Python that has the Redis libraries installed.
const PYTHON_DIRECTORY: &str = "/opt/holdfast-redis-clients/python/bin";
const LEAKED: &str = "lock:monthly-report";

struct Scene {
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
    urls: Vec<String>,
}

impl Scene {
    fn start() -> Self {
        let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/demo"));
        command.args(["console", "--binary"]).arg(holdfast());
        command.env("PATH", format!("{PYTHON_DIRECTORY}:{}", std::env::var("PATH").unwrap()));
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let first = lines.next().expect("the scene starts").unwrap();
        let urls = first.split(' ').filter(|word| word.starts_with("http")).map(String::from).collect();
        Self { process, lines, urls }
    }

    fn begin(&mut self, fault: &str) {
        let prompt = self.lines.next().unwrap().unwrap();
        assert!(prompt.contains(fault), "{prompt}");
        writeln!(self.process.stdin.as_ref().unwrap()).unwrap();
    }

    /// Waits until a command at this node prints all these texts.
    async fn prints(&self, node: usize, line: &str, texts: &[&str]) -> String {
        eventually(PATIENCE, &format!("`{line}` prints {texts:?}"), async || {
            let printed = typed(&self.urls[node - 1], line).await.text;
            texts.iter().all(|text| printed.contains(text)).then_some(printed)
        })
        .await
    }
}

impl Drop for Scene {
    fn drop(&mut self) {
        // SAFETY: the process is ours and was not waited for.
        unsafe { libc::kill(self.process.id().cast_signed(), libc::SIGTERM) };
        let _ = self.process.wait();
    }
}

/// Starts Prometheus with the alert rules, with their durations shortened from minutes to seconds.
async fn watch(scene: &Scene) -> Prometheus {
    let rules = alerts().replace("> 600", "> 10").replace("> 900", "> 15");
    let rules: Vec<_> = rules.lines().filter(|line| !line.trim().starts_with("for:")).collect();
    let targets: Vec<_> = scene.urls.iter().map(|url| url.replace("http://", "")).collect();
    Prometheus::scraping(&targets, "2s", &rules.join("\n")).await
}

async fn firing(prometheus: &Prometheus, names: &str, count: u32) {
    let query =
        format!(r#"count(ALERTS{{alertstate="firing",alertname=~"Holdfast({names})"}}) or vector(0)"#);
    prometheus.wait_for_value(&query, count.into()).await;
}

#[tokio::test]
async fn every_view_and_alert_is_accurate_at_each_fault_of_the_scenario() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    if !prometheus::is_installed()
        || !test_support::require(Path::new(PYTHON_DIRECTORY).exists(), "the Redis clients")
    {
        return;
    }
    let page = Browser::open("about:blank").await;
    let mut scene = Scene::start();
    let prometheus = watch(&scene).await;
    // No client uses node 3, so it learns about the clients only from the other nodes.
    page.visit(&scene.urls[2]).await;
    healthy(&scene, &page, &prometheus).await;
    scene.begin("hangs");
    scene.begin("worker-7 dies");
    dead_host(&scene, &page, &prometheus).await;
    stuck_locks(&scene, &page, &prometheus).await;
    scene.begin("key space");
    full_key_space(&scene, &page, &prometheus).await;
    scene.begin("cut off");
    cut_off_node(&scene, &page, &prometheus).await;
    scene.begin("no quorum");
    no_quorum(&scene, &page, &prometheus).await;
    page.assert_no_errors().await;
}

async fn healthy(scene: &Scene, page: &Browser, prometheus: &Prometheus) {
    prometheus.wait_for_value(r#"sum(holdfast_lock_acquires_total{outcome="held"}) > bool 7"#, 1.0).await;
    page.shows("#attention .good", &["No lock is stuck"]).await;
    // A starved machine can make any lock stuck for a moment.
    eventually(PATIENCE, "`top` asks for no attention", async || {
        let top = scene.prints(3, "top", &["health ok", "cron/", "of 1.0 MiB"]).await;
        (!top.contains("attention")).then_some(())
    })
    .await;
    firing(prometheus, "Lock.*|Wait.*|Holds.*|Losses.*|Queue.*|Redis.*|Not.*", 0).await;
}

async fn dead_host(scene: &Scene, page: &Browser, prometheus: &Prometheus) {
    tokio::join!(
        page.shows("#board", &["Overdue\n100", "Needs attention", "worker-7", "100 holds"]),
        scene.prints(3, "top", &["host worker-7: 100 overdue"]),
        firing(prometheus, "HoldsOverdue", 1),
    );
    page.shows("#losses", &["worker-7", "100"]).await;
    assert_eq!(page.text("#losses").await.matches("worker").count(), 1);
    firing(prometheus, "LossesAboveNormal", 1).await;
}

async fn stuck_locks(scene: &Scene, page: &Browser, prometheus: &Prometheus) {
    firing(prometheus, "LockHeldTooLong|WaitTooLong", 2).await;
    page.shows("#totals", &["Stuck\n2", "Overdue\n0"]).await;
    page.shows("#attention", &[LEAKED, "reports-0", "5", "never"]).await;
    scene.prints(3, "list --stuck", &[LEAKED, "billing/payroll"]).await;
    scene.prints(3, &format!("why {LEAKED}"), &["no TTL); 5 are waiting", "reports-5, blocked"]).await;
    page.shows_lock("nightly-invoices", &["most Redis clients never renew"]).await;
    page.shows_lock(LEAKED, &["No progress for", "5 waiting at the Redis port", "never expires"]).await;
    page.activate(END_HOLD).await;
    page.shows("dialog", &["5 Redis clients try again"]).await;
    page.write("leaked").await;
    page.press(ENTER).await;
    let all_have_run = ["reports-1", "reports-2", "reports-3", "reports-4", "reports-5"];
    scene.prints(3, &format!("history {LEAKED}"), &all_have_run).await;
}

async fn full_key_space(scene: &Scene, page: &Browser, prometheus: &Prometheus) {
    page.go("page=redis").await;
    page.shows("#problems", &["the Redis key space is full"]).await;
    page.shows("#redis", &["% of 1.0 MiB", "cache:", "Clients", "redis-py", "OOM"]).await;
    assert!(!page.text("body").await.contains("private"));
    scene.prints(3, "top", &["health degraded", "the Redis key space is full"]).await;
    firing(prometheus, "RedisFull|RedisNearlyFull", 2).await;
}

async fn cut_off_node(scene: &Scene, page: &Browser, prometheus: &Prometheus) {
    scene.prints(3, "status", &["node 3 reaches 1 of 3 voters", "unknown"]).await;
    scene.prints(3, "top", &["health degraded", "node 3 does not respond"]).await;
    page.shows("header", &["degraded", "2 of 3 reachable", "live"]).await;
    page.visit(&scene.urls[2]).await;
    page.shows("header", &["degraded", "2 of 3 reachable", "live"]).await;
    firing(prometheus, "NotReady|LockHeldTooLong", 2).await;
    firing(prometheus, "NotServing", 0).await;
}

async fn no_quorum(scene: &Scene, page: &Browser, prometheus: &Prometheus) {
    firing(prometheus, "NotServing|NodeDown", 2).await;
    page.shows("#problems", &["has no leader", "each holder stops its work"]).await;
    page.shows_lock("billing/payroll", &["held by billing-3", "status unknown"]).await;
    let text = page.text("body").await;
    assert!(
        ["Node 1 leader", "Node 2 leader", "Node 3 leader", "leader: node", "renewed", "recover"]
            .iter()
            .all(|word| !text.contains(word)),
        "{text}"
    );
    scene.prints(1, "top", &["health down", "holders must stop"]).await;
    scene.prints(1, "why billing/payroll --stale", &["held by billing-3", "(stale)"]).await;
    scene.prints(1, &format!("history {LEAKED} --stale"), &["forced"]).await;
    scene
        .prints(
            1,
            "lock db --timeout 6s --wait 6s -- true",
            &[r#"waiting for "db": the reachable nodes have no leader"#],
        )
        .await;
}

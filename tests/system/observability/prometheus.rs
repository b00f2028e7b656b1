//! Runs a private Prometheus in a temporary directory, on a loopback address.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use holdfast_tests::{Client, Cluster, LoopbackHost, PATIENCE, encode_segment, eventually};
use serde_json::Value;
use tempfile::TempDir;

const PROMETHEUS: &str = "/usr/bin/prometheus";
const PROMTOOL: &str = "/usr/bin/promtool";

/// A Prometheus process that scrapes a cluster, killed on drop.
pub(crate) struct Prometheus {
    process: Child,
    client: Client,
    directory: TempDir,
}

/// Whether Prometheus is installed. CI fails if it is missing.
pub(crate) fn is_installed() -> bool {
    test_support::require(Path::new(PROMETHEUS).is_file() && Path::new(PROMTOOL).is_file(), "Prometheus")
}

impl Prometheus {
    /// Starts a Prometheus that scrapes all nodes and evaluates these rules, and waits until it responds.
    pub(crate) async fn start(cluster: &Cluster, rules: &str) -> Self {
        let targets: Vec<_> =
            cluster.nodes().iter().map(|node| node.addresses().client.to_string()).collect();
        Self::scraping(&targets, "200ms", rules).await
    }

    /// Like `start`, but scrapes these addresses.
    pub(crate) async fn scraping(targets: &[String], interval: &str, rules: &str) -> Self {
        let directory = TempDir::with_prefix("holdfast-prometheus-").unwrap();
        let config = format!(
            "global: {{scrape_interval: {interval}, evaluation_interval: {interval}}}\n\
             rule_files: [rules.yml]\n\
             scrape_configs: [{{job_name: holdfast, static_configs: [{{targets: {targets:?}}}]}}]\n"
        );
        fs::write(directory.path().join("rules.yml"), rules).unwrap();
        fs::write(directory.path().join("prometheus.yml"), config).unwrap();
        let addr = LoopbackHost::choose().reserve(1)[0].client;
        let log = File::create(directory.path().join("log")).unwrap();
        let mut command = Command::new(PROMETHEUS);
        command.arg(format!("--config.file={}", directory.path().join("prometheus.yml").display()));
        command.arg(format!("--storage.tsdb.path={}", directory.path().join("data").display()));
        command.arg(format!("--web.listen-address={addr}"));
        command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        let process = command.spawn().unwrap();
        let prometheus = Self { process, client: Client::new(format!("http://{addr}")), directory };
        eventually(PATIENCE, "Prometheus is ready", async || {
            prometheus.client.get("/-/ready").await.ok().filter(holdfast_tests::Response::is_ok)
        })
        .await;
        prometheus
    }

    /// Calls the Prometheus API and returns the response's `data` field.
    pub(crate) async fn api(&self, path: &str) -> Value {
        self.client.get(&format!("/api/v1/{path}")).await.unwrap().ok().body["data"].clone()
    }

    /// Waits until a query gives this one number.
    pub(crate) async fn wait_for_value(&self, query: &str, number: f64) {
        let path = format!("query?query={}", encode_segment(query));
        eventually(PATIENCE, &format!("{query} is {number}"), async || {
            let data = self.api(&path).await;
            let told = match data["result"].as_array().map(Vec::as_slice) {
                Some([one]) => one["value"][1].as_str()?.parse().ok(),
                _ => None,
            };
            (told == Some(number)).then_some(())
        })
        .await;
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        if std::thread::panicking() {
            eprintln!("{}", fs::read_to_string(self.directory.path().join("log")).unwrap_or_default());
        }
    }
}

/// Runs `promtool` on a text and asserts that it succeeds.
pub(crate) fn promtool(args: &[&str], text: &str) {
    let mut command = Command::new(PROMTOOL);
    command.args(args).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process = command.spawn().unwrap();
    process.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
    let output = process.wait_with_output().unwrap();
    let said = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let (out, error) = (said(&output.stdout), said(&output.stderr));
    assert!(output.status.success() && error.is_empty(), "{args:?}: {out}{error}");
}

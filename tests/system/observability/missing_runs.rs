//! The manual's alert on a scheduled job that has not completed.

use holdfast_tests::{Attempt, Cluster, PATIENCE, Setup, eventually};
use serde_json::json;

use super::prometheus::{self, Prometheus};

const PAGE: &str = include_str!("../../../docs/guide/scheduled-jobs.md");
const GAUGE: &str = r#"holdfast_last_run_completed_timestamp_seconds{group="nightly"}"#;
const FIRING: &str = r#"count(ALERTS{alertname="NightlyJobMissing"}) or vector(0)"#;

async fn run(cluster: &Cluster, done: bool) {
    let (client, attempt) = (cluster.retrying_client(0), Attempt::at("nightly").once_ms(1));
    client.acquire(&attempt).await.ok();
    client
        .post("/v1/locks/nightly/release", &json!({"token": attempt.token, "done": done}), PATIENCE)
        .await
        .ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_alert_fires_unless_a_run_has_completed_and_a_restart_does_not_advance_the_gauge() {
    if !prometheus::is_installed() {
        return;
    }
    let rules = PAGE.split_once("```yaml\n").unwrap().1.split_once("```").unwrap().0;
    let impatient = rules.replace("groups:\n", "").replace("scheduled-jobs", "impatient");
    let impatient = impatient.replace("NightlyJobMissing", "Overdue").replace("26 * 3600", "1");
    let cluster = Setup { args: vec!["--metrics-prefixes=nightly".into()], ..Setup::nodes(3) }.start().await;
    let prometheus = Prometheus::start(&cluster, &format!("{rules}{impatient}")).await;
    run(&cluster, false).await;
    prometheus.wait_for_value(r#"min(holdfast_lock_held_seconds_count{group="nightly"})"#, 1.0).await;
    prometheus.wait_for_value(FIRING, 1.0).await;

    run(&cluster, true).await;
    prometheus.wait_for_value(FIRING, 0.0).await;
    let gauge_of = async |id| {
        eventually(PATIENCE, "the gauge exists", async || cluster.client(id).metric(GAUGE).await).await
    };
    let completed = gauge_of(1).await;

    cluster.kill_all();
    prometheus.wait_for_value("sum(up)", 0.0).await;
    prometheus.wait_for_value(r#"count(ALERTS{alertname="Overdue"})"#, 1.0).await;
    prometheus.wait_for_value(FIRING, 0.0).await;
    cluster.start_all();
    cluster.ready().await;
    for id in cluster.ids() {
        assert_eq!(gauge_of(id).await, completed);
    }
    prometheus.wait_for_value(&format!("min({GAUGE})"), completed).await;
}

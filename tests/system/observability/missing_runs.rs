//! The manual's alert on a scheduled job that has not completed.

use holdfast_tests::{Attempt, Cluster, PATIENCE, Setup, eventually};
use serde_json::json;

use super::prometheus::{self, Prometheus};

const PAGE: &str = include_str!("../../../docs/guide/scheduled-jobs.md");
const GAUGE: &str = r#"holdfast_last_run_completed_timestamp_seconds{group="nightly"}"#;
const FIRING: &str = r#"count(ALERTS{alertname="NightlyJobMissing"}) or vector(0)"#;

fn rules() -> &'static str {
    PAGE.split_once("```yaml\n").unwrap().1.split_once("```").unwrap().0
}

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
    let rules = rules();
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

#[test]
fn a_run_in_another_cluster_does_not_hide_a_missing_run() {
    if !prometheus::is_installed() {
        return;
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, rules()).unwrap();
    let series = |job: &str, values: &str| json!({"series": GAUGE.replace('{', &format!("{{job={job:?},")), "values": values});
    let staging = series("holdfast-staging", "0+3600x30");
    // The production cluster has completed no run, or none since the first hour.
    let tests = [vec![staging.clone()], vec![staging, series("holdfast", "0x30")]].map(|input| {
        let fires =
            json!({"expr": FIRING, "eval_time": "30h", "exp_samples": [{"labels": "{}", "value": 1}]});
        json!({"interval": "1h", "input_series": input, "promql_expr_test": [fires]})
    });
    let suite = json!({"rule_files": [file.path()], "evaluation_interval": "1h", "tests": tests});
    prometheus::promtool(&["test", "rules", "/dev/stdin"], &suite.to_string());
}

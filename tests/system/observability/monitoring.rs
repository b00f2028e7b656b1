//! The alert rules and the dashboard in `monitoring/`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use holdfast_tests::{Attempt, Cluster, PATIENCE, Setup, encode_segment, eventually};
use serde_json::Value;

use crate::observability::prometheus::{self, Prometheus, promtool};
use crate::observability::promql::named_in;
use crate::security::tls::Certs;

/// The labels that Prometheus adds to every series.
const OF_PROMETHEUS: [&str; 2] = ["instance", "job"];

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../monitoring").join(name)
}

/// The alerts that operators load.
pub(crate) fn alerts() -> String {
    std::fs::read_to_string(file("alerts.yml")).unwrap()
}

fn dashboard() -> Value {
    serde_json::from_slice(&std::fs::read(file("dashboard.json")).unwrap()).unwrap()
}

fn panels(dashboard: &Value) -> &Vec<Value> {
    dashboard["panels"].as_array().unwrap()
}

/// The queries of all panels and variables, with the variables substituted.
fn queries(dashboard: &Value) -> Vec<String> {
    let targets = panels(dashboard).iter().filter_map(|panel| panel["targets"].as_array()).flatten();
    let of_panels = targets.map(|target| target["expr"].as_str().unwrap().to_owned());
    let variables = dashboard["templating"]["list"].as_array().unwrap().iter();
    let lists = variables.filter_map(|variable| variable["definition"].as_str());
    let of_lists = lists.map(|list| {
        let (series, label) = list.strip_prefix("label_values(").unwrap().rsplit_once(", ").unwrap();
        format!("count by ({}) ({series})", label.trim_end_matches(')'))
    });
    let chosen = [("$job", "holdfast"), ("$instance", ".*"), ("$group", ".*"), ("$__rate_interval", "20s")];
    let fill = |query: String| {
        let filled = chosen.iter().fold(query, |query, (name, value)| query.replace(name, value));
        assert!(!filled.contains('$'), "a variable that there is not: {filled}");
        filled
    };
    of_panels.chain(of_lists).map(fill).collect()
}

#[test]
fn the_alerts_pass_their_promtool_tests_beside_unrelated_traffic() {
    if !prometheus::is_installed() {
        return;
    }
    promtool(&["check", "rules", file("alerts.yml").to_str().unwrap()], "");
    let tests = std::fs::read_to_string(file("alerts.test.yml")).unwrap();
    let alerts = alerts();
    let directory = tempfile::tempdir().unwrap();
    let traffic =
        format!("input_series:\n{}", include_str!("traffic.yml").trim_end()).replace('\n', "\n      ");
    let busy = directory.path().join("alerts.test.yml");
    std::fs::write(&busy, tests.replace("input_series:", &traffic)).unwrap();
    std::fs::write(directory.path().join("alerts.yml"), &alerts).unwrap();
    promtool(&["test", "rules", busy.to_str().unwrap()], "");
    let names = alerts.lines().filter_map(|line| line.trim().strip_prefix("- alert: "));
    let untested: Vec<_> =
        names.filter(|name| !tests.contains(&format!("alertname=\"{name}\"}}'"))).collect();
    assert!(untested.is_empty(), "no test makes {untested:?} fire");
}

#[test]
fn grafana_can_import_the_dashboard() {
    let dashboard = dashboard();
    assert!(dashboard["id"].is_null(), "an id belongs to one Grafana");
    assert!(dashboard["title"].is_string() && dashboard["uid"].is_string());
    assert!(dashboard["schemaVersion"].as_u64().unwrap() >= 36);
    let panels = panels(&dashboard);
    let ids: BTreeSet<_> = panels.iter().map(|panel| panel["id"].as_u64().unwrap()).collect();
    assert_eq!(ids.len(), panels.len(), "an id is there twice");
    let mut taken = BTreeMap::new();
    for panel in panels {
        let place = |key: &str| panel["gridPos"][key].as_u64().unwrap();
        assert!(place("x") + place("w") <= 24, "{panel}");
        for cell in (place("y")..place("y") + place("h"))
            .flat_map(|y| (place("x")..place("x") + place("w")).map(move |x| (x, y)))
        {
            assert_eq!(taken.insert(cell, &panel["title"]), None, "panels overlap: {}", panel["title"]);
        }
        for target in panel["targets"].as_array().into_iter().flatten() {
            assert_eq!(target["datasource"]["uid"], "${datasource}", "{target}");
        }
    }
    let rows: Vec<_> =
        panels.iter().filter(|panel| panel["type"] == "row").map(|row| &row["title"]).collect();
    assert_eq!(rows, ["Cluster", "Leader", "Disk", "HTTP", "Locks by group", "Redis", "Process"]);
}

/// Produces data for every panel of the dashboard.
async fn use_locks(cluster: &Cluster) {
    for node in cluster.ids() {
        assert_eq!(cluster.node(node).redis().await.ask("SET key value").await, "OK");
        let client = cluster.client(node);
        let (holder, waiter) = (Attempt::at("jobs/1"), Attempt::at("jobs/1").wait_ms(60_000));
        client.acquire(&holder).await.unwrap().ok();
        client.renew(&holder).await.unwrap().ok();
        let (waiting, waits) = (client.clone(), waiter.clone());
        let waiting = tokio::spawn(async move { waiting.acquire(&waits).await.unwrap().ok() });
        eventually(PATIENCE, "somebody waits", async || {
            let lock = client.get("/v1/locks/jobs%2F1").await.ok()?.body;
            (lock["queue_length"] == 1).then_some(())
        })
        .await;
        client.release(&holder).await.unwrap().ok();
        waiting.await.unwrap();
        client.release(&waiter).await.unwrap().ok();
    }
}

/// The labels of all series of a metric.
async fn labels_of(prometheus: &Prometheus, metric: &str) -> BTreeSet<String> {
    let series = prometheus.api(&format!("series?match[]={metric}")).await;
    let labels =
        series.as_array().unwrap().iter().flat_map(|labels| labels.as_object().unwrap().keys().cloned());
    labels.collect()
}

/// Checks that the metrics and labels in a query exist.
async fn check_query_metrics(prometheus: &Prometheus, query: &str) {
    let named = named_in(query);
    assert!(!named.metrics.is_empty(), "{query} names no metric");
    let mut all = BTreeSet::from(OF_PROMETHEUS.map(str::to_owned));
    for (metric, asked) in &named.metrics {
        let there = labels_of(prometheus, metric).await;
        assert!(!there.is_empty(), "{query}: no node has {metric}");
        assert!(asked.is_subset(&there), "{query}: {metric} has no labels {asked:?} but {there:?}");
        all.extend(there);
    }
    assert!(named.grouping.is_subset(&all), "{query}: no metric has the labels {:?}", named.grouping);
}

#[tokio::test(flavor = "multi_thread")]
async fn dashboard_and_alert_queries_use_existing_metrics() {
    if !prometheus::is_installed() {
        return;
    }
    let mut setup = Setup::nodes(3).with_redis();
    setup.args = vec!["--metrics-prefixes".into(), "jobs/".into()];
    let certs = Certs::new();
    setup.args.extend(certs.args("both"));
    let cluster = setup.start().await;
    let prometheus = Prometheus::start(&cluster, &alerts()).await;
    prometheus.wait_for_value("count(holdfast_ready == 1)", 3.0).await;
    use_locks(&cluster).await;
    // A new leader soon publishes its wall clock.
    prometheus.wait_for_value("count(holdfast_wall_clock_ahead_seconds)", 3.0).await;

    let rules = prometheus.api("rules").await;
    let groups = rules["groups"].as_array().unwrap().iter();
    let rules: Vec<_> = groups.flat_map(|group| group["rules"].as_array().unwrap()).collect();
    assert_eq!(rules.len(), alerts().matches("- alert: ").count());
    for rule in rules {
        check_query_metrics(&prometheus, rule["query"].as_str().unwrap()).await;
    }
    for query in queries(&dashboard()) {
        // No snapshot has been taken yet, so this query has no data.
        if query.contains("holdfast_snapshot_age_seconds") {
            continue;
        }
        let path = format!("query?query={}", encode_segment(&query));
        if query.contains("holdfast_snapshot_duration_seconds") {
            prometheus.api(&path).await; // It can be read, at least.
        } else {
            eventually(PATIENCE, &format!("{query} shows something"), async || {
                let shown = prometheus.api(&path).await;
                shown["result"].as_array().is_some_and(|series| !series.is_empty()).then_some(())
            })
            .await;
        }
        check_query_metrics(&prometheus, &query).await;
    }
}

//! Compares frames with the files in `golden`.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_api::{Cluster, HoldSummary, Overview, Timeline};
use serde_json::json;

use super::*;
use crate::commands::top::metrics::{Fsyncs, Group, Metrics};
use crate::commands::top::model::Sample;

fn cluster(leader: Option<u64>, health: &str, reasons: &[&str]) -> Cluster {
    let member = |id: u64| {
        let is_known = leader.is_some() || id != 3;
        let role = if leader == Some(id) { "leader" } else { "follower" };
        let role = if is_known { role } else { "unknown" };
        json!({
            "id": id, "role": role, "voter": true, "peer_addr": format!("10.0.0.{id}:7201"),
            "client_url": is_known.then(|| format!("http://10.0.0.{id}:7101")), "version": is_known.then_some("0.1.0"),
            "applied_index": is_known.then_some(4_711), "lag": leader.map(|_| id - 1),
            "last_seen_ms": leader.map(|leader| if leader == id { 0 } else { 31 }),
        })
    };
    let cluster = json!({
        "cluster_id": "eedc3d98ab173f94c57860d3c49b6729", "node_id": 2, "leader_id": leader, "term": 7,
        "members": [member(1), member(2), member(3)],
        "health": {"status": health, "reasons": reasons},
    });
    serde_json::from_value(cluster).unwrap()
}

fn metrics(round: f64, groups: &[&str]) -> Metrics {
    let group = |name: &&str| {
        let group = Group { holders: 3.0, queued: 2.0, endings: round * 4.0 };
        ((*name).to_owned(), group)
    };
    Metrics {
        is_ready: true,
        requests: round * 150.0,
        held: 3,
        waiting: 12,
        sessions: 1,
        grants: round * 12.5,
        endings: BTreeMap::from([("released".into(), round * 12.0), ("expired".into(), round * 0.5)]),
        free_bytes: 12_345_678_901,
        syncs: Fsyncs { count: round * 100.0, seconds: round * 0.12, buckets: Vec::new() },
        groups: groups.iter().map(group).collect(),
        ..Metrics::default()
    }
}

fn lock(name: &str, owner: &str, fence: u64, held_ms: u64, waiting: u64) -> LockSummary {
    let hold = HoldSummary {
        owner: owner.into(),
        fence,
        held_ms,
        expires_in_ms: Some(41_200),
        ..HoldSummary::default()
    };
    LockSummary {
        name: name.into(),
        holders: 1,
        hold: Some(hold),
        contended: waiting > 0,
        waiting,
        no_progress_ms: waiting * 830,
        ..LockSummary::default()
    }
}

fn overview(locks: &[LockSummary]) -> Overview {
    let contended: Vec<_> = locks.iter().filter(|lock| lock.contended).cloned().collect();
    let totals = LockTotals {
        held: locks.len() as u64,
        contended: contended.len() as u64,
        waiting: locks.iter().map(|lock| lock.waiting).sum(),
        ..LockTotals::default()
    };
    let timeline = Timeline { covers_ms: HOUR_MS, ..Timeline::default() };
    Overview { totals, contended, locks: locks.to_vec(), timeline, complete: true, ..Overview::default() }
}

fn model(cluster: &Cluster, groups: &[&str], overview: &Overview) -> Model {
    let mut model = Model::default();
    for round in [1_u8, 2] {
        let nodes = cluster.members.iter().filter(|member| member.client_url.is_some());
        model.take_sample(Sample {
            at: Duration::from_secs(u64::from(round)),
            cluster: Ok(cluster.clone()),
            nodes: nodes.map(|member| (member.id, metrics(f64::from(round), groups))).collect(),
            overview: Ok(overview.clone()),
            order: Order::Held,
        });
    }
    model
}

fn frame(model: &Model, width: u16, height: u16) -> String {
    let area = Rect::new(0, 0, width, height);
    let mut buffer = Buffer::empty(area);
    draw(model, &mut buffer, area);
    (0..height).map(|y| line(&buffer, y) + "\n").collect()
}

#[track_caller]
fn assert_looks_like(model: &Model, width: u16, height: u16, name: &str) {
    let path = format!("{}/src/commands/top/golden/{name}-{width}x{height}.txt", env!("CARGO_MANIFEST_DIR"));
    let frame = frame(model, width, height);
    assert!(frame == std::fs::read_to_string(&path).unwrap(), "{path} should be:\n{frame}");
}

fn busy() -> Model {
    let locks = [
        lock("invoices/2024/12", "host-a:4711", 460_376_632_677_889, 3_725_000, 0),
        lock("jobs/nightly", "host-b:17", 4_095, 62_300, 11),
        lock(
            "请求/锁定/夜间发票作业的名字非常非常长所以放不下",
            "主机一号的所有者名字也很长很长",
            13,
            900,
            1,
        ),
    ];
    let cluster = cluster(Some(1), "ok", &[]);
    let mut model = model(&cluster, &["invoices/", "jobs/", "other"], &overview(&locks));
    for (seq, kind) in [(7, "acquired"), (8, "queued"), (9, "handed_over")] {
        let event =
            json!({"seq": seq, "name": "jobs/nightly", "owner": "host-c", "fence": seq, "cause": null});
        model.events.push_front(crate::commands::top::model::EventRow {
            seq,
            kind: kind.into(),
            name: "jobs/nightly".into(),
            owner: "host-c".into(),
            fence: event["fence"].as_u64(),
        });
    }
    model
}

#[test]
fn a_busy_cluster_fits_into_80_by_24_and_120_by_40() {
    assert_looks_like(&busy(), 80, 24, "busy");
    assert_looks_like(&busy(), 120, 40, "busy");
}

#[test]
fn two_pods_of_one_deployment_can_be_told_apart() {
    let pods = ["x2k4p", "q9w7z"].map(|pod| format!("billing-invoice-worker-7d9f8b6c5d-{pod}:1"));
    let mut locks = [lock("jobs/nightly", &pods[0], 1, 1, 1), lock("jobs/weekly", &pods[1], 2, 1, 1)];
    locks[0].hold.as_mut().unwrap().caller = Some("billing".into());
    let mut model = model(&cluster(Some(1), "ok", &[]), &["other"], &overview(&locks));
    for owner in pods.clone() {
        let (kind, name) = ("acquired".into(), "jobs/nightly".into());
        model.events.push_front(crate::commands::top::model::EventRow {
            seq: 1,
            kind,
            name,
            owner,
            fence: None,
        });
    }
    // Each pod is in the contended locks, the held locks and the events.
    let (wide, narrow) = (frame(&model, 120, 40), frame(&model, 80, 40));
    for (pod, end) in pods.iter().zip(["-x2k4p:1", "-q9w7z:1"]) {
        assert_eq!(wide.matches(pod.as_str()).count(), 3, "{wide}");
        assert_eq!(narrow.matches(end).count(), 3, "{narrow}");
    }
    assert_eq!(wide.matches("(caller billing)").count(), 2, "{wide}");
}

#[test]
fn a_lock_with_an_overdue_reader_shows_that_readers_expiry() {
    let readers = LockSummary {
        holders: 2,
        silent: true,
        expires_in_ms: Some(7_300),
        ..lock("report", "healthy", 1, 500, 0)
    };
    let shown = frame(&model(&cluster(Some(1), "ok", &[]), &[], &overview(&[readers])), 120, 40);
    assert!(shown.contains("7.3s") && !shown.contains("41.2s"), "{shown}");
}

#[test]
fn the_header_shows_how_much_of_the_memory_budget_is_used() {
    let cluster = Cluster {
        table_bytes: Some(79 << 20),
        table_bytes_max: Some(100 << 20),
        ..cluster(Some(1), "ok", &[])
    };
    let screen = frame(&model(&cluster, &["other"], &overview(&[])), 80, 24);
    assert!(screen.contains("lock table 79.0 MiB of 100.0 MiB budget (79%)"), "{screen}");
}

#[test]
fn an_empty_cluster_says_that_nothing_is_held() {
    let model = model(&cluster(Some(1), "ok", &[]), &["other"], &overview(&[]));
    assert_looks_like(&model, 80, 24, "empty");
}

#[test]
fn a_cluster_without_a_leader_says_so_and_why() {
    let reasons = ["no leader is available", "node 3 does not answer, last heard of 12s ago"];
    let model =
        model(&cluster(None, "down", &reasons), &["other"], &Overview { stale: true, ..overview(&[]) });
    assert_looks_like(&model, 80, 24, "leaderless");
}

#[test]
fn an_unresponsive_cluster_is_shown_as_such() {
    let mut model = Model::default();
    model.take_sample(Sample {
        at: Duration::ZERO,
        cluster: Err("no node has answered within 2 s".into()),
        nodes: BTreeMap::new(),
        overview: Err("no node is responding".into()),
        order: Order::Held,
    });
    assert_looks_like(&model, 80, 24, "silent");
}

#[test]
fn the_selected_lock_and_a_pause_are_shown() {
    let mut model = busy();
    model.select(isize::MAX);
    model.select(isize::MAX);
    model.is_paused = true;
    let last = frame(&model, 80, 24).lines().last().unwrap().to_owned();
    assert_eq!(last, "PAUSED  请求/锁定/夜间发票作业的名字非常非常长所以放不下  主机一号的所有者名字…");
}

#[test]
fn no_line_overflows_at_any_screen_size() {
    for (width, height) in [(1, 1), (3, 2), (10, 5), (40, 10), (79, 23), (300, 100)] {
        let frame = frame(&busy(), width, height);
        for line in frame.lines() {
            assert!(Span::raw(line).width() <= usize::from(width), "{width}x{height}: {line}");
        }
    }
}

#[test]
fn a_list_that_is_cut_or_incomplete_says_so() {
    let text =
        |overview: &Overview| plain(&model(&cluster(Some(1), "ok", &[]), &["other"], overview), 120, 24);
    let many = text(&overview(&vec![lock("a", "b", 1, 1, 1); 50]));
    assert!(many.contains("… 47 more contended locks") && !many.contains(KEYS), "{many}");
    let short = text(&Overview { complete: false, covers_ms: 14_000, ..overview(&[]) });
    assert!(short.contains("for the last 14s only") && !short.contains("last hour\n"), "{short}");
}

//! Samples the cluster's status once a second, and adds its changes to the event streams that ask for them.

use std::future::ready;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::http::request::Parts;
use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use holdfast_api::latest::{ReadyWarning, StatusEvent};
use holdfast_tls::Certificates;
use serde::Serialize;
use tokio::time::{Instant, MissedTickBehavior};

use super::cluster::cluster_status;
use crate::http::App;
use crate::overview::Sample;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// Never returns. It also runs without viewers, so that the first viewer sees what has happened before.
pub(crate) async fn sample_cluster(app: &App) {
    let mut interval = tokio::time::interval_at(Instant::now() + SAMPLE_INTERVAL, SAMPLE_INTERVAL);
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        interval.tick().await;
        let expiries = app.transport.certificates().map(Certificates::expiries).unwrap_or_default();
        let sample = Sample {
            cluster: cluster_status(app).await,
            access_revision: app.replica.access().revision,
            certificates: expiries.iter().map(|expiry| (expiry.file.to_owned(), expiry.at)).collect(),
        };
        app.overview.cluster.send_modify(|log| log.record(sample));
    }
}

/// Waits for one more sample if the URL of a member is not known yet, as after a start.
pub(super) async fn wait_for_members(app: &App) {
    let mut log = app.overview.cluster.subscribe();
    if !log.borrow().knows_all_urls() {
        let _ = tokio::time::timeout(2 * SAMPLE_INTERVAL, log.changed()).await;
    }
}

/// Adds the kept and all later events of the cluster to a stream. The result ends when that stream does.
pub(super) fn added_to<S: Stream<Item = Bytes>>(
    locks: S,
    app: Arc<App>,
    head: Parts,
) -> impl Stream<Item = Bytes> {
    let mut log = app.overview.cluster.subscribe();
    log.mark_changed();
    let samples = stream::unfold(log, |mut log| async move { log.changed().await.ok().map(|()| ((), log)) });
    let mut seen = 0;
    let cluster = samples.filter_map(move |()| ready(news(&app, &head, &mut seen)));
    let locks = locks.map(Some).chain(stream::iter([None]));
    stream::select(locks, cluster.map(Some)).scan((), |(), message| ready(message))
}

/// The unseen events and the status. None before the first sample.
fn news(app: &App, head: &Parts, seen: &mut usize) -> Option<Bytes> {
    let (sample, events) = {
        let log = app.overview.cluster.borrow();
        (log.latest()?.clone(), log.read(seen))
    };
    let left = |at: SystemTime| at.duration_since(SystemTime::now()).unwrap_or_default().as_millis() as u64;
    let warnings = app.health.latest_problems().into_iter();
    let status = StatusEvent {
        event: "status".into(),
        cluster: sample.cluster,
        warnings: warnings.map(|((_, name), detail)| ReadyWarning { name: name.into(), detail }).collect(),
        access_revision: sample.access_revision,
        certificates_expire_in_ms: sample.certificates.into_values().min().map(left),
        page_urls: app.page_origins(head).iter().map(ToString::to_string).collect(),
    };
    let messages = events.iter().map(|event| message(&event.event, event));
    Some(messages.chain([message(&status.event, &status)]).collect::<String>().into())
}

/// A server-sent event without an id, so that it does not move the client's position.
fn message(kind: &str, data: &impl Serialize) -> String {
    format!("event: {kind}\ndata: {}\n\n", serde_json::to_string(data).expect("events have text keys only"))
}

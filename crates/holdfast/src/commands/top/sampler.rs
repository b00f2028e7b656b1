//! Samples the cluster with a fixed number of calls, however many locks it has.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use holdfast_api::latest::{Cluster, LockEvent, LockList};
use holdfast_client::{Client, Consistency, Page, WatchItem};
use tokio::sync::mpsc;

use super::metrics::Metrics;
use super::model::Sample;

/// The number of locks in each sample.
const PAGE_LEN: usize = 500;
/// A slower node is shown without its metrics.
const METRICS_TIMEOUT: Duration = Duration::from_millis(900);
/// A refusal comes back at once, so a retry needs a pause.
const WATCH_RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Takes the samples.
#[derive(Debug)]
pub(super) struct Sampler {
    client: Client,
    begun: Instant,
    /// Where the next page of locks begins.
    after: Option<String>,
}

impl Sampler {
    pub(super) fn new(client: Client) -> Self {
        Self { client, begun: Instant::now(), after: None }
    }

    /// Takes one sample.
    pub(super) async fn take(&mut self) -> Sample {
        let cluster = self.client.cluster().await;
        let cluster = cluster.and_then(|answer| answer.parse::<Cluster>()).map_err(|error| error.to_string());
        let (mut nodes, mut page) = (BTreeMap::new(), None);
        if let Ok(cluster) = &cluster {
            nodes = metrics(&self.client, cluster).await;
            page = self.page().await;
        }
        Sample { at: self.begun.elapsed(), cluster, nodes, page }
    }

    async fn page(&mut self) -> Option<(Option<String>, LockList)> {
        let page = Page { prefix: None, after: self.after.clone(), limit: Some(PAGE_LEN) };
        // A stale read causes no traffic between the nodes.
        let list: LockList = self.client.list(&page, Consistency::Stale).await.ok()?.parse().ok()?;
        let after = std::mem::replace(&mut self.after, list.next.clone());
        Some((after, list))
    }
}

/// The metrics of all members that answer.
async fn metrics(client: &Client, cluster: &Cluster) -> BTreeMap<u64, Metrics> {
    let reads = cluster.members.iter().map(async |member| {
        Some((member.id, Metrics::parse(&client.member_metrics(member, METRICS_TIMEOUT).await.ok()?)))
    });
    join_all(reads).await.into_iter().flatten().collect()
}

/// Forwards events until the receiver is dropped.
pub(super) async fn follow(client: Client, sender: mpsc::Sender<(String, LockEvent)>) {
    let mut watch = client.watch("", None);
    while !sender.is_closed() {
        match watch.next().await {
            Ok(WatchItem::Event { kind, json, .. }) => {
                let Ok(event) = serde_json::from_slice(&json) else { continue };
                if sender.send((kind, event)).await.is_err() {
                    return;
                }
            }
            // The next sample shows what was missed.
            Ok(WatchItem::Reset(_)) => {}
            Err(_) => tokio::time::sleep(WATCH_RETRY_PAUSE).await,
        }
    }
}

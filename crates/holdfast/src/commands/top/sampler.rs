//! Samples the cluster with a fixed number of calls, however many locks it has.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use holdfast_api::latest::{Cluster, LockEvent, Overview};
use holdfast_client::{CallError, Client, Consistency, Page, Search, WatchItem};
use tokio::sync::mpsc;

use super::metrics::Metrics;
use super::model::{Order, Sample};

/// The number of held locks in each sample.
const PAGE_LEN: usize = 100;
/// A slower node is shown without its metrics.
const METRICS_TIMEOUT: Duration = Duration::from_millis(900);
/// A refusal comes back at once, so a retry needs a pause.
const WATCH_RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Takes the samples.
#[derive(Debug)]
pub(super) struct Sampler {
    client: Client,
    begun: Instant,
}

impl Sampler {
    pub(super) fn new(client: Client) -> Self {
        Self { client, begun: Instant::now() }
    }

    /// Takes one sample.
    pub(super) async fn take(&self, order: Order) -> Sample {
        let cluster = self.client.cluster().await;
        let cluster = cluster.and_then(|answer| answer.parse::<Cluster>()).map_err(|error| error.to_string());
        let (nodes, overview) = match &cluster {
            Ok(cluster) => tokio::join!(metrics(&self.client, cluster), self.overview(cluster, order)),
            Err(_) => (BTreeMap::new(), Err("no node answers".into())),
        };
        Sample { at: self.begun.elapsed(), cluster, nodes, overview, order }
    }

    async fn overview(&self, cluster: &Cluster, order: Order) -> Result<Overview, String> {
        let consistency =
            if cluster.leader_id.is_some() { Consistency::Linearizable } else { Consistency::Stale };
        let order = match order {
            Order::Held => "held",
            Order::Left => "expiry",
            Order::Name => "name",
        };
        let page = Page { limit: Some(PAGE_LEN), ..Page::default() };
        match self.client.overview(&page, &Search::default(), order, consistency).await {
            Ok(answer) => Ok(answer.value),
            Err(CallError::Refused(refusal)) if refusal.status == 404 => {
                Err("this node is older than 0.3 and ranks no locks; use `holdfast list`".into())
            }
            Err(error) => Err(error.to_string()),
        }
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

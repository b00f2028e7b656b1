//! Samples the cluster with a fixed number of calls, however many locks it has.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use holdfast_api::{Cluster, LockEvent, Overview};
use holdfast_client::{Client, Consistency, WatchItem};
use tokio::sync::mpsc;

use super::metrics::Metrics;
use super::model::{Order, Sample};
use super::source::Source;
use crate::api::FilterArgs;
use crate::output::exit::Failure;

/// The number of held locks in each sample.
const PAGE_LEN: usize = 100;
/// A slower node is shown without its metrics.
const METRICS_TIMEOUT: Duration = Duration::from_millis(900);
/// A refusal comes back immediately, so a retry needs a pause.
const WATCH_RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Takes the samples.
#[derive(Debug)]
pub(super) struct Sampler {
    source: Source,
    filter: FilterArgs,
    /// The consistency of reads while there is a leader.
    consistency: Consistency,
    begun: Instant,
}

impl Sampler {
    pub(super) fn new(source: Source, filter: FilterArgs, consistency: Consistency) -> Self {
        Self { source, filter, consistency, begun: Instant::now() }
    }

    /// Forwards the events of the node that is shown, until the receiver is dropped.
    pub(super) async fn follow(&self, sender: mpsc::Sender<(String, LockEvent)>) {
        let mut moves = self.source.client.subscribe();
        while !sender.is_closed() {
            tokio::select! {
                () = forward(self.source.client(), self.filter.prefix().unwrap_or_default(), &sender) => {}
                _ = moves.changed() => {}
            }
        }
    }

    /// Takes one sample.
    pub(super) async fn take(&self, order: Order) -> Sample {
        let cluster = self.source.cluster().await.map_err(|error| Failure::of_call(&error).message);
        let client = self.source.client();
        let (nodes, overview) = match &cluster {
            Ok(cluster) => tokio::join!(metrics(&client, cluster), self.overview(cluster, order)),
            Err(_) => (BTreeMap::new(), Err("no node is responding".into())),
        };
        Sample { at: self.begun.elapsed(), cluster, nodes, overview, order }
    }

    async fn overview(&self, cluster: &Cluster, order: Order) -> Result<Overview, String> {
        let consistency = if cluster.leader_id.is_some() { self.consistency } else { Consistency::Stale };
        let order = match order {
            Order::Held => "held",
            Order::Left => "expiry",
            Order::Name => "name",
        };
        let mut query = self.filter.query();
        query.extend([("order", Some(order.into())), ("limit", Some(PAGE_LEN.to_string()))]);
        let response = self.source.client().read("/v1/overview", &query, consistency).await;
        response.map(|response| response.value).map_err(|error| error.to_string())
    }
}

/// The metrics of all members that answer.
async fn metrics(client: &Client, cluster: &Cluster) -> BTreeMap<u64, Metrics> {
    let reads = cluster.members.iter().map(async |member| {
        Some((member.id, Metrics::parse(&client.member_metrics(member, METRICS_TIMEOUT).await.ok()?)))
    });
    join_all(reads).await.into_iter().flatten().collect()
}

async fn forward(client: Client, prefix: String, sender: &mpsc::Sender<(String, LockEvent)>) {
    let mut watch = client.watch(prefix, None);
    while !sender.is_closed() {
        match watch.next().await {
            Ok(WatchItem::Event { kind, event, .. }) => {
                if sender.send((kind, *event)).await.is_err() {
                    return;
                }
            }
            // The next sample shows what was missed.
            Ok(WatchItem::Reset(_)) => {}
            Err(_) => tokio::time::sleep(WATCH_RETRY_PAUSE).await,
        }
    }
}

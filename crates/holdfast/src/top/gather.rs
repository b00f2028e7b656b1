//! Looking at the cluster: a few calls each time, however many locks there are.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use holdfast_client::api::{Cluster, LockEvent};
use holdfast_client::{Client, Consistency, Page, WatchItem};
use tokio::sync::mpsc;

use super::model::Sample;
use super::numbers::Numbers;

/// Locks that are read with each look.
const PAGE_LEN: usize = 500;
/// A node that does not tell its numbers within this time is shown without.
const NUMBERS_TIMEOUT: Duration = Duration::from_millis(900);
/// A refusal comes back at once, so a retry needs a pause.
const WATCH_RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Where the looks come from.
#[derive(Debug)]
pub(super) struct Gatherer {
    client: Client,
    begun: Instant,
    /// Where the next page of locks begins.
    after: Option<String>,
}

impl Gatherer {
    pub(super) fn new(client: Client) -> Self {
        Self { client, begun: Instant::now(), after: None }
    }

    /// One look.
    pub(super) async fn look(&mut self) -> Sample {
        let cluster = self.client.cluster().await;
        let cluster = cluster.map(|answer| answer.value).map_err(|error| error.to_string());
        let (mut nodes, mut page) = (BTreeMap::new(), None);
        if let Ok(cluster) = &cluster {
            nodes = numbers(&self.client, cluster).await;
            page = self.page().await;
        }
        Sample { at: self.begun.elapsed(), cluster, nodes, page }
    }

    async fn page(&mut self) -> Option<(Option<String>, holdfast_client::api::LockList)> {
        let page = Page { prefix: None, after: self.after.clone(), limit: Some(PAGE_LEN) };
        // As old as it may be: it must not cost the cluster a round.
        let list = self.client.list(&page, Consistency::Stale).await.ok()?.value;
        let after = std::mem::replace(&mut self.after, list.next.clone());
        Some((after, list))
    }
}

/// Of all members that tell them.
async fn numbers(client: &Client, cluster: &Cluster) -> BTreeMap<u64, Numbers> {
    let reads = cluster.members.iter().map(async |member| {
        Some((member.id, Numbers::parse(&client.member_metrics(member, NUMBERS_TIMEOUT).await.ok()?)))
    });
    join_all(reads).await.into_iter().flatten().collect()
}

/// Passes on what happens from now on, until nobody listens.
pub(super) async fn follow(client: Client, tell: mpsc::Sender<(String, LockEvent)>) {
    let mut watch = client.watch("", None);
    while !tell.is_closed() {
        match watch.next().await {
            Ok(WatchItem::Event { kind, event, .. }) => {
                if tell.send((kind, *event)).await.is_err() {
                    return;
                }
            }
            // The next sample shows what was missed.
            Ok(WatchItem::Reset(_)) => {}
            Err(_) => tokio::time::sleep(WATCH_RETRY_PAUSE).await,
        }
    }
}

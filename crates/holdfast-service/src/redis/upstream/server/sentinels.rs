//! Asks the upstream's Sentinels for its master.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use holdfast_redis::{Protocol, Reply, ReplyError};
use tokio::time::timeout;

use super::connect::{Endpoint, UpstreamConfig, resolve, text_of};
use super::link::{Fault, Link, command};

/// The time limit for a Sentinel's DNS lookup, and again for its reply.
const TIMEOUT: Duration = Duration::from_secs(1);

/// A master as reported by a Sentinel. Newer reports compare greater.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Master {
    /// The configuration epoch, which increases with each failover.
    epoch: u64,
    pub(crate) address: String,
    /// Whether a failover away from this master may be in progress.
    is_doubted: bool,
}

impl Master {
    /// Whether a new server at this address can replace the `former` master. Otherwise it may be a deposed master that restarted.
    pub(crate) fn succeeds(&self, former: &Self) -> bool {
        self.epoch > former.epoch || !self.is_doubted
    }
}

impl UpstreamConfig {
    pub(crate) fn names_sentinels(address: &str) -> bool {
        address.contains('/')
    }

    /// The newest master reported by a majority of Sentinels. With fewer replies, never returns one older than `known`.
    pub(crate) async fn find_master(&self, known: Option<Master>) -> Result<Master, Fault> {
        let Some((sentinels, name)) = self.address.split_once('/') else {
            return Ok(Master { epoch: 0, address: self.address.clone(), is_doubted: false });
        };
        let mut replies = FuturesUnordered::new();
        for sentinel in sentinels.split(',') {
            replies.push(async move { (sentinel, self.ask_sentinel(sentinel, name).await) });
        }
        let majority = replies.len() / 2 + 1;
        let mut masters = Vec::new();
        let mut faults = Vec::new();
        while masters.len() < majority
            && let Some((sentinel, response)) = replies.next().await
        {
            match response {
                Ok(master) => masters.push(master),
                Err(fault) => faults.push(format!("{sentinel}: {fault}")),
            }
        }
        if (1..majority).contains(&masters.len()) {
            masters.extend(known.map(|known| Master { is_doubted: true, ..known }));
        }
        faults.sort_unstable();
        masters.into_iter().max().ok_or_else(|| {
            Fault::Unusable(format!("no Sentinel reported the master ({})", faults.join("; ")))
        })
    }

    async fn ask_sentinel(&self, sentinel: &str, name: &str) -> Result<Master, Fault> {
        let endpoint = resolve(sentinel, TIMEOUT).await?;
        timeout(TIMEOUT, self.query_master(&endpoint, name)).await.unwrap_or(Err(Fault::Timeout))
    }

    async fn query_master(&self, sentinel: &Endpoint, name: &str) -> Result<Master, Fault> {
        let mut link = self.open(sentinel, Protocol::Resp2).await?;
        // Sentinels often have no password although their master has one.
        if link.try_call(command(&["PING"])).await?.is_none() {
            self.authenticate(&mut link).await?;
        }
        let fields = link.call(command(&["SENTINEL", "MASTER", name])).await?;
        let field = |name: &str| {
            fields
                .items()
                .as_chunks::<2>()
                .0
                .iter()
                .find(|pair| text_of(&pair[0]) == name)
                .map(|pair| text_of(&pair[1]))
        };
        let epoch = field("config-epoch").and_then(|epoch| epoch.parse().ok()).unwrap_or(0);
        // During a failover, only this command names the new master.
        let place = link.call(command(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", name])).await?;
        let [host, port] = place.items() else { return Err(ReplyError::Malformed.into()) };
        let [host, port] = [host, port].map(text_of);
        let address = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        Ok(Master { epoch, address, is_doubted: field("flags").is_some_and(|flags| flags != "master") })
    }
}

impl Link {
    /// Detects Sentinels by their subscription to `__sentinel__:hello` on every server that they monitor.
    pub(crate) async fn has_sentinels(&mut self) -> Result<bool, Fault> {
        let reply = self.try_call(command(&["PUBSUB", "NUMSUB", "__sentinel__:hello"])).await?;
        Ok(reply.is_some_and(|reply| matches!(reply.items(), [_, Reply::Integer(1..)])))
    }
}

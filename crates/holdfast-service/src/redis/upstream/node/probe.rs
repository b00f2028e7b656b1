//! Identifies the server that the node reaches, and checks that it can be migrated.

use holdfast_redis::Protocol;

use super::state::Upstream;
use crate::redis::upstream::server::{Fault, Identity, Link, Master, UpstreamConfig};

/// What the probes have found.
#[derive(Default)]
pub(super) struct ProbeResults {
    master: Option<Master>,
    /// The id of the last accepted server, and the master that the Sentinels reported at the time.
    accepted: Option<(String, Master)>,
    /// Idle links to the last probed server. They still work if it rejects new connections.
    links: Vec<Link>,
    /// The id of the last server on which a test of the take-over's read script succeeded.
    readable: Option<String>,
    /// Whether Sentinels monitor the last server that was reached.
    pub(super) has_sentinels: bool,
    /// Problems that do not prevent the node from forwarding.
    pub(super) warnings: Vec<String>,
    /// The last connection error. Lookups fail immediately with it until a probe succeeds.
    pub(super) outage: Option<String>,
}

impl Upstream {
    pub(crate) async fn probe(&self, config: &UpstreamConfig) -> Result<Identity, String> {
        let mut warnings = Vec::new();
        let link = Box::pin(self.examine(config, &mut warnings)).await.map_err(|fault| self.describe(&fault));
        let mut local = self.local();
        local.reached = link.as_ref().ok().map(|link| link.identity.clone());
        local.probed.warnings = warnings;
        local.probed.outage = link.as_ref().err().cloned();
        local.probed.links.clear();
        let link = link?;
        let identity = link.identity.clone();
        local.probed.links.push(link);
        local.version = Some(identity.version.clone());
        Ok(identity)
    }

    /// Connects to the master that the last probe has found.
    pub(super) async fn open_link(&self, config: &UpstreamConfig, protocol: Protocol) -> Result<Link, Fault> {
        config.connect(&self.master(config).await?.address, protocol).await
    }

    /// The master that the last probe has found.
    pub(super) async fn master(&self, config: &UpstreamConfig) -> Result<Master, Fault> {
        let known = self.local().probed.master.clone();
        match known {
            Some(master) => Ok(master),
            None => config.find_master(None).await,
        }
    }

    /// Takes an open RESP2 link from the idle pool.
    pub(super) fn take_idle_link(&self) -> Option<Link> {
        self.local().probed.links.pop().take_if(Link::is_open)
    }

    pub(super) fn keep_idle_link(&self, link: Link) {
        let mut local = self.local();
        if local.reached.as_ref().is_some_and(|reached| reached.id == link.identity.id) {
            local.probed.links.push(link);
        }
    }

    async fn examine(&self, config: &UpstreamConfig, warnings: &mut Vec<String>) -> Result<Link, Fault> {
        let master = self.follow_sentinels(config, warnings).await?;
        // Each probe connects anew, because the address may lead to another server by now.
        let mut link = match config.connect(&master.address, Protocol::Resp2).await {
            Err(fault) if fault.is_turned_away() => {
                let Some(mut link) = self.take_idle_link() else { return Err(fault) };
                link.greet().await?;
                warnings.push(format!(
                    "the old Redis at {} closes new connections immediately, which can mean that it has \
                     reached maxclients. Existing connections still work. Raise maxclients, or close \
                     connections there",
                    config.address
                ));
                link
            }
            result => result?,
        };
        self.accept_server(config, master, link.identity.id.clone()).await?;
        let has_sentinels = link.has_sentinels().await?;
        self.local().probed.has_sentinels = has_sentinels;
        self.check_readable(&mut link, warnings).await?;
        Ok(link)
    }

    async fn follow_sentinels(
        &self,
        config: &UpstreamConfig,
        warnings: &mut Vec<String>,
    ) -> Result<Master, Fault> {
        let known = self.local().probed.master.clone();
        let found = config.find_master(known.clone()).await;
        match (found, known) {
            (Ok(master), known) => {
                let mut local = self.local();
                if known.is_none_or(|known| known.address != master.address) {
                    local.probed.links.clear();
                }
                local.probed.master = Some(master.clone());
                Ok(master)
            }
            (Err(fault), Some(known)) => {
                warnings.push(format!(
                    "node {} keeps using the old Redis at {} and would miss a failover, because {fault}",
                    self.service.node_id(),
                    known.address
                ));
                Ok(known)
            }
            (Err(fault), None) => Err(fault),
        }
    }

    /// Accepts a new server only if the Sentinels still report its address after this node has connected to it.
    async fn accept_server(&self, config: &UpstreamConfig, master: Master, id: String) -> Result<(), Fault> {
        let former = self.local().probed.accepted.clone();
        if let Some((_, former)) = former.filter(|(former_id, _)| *former_id != id) {
            let now = config.find_master(Some(master.clone())).await?;
            if now.address != master.address || !now.succeeds(&former) {
                return Err(Fault::Unusable(
                    "it has restarted, and is not yet confirmed as the master by a majority of the Sentinels"
                        .into(),
                ));
            }
        }
        self.local().probed.accepted = Some((id, master));
        Ok(())
    }

    async fn check_readable(&self, link: &mut Link, warnings: &mut Vec<String>) -> Result<(), Fault> {
        if self.local().probed.readable.as_ref() == Some(&link.identity.id) {
            return Ok(());
        }
        match link.try_reading().await {
            Ok(()) => self.local().probed.readable = Some(link.identity.id.clone()),
            Err(Fault::Refused { line, .. }) => warnings.push(format!(
                "a take-over or hand-back would fail, because the old Redis rejects a script with 1,000 \
                 keys: {line:.200}. A Redis that is sharded behind one address cannot be migrated. \
                 Otherwise, allow the nodes' Redis user to run scripts and access the keys holdfast:move:*"
            )),
            Err(fault) => return Err(fault),
        }
        Ok(())
    }
}

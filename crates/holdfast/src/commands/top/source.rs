//! Chooses the node that the view shows. One without a leader may be cut off, so the others are asked then.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use holdfast_api::Cluster;
use holdfast_client::{CallError, Client};
use tokio::sync::watch;

use crate::api::{self, ClientArgs};
use crate::output::exit::Failure;
use crate::output::outage;

const NODE_TIMEOUT: Duration = Duration::from_millis(1_500);

#[derive(Debug)]
pub(super) struct Source {
    args: ClientArgs,
    /// Its first endpoint is the node that is shown.
    pub(super) client: watch::Sender<Client>,
}

impl Source {
    pub(super) fn new(mut args: ClientArgs) -> Result<Self, Failure> {
        let client = api::client(&args)?;
        args.connection.endpoints = client.endpoints();
        Ok(Self { client: watch::Sender::new(client), args })
    }

    pub(super) fn client(&self) -> Client {
        self.client.borrow().clone()
    }

    /// The status of a node that knows a leader, if any does. The health is `unknown` if a majority may be running but unreachable.
    pub(super) async fn cluster(&self) -> Result<Cluster, CallError> {
        let mut own = self.client().cluster().await?.value;
        if own.leader_id.is_some() {
            return Ok(own);
        }
        let voters = own.members.iter().filter(|member| member.voter);
        let majority = voters.clone().count() / 2 + 1;
        let mut unseen: BTreeSet<_> = voters.filter(|it| it.version.is_none()).map(|it| it.id).collect();
        let mut responses: FuturesUnordered<_> =
            self.other_urls(&own).into_iter().map(|url| self.ask(url)).collect();
        while let Some(response) = responses.next().await {
            match response {
                Some((_, Ok(other))) if other.cluster_id != own.cluster_id => {}
                Some((url, Ok(other))) if other.leader_id.is_some() => {
                    self.move_to(url);
                    return Ok(other);
                }
                Some((_, Ok(other))) => unseen.retain(|id| *id != other.node_id),
                Some((url, Err(CallError::Unanswered(failure)))) if outage::is_refused(&failure) => {
                    let dead = own.last_known_urls.iter().find(|member| member.client_url == url);
                    unseen.retain(|id| dead.is_none_or(|dead| dead.id != *id));
                }
                Some((_, Err(_))) | None => {}
            }
        }
        if unseen.len() >= majority {
            own.health.status = "unknown".into();
        } else {
            // The node could not rule that out.
            own.health.reasons.retain(|reason| !reason.ends_with("the others may still serve"));
        }
        Ok(own)
    }

    /// The endpoints and the members. A key that is sent over TLS never goes to a plain address that was not given.
    fn other_urls(&self, own: &Cluster) -> BTreeSet<String> {
        let given = &self.args.connection.endpoints;
        let is_https = |url: &String| url.trim().to_ascii_lowercase().starts_with("https:");
        let responding = own
            .members
            .iter()
            .filter(|member| member.id != own.node_id)
            .flat_map(|member| &member.client_url);
        let members = responding.chain(own.last_known_urls.iter().map(|member| &member.client_url));
        members.filter(|url| is_https(url) || !given.iter().any(is_https)).chain(given).cloned().collect()
    }

    /// None if the URL is not valid.
    async fn ask(&self, url: String) -> Option<(String, Result<Cluster, CallError>)> {
        let mut args = ClientArgs { timeout: NODE_TIMEOUT, ..self.args.clone() };
        args.connection.endpoints = vec![url.clone()];
        let response = api::client(&args).ok()?.cluster().await;
        Some((url, response.map(|response| response.value)))
    }

    fn move_to(&self, url: String) {
        let mut args = self.args.clone();
        args.connection.endpoints.retain(|given| *given != url);
        args.connection.endpoints.insert(0, url);
        if let Ok(client) = api::client(&args) {
            self.client.send_replace(client);
        }
    }
}

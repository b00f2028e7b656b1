//! The members of an etcd cluster, and which of them leads.

use std::sync::Arc;

use holdfast_bench::{Placement, Settings, TargetError};

use super::rpc::Rpc;
use super::session::Session;
use crate::placement::select_nodes;

/// The members that clients talk to. Each client has a connection of its own.
#[derive(Clone, Debug)]
pub(crate) struct Members(Arc<[String]>);

impl Members {
    /// Selects members by `placement` from these client URLs, such as `http://127.0.0.1:2379`.
    pub(crate) async fn open(urls: &[String], placement: Placement) -> Result<Self, TargetError> {
        select_nodes(urls, placement, leads).await.map(Self)
    }

    pub(super) async fn session(&self, settings: &Settings) -> Result<Session, TargetError> {
        let rpc = Rpc::connect(&self.0[settings.number % self.0.len()]).await?;
        Session::grant(rpc, settings.ttl).await
    }
}

/// Whether the member with this URL leads.
pub(crate) async fn leads(url: &str) -> Result<bool, TargetError> {
    Rpc::connect(url).await?.leads().await
}

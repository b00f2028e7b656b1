//! etcd as a target, over gRPC, with transactions or with its lock API. Each client attaches its locks to one lease,
//! as etcd's sessions do. The lease is granted before the measurement, and a renewal is a keep-alive.

mod duplex;
mod lock_api;
mod proto;
mod queue;
mod rpc;
mod session;
mod transactions;

use std::sync::Arc;

use holdfast_bench::{Placement, Settings, TargetError};

pub(crate) use self::lock_api::EtcdLockApi;
use self::rpc::Rpc;
use self::session::Session;
pub(crate) use self::transactions::EtcdTransactions;
use crate::placement::select_nodes;

/// The members that clients talk to. Each client has a connection of its own.
#[derive(Clone, Debug)]
pub(crate) struct Members(Arc<[String]>);

impl Members {
    /// Takes the cluster with these client URLs, such as `http://127.0.0.1:2379`.
    pub(crate) async fn open(urls: &[String], placement: Placement) -> Result<Self, TargetError> {
        select_nodes(urls, placement, leads).await.map(Self)
    }

    async fn session(&self, settings: &Settings) -> Result<Session, TargetError> {
        let rpc = Rpc::connect(&self.0[settings.number % self.0.len()]).await?;
        Session::grant(rpc, settings.ttl).await
    }
}

/// Whether the member with this URL leads.
pub(crate) async fn leads(url: &str) -> Result<bool, TargetError> {
    Rpc::connect(url).await?.leads().await
}

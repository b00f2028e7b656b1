//! A connection, and the lease to which the client's locks are attached.

use std::time::Duration;

use holdfast_bench::TargetError;

use super::duplex::Duplex;
use super::proto::{LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse, RangeRequest};
use super::rpc::Rpc;

/// The session of one client.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) rpc: Rpc,
    pub(crate) lease: i64,
    /// Opened by the first renewal.
    keep_alive: Option<Duplex<LeaseKeepAliveRequest, LeaseKeepAliveResponse>>,
}

impl Session {
    pub(crate) async fn grant(rpc: Rpc, ttl: Duration) -> Result<Self, TargetError> {
        let ttl = i64::try_from(ttl.as_secs()).unwrap_or(i64::MAX);
        let lease = rpc.grant_lease(LeaseGrantRequest { ttl }).await?.id;
        Ok(Self { rpc, lease, keep_alive: None })
    }

    /// Sends one keep-alive for the lease.
    pub(crate) async fn renew(&mut self) -> Result<(), TargetError> {
        let request = LeaseKeepAliveRequest { id: self.lease };
        let response = match &mut self.keep_alive {
            Some(stream) => {
                stream.send(request).await?;
                stream.receive().await?
            }
            None => self.keep_alive.insert(self.rpc.keep_alive(request).await?).receive().await?,
        };
        if response.ttl > 0 { Ok(()) } else { Err(TargetError::Refused("the lease is over".into())) }
    }
    /// Reads an existing key. Reads in etcd are linearizable by default.
    pub(crate) async fn read(&self, key: Vec<u8>) -> Result<(), TargetError> {
        let response = self.rpc.range(RangeRequest { key, ..RangeRequest::default() }).await?;
        if response.kvs.is_empty() { Err(TargetError::Refused("the key is gone".into())) } else { Ok(()) }
    }
}

//! The calls of etcd's gRPC API.

use holdfast_bench::TargetError;
use hyper::http::uri::PathAndQuery;
use prost::Message;
use tonic::Request;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic_prost::ProstCodec;

use super::duplex::Duplex;
use super::proto::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse, RangeRequest,
    RangeResponse, StatusRequest, StatusResponse, TxnRequest, TxnResponse, WatchRequest, WatchResponse,
};
use super::status::refused;

/// One connection to one member.
#[derive(Clone, Debug)]
pub(crate) struct Rpc(Channel);

impl Rpc {
    pub(crate) async fn connect(url: &str) -> Result<Self, TargetError> {
        let unreachable = |why: String| TargetError::Unreachable { address: url.into(), why };
        let endpoint =
            Endpoint::from_shared(url.to_owned()).map_err(|error| unreachable(error.to_string()))?;
        // Disable Nagle's algorithm, as etcd's own client does.
        let channel = endpoint.tcp_nodelay(true).connect().await;
        channel.map(Self).map_err(|error| unreachable(error.to_string()))
    }

    /// Whether this member leads.
    pub(crate) async fn leads(&self) -> Result<bool, TargetError> {
        let status: StatusResponse = self.unary("/etcdserverpb.Maintenance/Status", StatusRequest {}).await?;
        let member = status.header.map(|header| header.member_id);
        Ok(member == Some(status.leader))
    }

    pub(crate) async fn grant_lease(
        &self,
        request: LeaseGrantRequest,
    ) -> Result<LeaseGrantResponse, TargetError> {
        self.unary("/etcdserverpb.Lease/LeaseGrant", request).await
    }

    pub(crate) async fn keep_alive(
        &self,
        first: LeaseKeepAliveRequest,
    ) -> Result<Duplex<LeaseKeepAliveRequest, LeaseKeepAliveResponse>, TargetError> {
        self.duplex("/etcdserverpb.Lease/LeaseKeepAlive", first).await
    }

    pub(crate) async fn range(&self, request: RangeRequest) -> Result<RangeResponse, TargetError> {
        self.unary("/etcdserverpb.KV/Range", request).await
    }

    pub(crate) async fn transact(&self, request: TxnRequest) -> Result<TxnResponse, TargetError> {
        self.unary("/etcdserverpb.KV/Txn", request).await
    }

    pub(crate) async fn watch(
        &self,
        first: WatchRequest,
    ) -> Result<Duplex<WatchRequest, WatchResponse>, TargetError> {
        self.duplex("/etcdserverpb.Watch/Watch", first).await
    }

    async fn unary<Q, A>(&self, path: &'static str, request: Q) -> Result<A, TargetError>
    where
        Q: Message + Send + Sync + 'static,
        A: Message + Default + Send + Sync + 'static,
    {
        let mut grpc = self.ready().await?;
        let codec = ProstCodec::<Q, A>::default();
        let response = grpc.unary(Request::new(request), PathAndQuery::from_static(path), codec).await;
        response.map(tonic::Response::into_inner).map_err(refused)
    }

    async fn duplex<Q, A>(&self, path: &'static str, first: Q) -> Result<Duplex<Q, A>, TargetError>
    where
        Q: Message + Send + Sync + 'static,
        A: Message + Default + Send + Sync + 'static,
    {
        Duplex::open(self.ready().await?, PathAndQuery::from_static(path), first).await
    }

    async fn ready(&self) -> Result<Grpc<Channel>, TargetError> {
        let mut grpc = Grpc::new(self.0.clone());
        grpc.ready().await.map_err(|error| TargetError::Broken(error.to_string()))?;
        Ok(grpc)
    }
}

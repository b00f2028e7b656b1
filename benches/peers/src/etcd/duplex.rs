//! A long-lived bidirectional gRPC stream.

use futures_util::stream;
use holdfast_bench::TargetError;
use hyper::http::uri::PathAndQuery;
use prost::Message;
use tokio::sync::mpsc;
use tonic::client::Grpc;
use tonic::transport::Channel;
use tonic::{Request, Streaming};
use tonic_prost::ProstCodec;

use super::status::refused;

/// A client has at most one request and one cancellation in flight.
const OUTGOING_MAX: usize = 4;

/// A bidirectional gRPC stream.
#[derive(Debug)]
pub(crate) struct Duplex<Q, A> {
    outgoing: mpsc::Sender<Q>,
    incoming: Streaming<A>,
}

impl<Q, A> Duplex<Q, A>
where
    Q: Message + Send + Sync + 'static,
    A: Message + Default + Send + Sync + 'static,
{
    /// Opens the stream with its first request, because etcd sends no headers before that.
    pub(crate) async fn open(
        mut grpc: Grpc<Channel>,
        path: PathAndQuery,
        first: Q,
    ) -> Result<Self, TargetError> {
        let (outgoing, mut requests) = mpsc::channel(OUTGOING_MAX);
        outgoing.try_send(first).expect("the channel is empty");
        let requests = stream::poll_fn(move |context| requests.poll_recv(context));
        let codec = ProstCodec::<Q, A>::default();
        let response = grpc.streaming(Request::new(requests), path, codec).await.map_err(refused)?;
        Ok(Self { outgoing, incoming: response.into_inner() })
    }

    pub(crate) async fn send(&self, request: Q) -> Result<(), TargetError> {
        self.outgoing.send(request).await.map_err(|_| ended())
    }

    pub(crate) async fn receive(&mut self) -> Result<A, TargetError> {
        self.incoming.message().await.map_err(refused)?.ok_or_else(ended)
    }
}

fn ended() -> TargetError {
    TargetError::Broken("etcd ended the stream".into())
}

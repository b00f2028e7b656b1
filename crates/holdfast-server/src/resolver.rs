//! Host name lookups for the node's outgoing HTTP requests.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use hyper_util::client::legacy::connect::dns::Name;

/// Replaces hyper's resolver, which starts a blocking task for each connection and discards a late result.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Resolver;

impl tower::Service<Name> for Resolver {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        // The connector sets the port.
        Box::pin(
            async move { Ok(holdfast_os::resolve_host_in_background(name.as_str(), 0).await?.into_iter()) },
        )
    }
}

//! A response body for a client that may stop reading.
//!
//! Hyper buffers about 400 KiB of a body before it waits for the client, and thousands of watchers can go silent
//! together. Its `max_buf_size` also limits request heads, so this body limits itself. With vectored writes, hyper keeps
//! a chunk instead of copying it, and drops the chunk when it is written.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Takes the next chunk from `chunks` only after the connection has written the last one.
pub(crate) fn one_chunk_at_a_time(chunks: impl Stream<Item = Vec<u8>> + Send + Unpin + 'static) -> Body {
    Body::from_stream(stream::unfold(
        (chunks, Arc::new(Semaphore::new(1))),
        |(mut chunks, slot)| async move {
            let permit = slot.clone().acquire_owned().await.expect("the semaphore is never closed");
            // The copy has no spare capacity.
            let chunk = Unwritten { bytes: chunks.next().await?.as_slice().into(), _permit: permit };
            Some((Ok::<_, Infallible>(Bytes::from_owner(chunk)), (chunks, slot)))
        },
    ))
}

struct Unwritten {
    bytes: Box<[u8]>,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Unwritten {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

//! Typed queries between members that bypass the Raft log.
//!
//! A query is encoded as its code followed by its argument. Codes and types are part of the wire format: add new
//! queries, but never change existing ones. docs/internals/peer-protocol.md lists the code ranges.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use holdfast_replica::start::NodeReplica;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A query with argument `Q` and response `A`, handled by a member's component `S`.
pub(crate) struct PeerQuery<S, Q, A> {
    code: &'static [u8],
    response: fn(&S, Q) -> A,
}

/// An argument or a response.
pub(crate) trait Payload: Serialize + DeserializeOwned + 'static {}

impl<T: Serialize + DeserializeOwned + 'static> Payload for T {}

/// Why a member has given no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoResponse {
    /// The member did not respond in time.
    Silent,
    /// The member runs an older version, or does not have the component that handles the query.
    NotUnderstood,
}

impl<S: Send + Sync + 'static, Q: Payload, A: Payload> PeerQuery<S, Q, A> {
    /// No code may be a prefix of another. `response` must not block.
    pub(crate) const fn new(code: &'static [u8], response: fn(&S, Q) -> A) -> Self {
        Self { code, response }
    }

    /// Queries all other members except `skipped`, and yields their responses as they arrive.
    pub(crate) fn ask(
        &self,
        replica: &NodeReplica,
        argument: &Q,
        timeout: Duration,
        skipped: &BTreeSet<u64>,
    ) -> impl Stream<Item = (u64, Result<A, NoResponse>)> + Unpin + Send + use<S, Q, A> {
        let responses = replica.ask_peers(encode(self.code, argument), timeout, skipped);
        responses.map(|(node, response)| (node, decode(response)))
    }

    /// This member's own response.
    pub(crate) fn respond(&self, part: &S, argument: Q) -> A {
        (self.response)(part, argument)
    }

    /// Registers a handler for this query, which responds until `part` is dropped.
    pub(crate) fn serve(self, replica: &NodeReplica, part: &Arc<S>) {
        let part = Arc::downgrade(part);
        replica.handle_peer_messages(Arc::new(move |message| {
            part.upgrade().and_then(|part| self.handle_message(&part, message)).unwrap_or_default()
        }));
    }

    /// Handles an encoded query. Returns `None` if the message is a different query or cannot be decoded.
    fn handle_message(&self, part: &S, message: &[u8]) -> Option<Bytes> {
        let argument = postcard::from_bytes(message.strip_prefix(self.code)?).ok()?;
        Some(encode(&[], &self.respond(part, argument)))
    }
}

fn encode(code: &[u8], payload: &impl Serialize) -> Bytes {
    let mut message = code.to_vec();
    postcard::to_extend(payload, &mut message).expect("these types have an encoding");
    message.into()
}

fn decode<A: Payload>(response: Option<Bytes>) -> Result<A, NoResponse> {
    postcard::from_bytes(&response.ok_or(NoResponse::Silent)?).map_err(|_| NoResponse::NotUnderstood)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LENGTH: PeerQuery<(), String, usize> = PeerQuery::new(&[0x7f, 2], |(), text| text.len());

    #[test]
    fn a_peer_query_is_encoded_as_its_code_and_its_argument() {
        let message = encode(LENGTH.code, &"abc");
        assert_eq!(message, b"\x7f\x02\x03abc"[..]);
        assert_eq!(decode(LENGTH.handle_message(&(), &message)), Ok(3_usize));
        assert_eq!(LENGTH.handle_message(&(), b"\x7f\x01\x03abc"), None);
    }

    #[test]
    fn an_unsupported_peer_query_is_distinguished_from_no_response() {
        assert_eq!(decode::<usize>(Some(Bytes::new())), Err(NoResponse::NotUnderstood));
        assert_eq!(decode::<usize>(None), Err(NoResponse::Silent));
    }
}

//! Finds a member at its last known address while DNS is slow or down.
//!
//! That address may now belong to a node of another cluster. A normal handshake would make both sides report a split
//! brain, and would bind a node without a cluster to this one. So the node there is first identified on the inquiry
//! lane, which has neither effect. Any other node than the member is only a failed dial, until a later lookup shows that
//! the name really points to it.

use std::net::SocketAddr;

use tokio::time::timeout;

use super::dial::{DialError, connect, open};
use super::identify::inquiry_link;
use super::limits::LOOKUP_SLOW_AFTER;
use super::link::Link;
use super::refusal::RefusalReason;
use super::resolver::Lookup;

/// Returns the addresses at which to dial the link's peer.
///
/// Only a member may be dialled at its last known address. For any other node, such as one that a split-brain probe
/// asks, only DNS can say which machine is meant.
pub(super) async fn addresses_to_dial(link: &Link) -> Result<Vec<SocketAddr>, DialError> {
    match link.to.has_host_name() && link.peering.directory.has_member(link.to.node) {
        true => addresses_of_member(link).await,
        false => Ok(link.peering.resolver.resolve(&link.to.addr, LOOKUP_SLOW_AFTER).await?),
    }
}

/// Returns the addresses to dial for a member that has a host name.
async fn addresses_of_member(link: &Link) -> Result<Vec<SocketAddr>, DialError> {
    let lookup = link.peering.resolver.start(&link.to.addr)?;
    if let Ok(Ok(addresses)) = timeout(lookup.grace_left(), lookup.finished()).await {
        link.peering.mismatches.clear(&link.to);
        return Ok(addresses);
    }
    let known = match lookup.last_known() {
        known if known.is_empty() => lookup.within(LOOKUP_SLOW_AFTER).await?,
        known => known,
    };
    // If the member has moved, a silent old address must not delay the dial.
    let moved = async {
        match lookup.finished().await {
            Ok(addresses) if addresses.iter().any(|address| !known.contains(address)) => addresses,
            _ => std::future::pending().await,
        }
    };
    let verified = tokio::select! {
        verified = verify(link, &lookup, &known) => verified,
        addresses = moved => verify(link, &lookup, &addresses).await,
    };
    Ok(vec![verified?])
}

/// Returns the first of the addresses that accepts a connection, if a normal handshake is appropriate there.
async fn verify(link: &Link, lookup: &Lookup, known: &[SocketAddr]) -> Result<SocketAddr, DialError> {
    let inquiry = inquiry_link(&link.peering, link.to.clone());
    let stream = connect(&inquiry, known).await?;
    let address = stream.peer_addr().map_err(DialError::Io)?;
    let mismatch = match open(&inquiry, stream).await {
        Ok(connection) => {
            let (ours, theirs) = (connection.ours.cluster, connection.theirs.cluster);
            let is_member =
                (ours.is_some() && ours == theirs) || link.peering.directory.is_member(&connection.theirs);
            (!is_member).then(|| "the node there is not a member of this cluster".to_owned())
        }
        // A version without the inquiry lane does not detect split brain either.
        Err(DialError::RefusedByPeer { code, ancestry: None, .. }) if code == RefusalReason::Lane as u8 => {
            None
        }
        Err(error) => Some(error.to_string()),
    };
    let Some(cause) = mismatch else {
        link.peering.mismatches.clear(&link.to);
        return Ok(address);
    };
    match lookup.has_confirmed(address, link.peering.mismatches.record(&link.to, address, known)) {
        true => Ok(address),
        false => Err(DialError::LastKnownAddress { address, cause }),
    }
}

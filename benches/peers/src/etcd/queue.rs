//! The lock recipe of etcd's client library: each waiter puts a key under the lock's name, and watches its
//! predecessor's key.

use holdfast_bench::TargetError;

use super::duplex::Duplex;
use super::proto::{
    Compare, KeyValue, PutRequest, RangeRequest, Request, SortOrder, SortTarget, TxnRequest,
    WatchCancelRequest, WatchCreateRequest, WatchRequest, WatchResponse,
};
use super::rpc::Rpc;
use super::session::Session;

/// The key that stands for a hold, and the revision at which it was created: etcd's fence.
#[derive(Debug)]
pub(crate) struct Held {
    pub(crate) key: Vec<u8>,
    pub(crate) revision: i64,
}

/// A client's state for waiting on locks. It waits in one queue at a time.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    /// Opened by the first wait; all later ones share it.
    watch: Option<Duplex<WatchRequest, WatchResponse>>,
}

impl Queue {
    /// Joins the queue and waits until it is first.
    pub(crate) async fn wait_for_lock(
        &mut self,
        session: &Session,
        name: &str,
        owner: &str,
    ) -> Result<Held, TargetError> {
        let (own, first) = enter(session, name, owner).await?;
        if first == Some(own.revision) {
            return Ok(own);
        }
        while let Some((before, seen_at)) = before(&session.rpc, name, own.revision).await? {
            self.deletion(&session.rpc, before.key, seen_at + 1).await?;
        }
        Ok(own)
    }

    /// Waits until a key is deleted, from a revision on.
    async fn deletion(&mut self, rpc: &Rpc, key: Vec<u8>, start_revision: i64) -> Result<(), TargetError> {
        let create = WatchRequest { create: Some(WatchCreateRequest { key, start_revision }), cancel: None };
        let stream = match &mut self.watch {
            Some(stream) => {
                stream.send(create).await?;
                stream
            }
            None => self.watch.insert(rpc.watch(create).await?),
        };
        loop {
            let response = stream.receive().await?;
            if response.events.iter().any(super::proto::Event::is_deletion) {
                let cancel = Some(WatchCancelRequest { watch_id: response.watch_id });
                return stream.send(WatchRequest { create: None, cancel }).await;
            }
        }
    }
}

/// Puts this attempt's key. Returns it with the creation revision of the queue's first key.
async fn enter(session: &Session, name: &str, owner: &str) -> Result<(Held, Option<i64>), TargetError> {
    let key = format!("{name}/{:x}", session.lease).into_bytes();
    let put = PutRequest { key: key.clone(), value: owner.into(), lease: session.lease };
    let response = session.rpc.transact(TxnRequest {
        compare: vec![Compare::created_at(key.clone(), 0)],
        success: vec![Request::Put(put).into(), Request::Range(first_of(name)).into()],
        failure: Vec::new(),
    });
    let response = response.await?;
    if !response.succeeded {
        return Err(TargetError::Refused("this client is in the queue already".into()));
    }
    let revision = response.header.map_or(0, |header| header.revision);
    let ranges = response.responses.into_iter().filter_map(|response| response.range);
    let first = ranges.flat_map(|range| range.kvs).next().map(|first| first.create_revision);
    Ok((Held { key, revision }, first))
}

fn first_of(name: &str) -> RangeRequest {
    RangeRequest { sort_order: SortOrder::Ascend.into(), ..all_of(name) }
}

/// The last key that was created before a revision, and the revision at which it was seen.
async fn before(rpc: &Rpc, name: &str, revision: i64) -> Result<Option<(KeyValue, i64)>, TargetError> {
    let last = RangeRequest {
        sort_order: SortOrder::Descend.into(),
        max_create_revision: revision - 1,
        ..all_of(name)
    };
    let response = rpc.range(last).await?;
    let seen_at = response.header.map_or(0, |header| header.revision);
    Ok(response.kvs.into_iter().next().map(|key| (key, seen_at)))
}

/// Builds a range request for at most one key with the prefix `NAME/`.
fn all_of(name: &str) -> RangeRequest {
    RangeRequest {
        key: format!("{name}/").into_bytes(),
        // The end of the prefix range: `0` follows `/` in ASCII.
        range_end: format!("{name}0").into_bytes(),
        limit: 1,
        sort_target: SortTarget::Create.into(),
        ..RangeRequest::default()
    }
}

//! The common form of the grants of a lock, of several locks and of an election.

use holdfast_api::{Fenced, Grant, GrantMany, GrantedLock, Leadership, Token};
use serde::de::DeserializeOwned;

use crate::model::response::Answer;
use crate::time::clock::Moment;

/// A confirmed acquire or renewal.
pub(crate) struct ConfirmedGrant {
    /// When the request was sent.
    pub(crate) sent: Moment,
    /// `None` for a multi-lock grant, whose response does not include the owner.
    pub(crate) owner: Option<String>,
    pub(crate) token: Token,
    pub(crate) ttl_ms: u64,
    /// The time left until the maximum hold time is reached, if one is set.
    pub(crate) max_left_ms: Option<u64>,
    pub(crate) grants: Vec<Fenced>,
    /// The slots of each grant.
    pub(crate) slots: Vec<Vec<u32>>,
}

/// The body of the response to an acquire or a renewal.
pub(crate) trait GrantBody: Clone + DeserializeOwned + Send + 'static {
    fn into_confirmed(self, sent: Moment) -> ConfirmedGrant;
}

impl GrantBody for Grant {
    fn into_confirmed(self, sent: Moment) -> ConfirmedGrant {
        let Self { name, owner, token, fence, ttl_ms, max_left_ms, slots, .. } = self;
        let (grants, slots) = (vec![Fenced { name, fence }], vec![slots]);
        ConfirmedGrant { sent, owner: Some(owner), token, ttl_ms, max_left_ms, grants, slots }
    }
}

impl GrantBody for GrantMany {
    fn into_confirmed(self, sent: Moment) -> ConfirmedGrant {
        let Self { token, ttl_ms, grants, .. } = self;
        let split = |GrantedLock { name, fence, slots }| (Fenced { name, fence }, slots);
        let (grants, slots) = grants.into_iter().map(split).unzip();
        ConfirmedGrant { sent, owner: None, token, ttl_ms, max_left_ms: None, grants, slots }
    }
}

impl GrantBody for Leadership {
    fn into_confirmed(self, sent: Moment) -> ConfirmedGrant {
        Grant::from(self).into_confirmed(sent)
    }
}

pub(crate) fn granted(response: Answer<impl GrantBody>) -> ConfirmedGrant {
    response.value.into_confirmed(response.sent)
}

/// Rejects a grant that belongs to another request, as a faulty proxy or cache may send.
pub(crate) fn verify<T: GrantBody>(response: Answer<T>, token: &Token) -> Result<Answer<T>, String> {
    let granted = granted(response.clone());
    if granted.token != *token {
        return Err("a grant for another token".into());
    }
    if granted.grants.is_empty() || granted.grants.iter().any(|grant| grant.fence == 0) {
        return Err("a grant without a fence".into());
    }
    Ok(response)
}

//! The state of one key, and how a change computes the next.

use std::num::NonZeroU64;
use std::ops::Range;

use imbl::Vector;
use serde::{Deserialize, Serialize};
use triomphe::Arc;

use crate::time::units::ClusterTime;
use crate::transactions::effect::{Change, End, Expiry, Refusal};
use crate::transactions::key::{Blob, Key};
use crate::transactions::limits::{COLLECTION_BYTES_MAX, ELEMENTS_MAX};
use crate::transactions::value::{SortedSet, Value};
use crate::values::ids::Fence;
use crate::values::owner::Owner;

/// What a key, a collection and an element count beside their bytes. These are rules, and roughly their memory.
const KEY_COST: u64 = 256;
const COLLECTION_COST: u64 = 768;
const ELEMENT_COST: u64 = 96;

/// A key that exists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) value: Value,
    /// The revision of its last change.
    pub(crate) version: u64,
    pub(crate) lease: Option<KeyLease>,
    pub(crate) take: Option<Take>,
    /// The cost of the value.
    value_cost: u64,
}

/// A key's TTL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyLease {
    pub(crate) ttl_ms: NonZeroU64,
    pub(crate) deadline: ClusterTime,
}

impl KeyLease {
    pub(crate) fn begin(now: ClusterTime, ttl_ms: u64) -> Self {
        let ttl_ms = NonZeroU64::new(ttl_ms).unwrap_or(NonZeroU64::MIN);
        Self { ttl_ms, deadline: now.after(ttl_ms.get()) }
    }
}

/// The grant of a key that was taken as a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Take {
    pub(crate) fence: Fence,
    pub(crate) owner: Owner,
    pub(crate) granted_at: ClusterTime,
    /// See [`crate::keys::Author::connection`].
    pub(crate) connection: u64,
}

impl Entry {
    /// The entry after a change; none if the key is gone. It has the version and the take of the former one.
    pub(crate) fn changed(
        former: Option<&Self>,
        change: &Change,
        now: ClusterTime,
    ) -> Result<Option<Self>, Refusal> {
        let Some(mut entry) = former.cloned().or_else(|| Self::empty_for(change)) else { return Ok(None) };
        match change {
            Change::Delete => return Ok(None),
            Change::Set(bytes, expiry) => {
                entry.set_string(bytes);
                entry.set_expiry(*expiry, now);
            }
            Change::SetCounter(bytes) => entry.set_string(bytes),
            Change::Expire(expiry) => entry.set_expiry(*expiry, now),
            _ => {
                let (added, removed) = change_collection(&mut entry.value, change)?;
                entry.value_cost = (entry.value_cost + added).saturating_sub(removed);
            }
        }
        match entry.value.elements() {
            0 => Ok(None),
            elements if elements > ELEMENTS_MAX || entry.value_cost > COLLECTION_BYTES_MAX => {
                Err(Refusal::CollectionFull)
            }
            _ => Ok(Some(entry)),
        }
    }

    /// What a change of an absent key starts from; none if it creates no key.
    fn empty_for(change: &Change) -> Option<Self> {
        let value = match change {
            Change::Set(bytes, _) | Change::SetCounter(bytes) => Value::String(bytes.clone()),
            Change::HashSet(..) => Value::Hash(Arc::default()),
            Change::SetAdd(_) => Value::Set(Arc::default()),
            Change::SortedSetAdd(..) => Value::SortedSet(Arc::default()),
            Change::ListPush(..) => Value::List(Arc::default()),
            _ => return None,
        };
        Some(Self { value, version: 0, lease: None, take: None, value_cost: COLLECTION_COST })
    }

    fn set_string(&mut self, bytes: &Blob) {
        self.value = Value::String(bytes.clone());
        self.value_cost = bytes.len() as u64;
    }

    fn set_expiry(&mut self, expiry: Expiry, now: ClusterTime) {
        match expiry {
            Expiry::Never => self.lease = None,
            Expiry::Keep => {}
            Expiry::AfterMs(ttl_ms) => self.lease = Some(KeyLease::begin(now, ttl_ms)),
        }
    }

    pub(crate) fn deadline(&self) -> Option<ClusterTime> {
        self.lease.map(|lease| lease.deadline)
    }

    pub(crate) fn fence(&self) -> Option<Fence> {
        self.take.as_ref().map(|take| take.fence)
    }

    /// What it counts towards the limit of all keys.
    pub(crate) fn cost(&self, key: &Key) -> u64 {
        KEY_COST + key.name().len() as u64 + self.value_cost
    }

    /// Whether an entry from a snapshot is within the limits.
    pub(crate) fn is_valid(&self) -> bool {
        (1..=ELEMENTS_MAX).contains(&self.value.elements()) && self.value_cost <= COLLECTION_BYTES_MAX
    }
}

/// Returns the cost of what was added and of what was removed.
fn change_collection(value: &mut Value, change: &Change) -> Result<(u64, u64), Refusal> {
    let cost_if = |is_counted: bool, element: &Blob| if is_counted { cost(element) } else { 0 };
    Ok(match (value, change) {
        (Value::Hash(hash), Change::HashSet(field, value)) => {
            let former = Arc::make_mut(hash).insert(field.clone(), value.clone());
            (cost(field) + cost(value), former.map_or(0, |former| cost(field) + cost(&former)))
        }
        (Value::Hash(hash), Change::HashDelete(field)) => {
            (0, Arc::make_mut(hash).remove(field).map_or(0, |former| cost(field) + cost(&former)))
        }
        (Value::Set(set), Change::SetAdd(member)) => {
            (cost_if(Arc::make_mut(set).insert(member.clone()).is_none(), member), 0)
        }
        (Value::Set(set), Change::SetRemove(member)) => {
            (0, cost_if(Arc::make_mut(set).remove(member).is_some(), member))
        }
        (Value::SortedSet(set), Change::SortedSetAdd(member, score)) => {
            (cost_if(Arc::make_mut(set).insert(member, *score), member), 0)
        }
        (Value::SortedSet(set), Change::SortedSetRemove(member)) => {
            (0, cost_if(Arc::make_mut(set).remove(member), member))
        }
        (Value::SortedSet(set), Change::SortedSetRemoveRange { start, end }) => {
            (0, remove_ranks(Arc::make_mut(set), *start as usize..*end as usize))
        }
        (Value::List(list), Change::ListPush(end, element)) => {
            match end {
                End::Front => Arc::make_mut(list).push_front(element.clone()),
                End::Back => Arc::make_mut(list).push_back(element.clone()),
            }
            (cost(element), 0)
        }
        (Value::List(list), Change::ListPop(end, count)) => {
            (0, pop(Arc::make_mut(list), *end, *count as usize))
        }
        (Value::List(list), Change::ListRemove { from, count, element }) => {
            (0, remove_equal(Arc::make_mut(list), *from, *count as usize, element))
        }
        (Value::List(list), Change::ListTrim { start, end }) => {
            let list = Arc::make_mut(list);
            let behind = list.len().saturating_sub(*end as usize);
            (0, pop(list, End::Back, behind) + pop(list, End::Front, *start as usize))
        }
        _ => return Err(Refusal::WrongType),
    })
}

fn cost(element: &Blob) -> u64 {
    ELEMENT_COST + element.len() as u64
}

fn remove_ranks(set: &mut SortedSet, ranks: Range<usize>) -> u64 {
    let members: Vec<_> =
        set.iter().take(ranks.end).skip(ranks.start).map(|(_, member)| member.clone()).collect();
    members.iter().filter(|member| set.remove(member)).map(cost).sum()
}

fn pop(list: &mut Vector<Blob>, end: End, count: usize) -> u64 {
    let popped = std::iter::from_fn(|| match end {
        End::Front => list.pop_front(),
        End::Back => list.pop_back(),
    });
    popped.take(count).map(|element| cost(&element)).sum()
}

fn remove_equal(list: &mut Vector<Blob>, from: End, count: usize, element: &Blob) -> u64 {
    let equal = list.iter().filter(|other| *other == element).count();
    let count = count.min(equal);
    let removed = match from {
        End::Front => 0..count,
        End::Back => equal - count..equal,
    };
    let mut matches = 0..;
    let is_kept =
        |other: &&Blob| *other != element || matches.next().is_some_and(|at| !removed.contains(&at));
    *list = list.iter().filter(is_kept).cloned().collect();
    count as u64 * cost(element)
}

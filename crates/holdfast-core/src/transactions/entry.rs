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
use crate::values::caller::CallerName;
use crate::values::ids::Fence;
use crate::values::memory::string_bytes;
use crate::values::owner::Owner;
use crate::values::work;

/// The approximate memory overhead of a key, a collection and an element. All replicas must use the same
/// values.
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
    pub(crate) redis_lock: Option<RedisLock>,
    /// The cost of the value.
    value_cost: u64,
    /// Snapshots encode these fields separately.
    #[serde(skip)]
    pub(crate) extras: EntryExtras,
}

/// The fields added in cluster version 4.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EntryExtras {
    /// The caller that last created or enlarged the key. The key counts towards this caller's quota.
    pub(crate) caller: Option<CallerName>,
    /// The absolute expiry time, if the client specified one.
    pub(crate) expires_unix_ms: Option<NonZeroU64>,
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
pub(crate) struct RedisLock {
    pub(crate) fence: Fence,
    pub(crate) owner: Owner,
    pub(crate) granted_at: ClusterTime,
    /// See [`crate::keys::Author::connection`].
    pub(crate) connection: u64,
}

impl Entry {
    /// Returns the entry after a change, or `None` if the key is removed. `version` and `redis_lock` are carried over.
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

    /// The initial entry for a change to an absent key, or `None` if the change does not create the key.
    fn empty_for(change: &Change) -> Option<Self> {
        let value = match change {
            Change::Set(bytes, _) | Change::SetCounter(bytes) => Value::String(bytes.clone()),
            Change::HashSet(..) => Value::Hash(Arc::default()),
            Change::SetAdd(_) => Value::Set(Arc::default()),
            Change::SortedSetAdd(..) => Value::SortedSet(Arc::default()),
            Change::ListPush(..) => Value::List(Arc::default()),
            _ => return None,
        };
        Some(Self {
            value,
            version: 0,
            lease: None,
            redis_lock: None,
            value_cost: COLLECTION_COST,
            extras: EntryExtras::default(),
        })
    }

    fn set_string(&mut self, bytes: &Blob) {
        self.value = Value::String(bytes.clone());
        self.value_cost = bytes.len() as u64;
    }

    pub(crate) fn set_expiry(&mut self, expiry: Expiry, now: ClusterTime) {
        let (ttl_ms, unix_ms) = match expiry {
            Expiry::Keep => return,
            Expiry::Never => (None, None),
            Expiry::AfterMs(ttl_ms) => (Some(ttl_ms), None),
            Expiry::At { after_ms, unix_ms } => (Some(after_ms), NonZeroU64::new(unix_ms)),
        };
        self.lease = ttl_ms.map(|ttl_ms| KeyLease::begin(now, ttl_ms));
        self.extras.expires_unix_ms = unix_ms;
    }

    /// The size-dependent work of a change, in addition to the fixed cost of a write.
    pub(crate) fn work_of(&self, change: &Change) -> u64 {
        let len = self.value.elements() as u64;
        let moved = match (&self.value, change) {
            _ if change.is_whole() => return len,
            (_, Change::ListPop(_, count)) => u64::from(*count),
            (_, Change::ListTrim { start, end }) => len.saturating_sub(end.saturating_sub(*start).into()),
            (Value::List(list), Change::ListRemove { from, count, element }) => {
                distance_to_equal(list, *from, *count as usize, element) as u64 / 2
            }
            // Members are indexed by name and by score, and a removal searches both indexes.
            (_, Change::SortedSetRemoveRange { start, end }) => 4 * u64::from(end.saturating_sub(*start)),
            _ => 0,
        };
        // A change copies the path to its element, because drafts and snapshots share the value.
        let copied = 2 * u64::from(len.ilog2());
        (moved + copied) * work::ELEMENT
    }

    pub(crate) fn caller(&self) -> Option<&str> {
        self.extras.caller.as_ref().map(CallerName::as_str)
    }

    pub(crate) fn is_list(&self) -> bool {
        matches!(self.value, Value::List(_))
    }

    /// Whether the value is an integer and not a lock with a TTL. Takes can qualify, because a counter that a
    /// script updates with `GET` and `SET` is recorded as one.
    pub(crate) fn may_be_counter(&self) -> bool {
        let Value::String(bytes) = &self.value else { return false };
        let is_lease = self.redis_lock.is_some() && self.lease.is_some();
        !is_lease && str::from_utf8(bytes).is_ok_and(|text| text.parse::<i64>().is_ok())
    }

    pub(crate) fn deadline(&self) -> Option<ClusterTime> {
        self.lease.map(|lease| lease.deadline)
    }

    pub(crate) fn fence(&self) -> Option<Fence> {
        self.redis_lock.as_ref().map(|redis_lock| redis_lock.fence)
    }

    /// The bytes counted towards the size limit of the key space.
    pub(crate) fn cost(&self, key: &Key) -> u64 {
        KEY_COST + key.name().len() as u64 + self.value_cost
    }

    /// Estimates the key's memory. The cost is a replicated rule, and leaves out owners and the allocator's rounding.
    pub(crate) fn memory(&self, key: &Key) -> u64 {
        let as_lock = self.redis_lock.as_ref().map_or(0, |redis_lock| {
            let has_own_name = key.db() == 0 && key.name().is_ascii();
            redis_lock.owner.memory() + if has_own_name { 0 } else { string_bytes(key.name().len()) }
        });
        self.cost(key) * 5 / 4 + as_lock + self.caller().map_or(0, |caller| string_bytes(caller.len()))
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
            push(Arc::make_mut(list), *end, element.clone());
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
    let members: Vec<_> = set.range(ranks).map(|(_, member)| member.clone()).collect();
    members.iter().filter(|member| set.remove(member)).map(cost).sum()
}

fn push(list: &mut Vector<Blob>, end: End, element: Blob) {
    match end {
        End::Front => list.push_front(element),
        End::Back => list.push_back(element),
    }
}

fn drain(list: &mut Vector<Blob>, end: End) -> impl Iterator<Item = Blob> {
    std::iter::from_fn(move || match end {
        End::Front => list.pop_front(),
        End::Back => list.pop_back(),
    })
}

fn pop(list: &mut Vector<Blob>, end: End, count: usize) -> u64 {
    drain(list, end).take(count).map(|element| cost(&element)).sum()
}

/// The number of elements from one end up to and including the last of at most `count` matches.
fn distance_to_equal(list: &Vector<Blob>, from: End, count: usize, element: &Blob) -> usize {
    let if_equal = |(distance, other): (usize, &Blob)| (other == element).then_some(distance);
    let last = match from {
        End::Front => (1..).zip(list.iter()).filter_map(if_equal).take(count).last(),
        End::Back => (1..).zip(list.iter().rev()).filter_map(if_equal).take(count).last(),
    };
    last.unwrap_or(0)
}

/// Removes up to `count` matching elements and returns their cost. Elements beyond the last match are not moved.
fn remove_equal(list: &mut Vector<Blob>, from: End, count: usize, element: &Blob) -> u64 {
    let distance = distance_to_equal(list, from, count, element);
    let kept: Vec<_> = drain(list, from).take(distance).filter(|other| other != element).collect();
    let removed = distance - kept.len();
    for other in kept.into_iter().rev() {
        push(list, from, other);
    }
    removed as u64 * cost(element)
}

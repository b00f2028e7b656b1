//! What a transaction can do. The order of the variants is the encoding: append, never insert or reorder.

use serde::{Deserialize, Serialize};

use crate::transactions::key::{Blob, Key};
use crate::transactions::limits::{
    COLLECTION_BYTES_MAX, EFFECTS_MAX, ELEMENTS_MAX, TRANSACTION_BYTES_MAX, VALUE_LEN_MAX,
};
use crate::transactions::value::Score;
use crate::values::version::ClusterVersion;
use crate::values::work;

/// One step of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Effect {
    /// Change one key.
    Write(Key, Change),
    /// Deliver a message to the subscribers of every node.
    Publish {
        /// The channel.
        channel: Blob,
        /// The message.
        message: Blob,
    },
    /// Delete all keys of one database, or of all databases if `None`. HTTP locks are not affected.
    Flush(Option<u8>),
}

/// A change to one key. Adding to an absent key creates it, and removing the last element deletes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Replace a value of any type by a string.
    Set(Blob, Expiry),
    /// Store the result of an increment or decrement, and keep the TTL. The key does not count as a lock.
    SetCounter(Blob),
    /// Delete the key.
    Delete,
    /// Change the TTL.
    Expire(Expiry),
    /// Set a field to a value.
    HashSet(Blob, Blob),
    /// Delete a field.
    HashDelete(Blob),
    /// Add a member.
    SetAdd(Blob),
    /// Remove a member.
    SetRemove(Blob),
    /// Add a member, or change its score.
    SortedSetAdd(Blob, Score),
    /// Remove a member.
    SortedSetRemove(Blob),
    /// Remove the members with ranks in `start..end`.
    SortedSetRemoveRange {
        /// The first rank, from 0.
        start: u32,
        /// The rank after the last.
        end: u32,
    },
    /// Add an element.
    ListPush(End, Blob),
    /// Remove up to this many elements.
    ListPop(End, u32),
    /// Remove elements equal to `element`.
    ListRemove {
        /// Where the search begins.
        from: End,
        /// The maximum number of elements to remove.
        count: u32,
        /// The element.
        element: Blob,
    },
    /// Keep only the elements in `start..end`.
    ListTrim {
        /// The first index, from 0.
        start: u32,
        /// The index after the last.
        end: u32,
    },
    /// Copy the value and TTL from another key. Copying a Redis lock creates a new lock. Requires version 4.
    CopyOf(Key),
}

/// When a key expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expiry {
    /// Never.
    Never,
    /// Keep the existing TTL.
    Keep,
    /// This many milliseconds after the commit, and at least one.
    AfterMs(u64),
    /// Like [`Self::AfterMs`], for a deadline specified as a Unix time. From version 4 on.
    At {
        /// The time until the deadline. Expiry depends only on this field.
        after_ms: u64,
        /// The deadline, which the client can read back.
        unix_ms: u64,
    },
}

/// An end of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum End {
    /// The left end, at index 0.
    Front,
    /// The right end.
    Back,
}

/// Why an effect was rejected. A rejected effect changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// A lock with this name is held over HTTP, delayed, or reserved for a waiter, so the key is read-only.
    #[error("a lock with this name is in use over HTTP, so Redis commands cannot change it")]
    Locked,
    /// The key has a value of another type.
    #[error("the key holds another kind of value")]
    WrongType,
    /// A string, field, member or message is too long. Contains its length in bytes.
    #[error("a value is {0} bytes long; at most {VALUE_LEN_MAX} bytes are allowed")]
    ValueTooLong(usize),
    /// The collection would exceed its size limit.
    #[error("a key can hold at most {ELEMENTS_MAX} elements and {COLLECTION_BYTES_MAX} bytes")]
    CollectionFull,
    /// The transaction would exceed its size limit.
    #[error(
        "a transaction or script can make at most {EFFECTS_MAX} changes, with at most {TRANSACTION_BYTES_MAX} bytes of keys and values"
    )]
    TransactionTooLarge,
    /// The commands have used up their budget.
    #[error(
        "a command, transaction or script can take at most {} steps of work; split it, or use smaller keys",
        work::MAX
    )]
    TooMuchWork,
    /// All keys together would exceed this many bytes.
    #[error(
        "the total size of all keys would exceed the limit of {0} bytes; delete some, or let them expire"
    )]
    SpaceFull(u64),
    /// The effect would acquire a lock outside the prefixes that the cluster owns.
    #[error("this cluster does not own this key name; send the command to the cluster that does")]
    WrongCluster,
}

impl Change {
    /// Whether it deletes or replaces the whole value.
    pub fn is_whole(&self) -> bool {
        matches!(self, Self::Set(..) | Self::Delete | Self::CopyOf(_))
    }
}

impl Effect {
    /// The key that it writes.
    pub fn key(&self) -> Option<&Key> {
        match self {
            Self::Write(key, _) => Some(key),
            Self::Publish { .. } | Self::Flush(_) => None,
        }
    }

    /// Whether it only removes elements from a collection.
    pub(crate) fn is_removal(&self) -> bool {
        let Self::Write(_, change) = self else { return false };
        matches!(
            change,
            Change::HashDelete(_)
                | Change::SetRemove(_)
                | Change::SortedSetRemove(_)
                | Change::SortedSetRemoveRange { .. }
                | Change::ListPop(..)
                | Change::ListRemove { .. }
                | Change::ListTrim { .. }
        )
    }

    /// The cluster version that introduced it.
    pub(crate) fn since(&self) -> ClusterVersion {
        match self {
            Self::Write(_, Change::CopyOf(_)) => ClusterVersion::KEY_COPIES,
            Self::Write(_, Change::Set(_, Expiry::At { .. }) | Change::Expire(Expiry::At { .. })) => {
                ClusterVersion::ABSOLUTE_EXPIRY
            }
            _ => ClusterVersion::KEY_SPACE,
        }
    }

    /// The byte strings that it carries.
    pub(crate) fn blobs(&self) -> impl Iterator<Item = &Blob> {
        let (first, second) = match self {
            Self::Publish { channel: first, message: second }
            | Self::Write(_, Change::HashSet(first, second)) => (Some(first), Some(second)),
            Self::Write(
                _,
                Change::Set(blob, _)
                | Change::SetCounter(blob)
                | Change::HashDelete(blob)
                | Change::SetAdd(blob)
                | Change::SetRemove(blob)
                | Change::SortedSetAdd(blob, _)
                | Change::SortedSetRemove(blob)
                | Change::ListPush(_, blob)
                | Change::ListRemove { element: blob, .. },
            ) => (Some(blob), None),
            Self::Write(
                _,
                Change::Delete
                | Change::CopyOf(_)
                | Change::Expire(_)
                | Change::SortedSetRemoveRange { .. }
                | Change::ListPop(..)
                | Change::ListTrim { .. },
            )
            | Self::Flush(_) => (None, None),
        };
        first.into_iter().chain(second)
    }
}

//! Lists of distinct locks.

use serde::{Deserialize, Serialize};

use crate::values::ids::AttemptKey;
use crate::values::share::Share;
use crate::values::text::LockName;

/// The maximum number of locks in one attempt.
pub const MANY_MAX: usize = 64;

/// Why a list of locks is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LockListError {
    /// The list is empty or longer than [`MANY_MAX`].
    #[error("must list between 1 and {MANY_MAX} locks, got {0}")]
    Len(usize),
    /// A duplicate lock, with the index of its second occurrence.
    #[error("lists a lock twice")]
    Twice(usize),
}

/// An item that refers to one lock.
pub trait OfLock {
    /// The lock.
    fn lock(&self) -> &LockName;
}

/// One lock of a multi-lock attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item {
    /// A lock and the attempt's key for that lock.
    pub part: AttemptRef,
    /// The lock mode: exclusive, shared, or a number of permits.
    pub share: Share,
}

/// A lock and the attempt's key for that lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttemptRef {
    /// The lock.
    pub lock: LockName,
    /// The attempt's key at this lock.
    pub key: AttemptKey,
}

impl OfLock for Item {
    fn lock(&self) -> &LockName {
        &self.part.lock
    }
}

impl OfLock for AttemptRef {
    fn lock(&self) -> &LockName {
        &self.lock
    }
}

/// 1 to [`MANY_MAX`] different locks, in the order in which they were named.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Vec<T>", into = "Vec<T>")]
#[serde(bound(serialize = "T: Clone + Serialize", deserialize = "T: OfLock + Deserialize<'de>"))]
pub struct LockList<T>(Vec<T>);

impl<T: OfLock> LockList<T> {
    /// Validates the list.
    ///
    /// # Errors
    /// Fails if the list is empty, is too long, or contains a duplicate.
    pub fn new(list: Vec<T>) -> Result<Self, LockListError> {
        if !(1..=MANY_MAX).contains(&list.len()) {
            return Err(LockListError::Len(list.len()));
        }
        let is_repeated = |at: &usize| list[..*at].iter().any(|other| other.lock() == list[*at].lock());
        match (0..list.len()).find(is_repeated) {
            Some(at) => Err(LockListError::Twice(at)),
            None => Ok(Self(list)),
        }
    }

    /// The first lock. The list is never empty.
    pub fn first(&self) -> &T {
        &self.0[0]
    }

    /// Iterates over the locks in order.
    pub fn iter(&self) -> std::slice::Iter<'_, T> {
        self.0.iter()
    }
}

impl<T: OfLock> TryFrom<Vec<T>> for LockList<T> {
    type Error = LockListError;

    fn try_from(list: Vec<T>) -> Result<Self, LockListError> {
        Self::new(list)
    }
}

impl<T> From<LockList<T>> for Vec<T> {
    fn from(several: LockList<T>) -> Self {
        several.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempts(names: impl IntoIterator<Item = String>) -> Result<LockList<AttemptRef>, LockListError> {
        let attempt =
            |name: String| AttemptRef { lock: LockName::new(&name).unwrap(), key: AttemptKey([0; 16]) };
        LockList::new(names.into_iter().map(attempt).collect())
    }

    #[test]
    fn a_list_has_1_to_64_different_locks() {
        assert_eq!(attempts([]), Err(LockListError::Len(0)));
        assert_eq!(attempts((0..65).map(|n| n.to_string())), Err(LockListError::Len(65)));
        assert_eq!(attempts(["a", "b", "a", "b"].map(String::from)), Err(LockListError::Twice(2)));
        assert!(attempts((0..64).map(|n| n.to_string())).is_ok());
    }
}

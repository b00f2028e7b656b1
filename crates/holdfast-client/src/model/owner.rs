//! Chooses the owner of a request that does not specify one.
//!
//! Deadlock detection treats all attempts of one owner as one party. Unrelated tasks therefore need different owners,
//! while a lock that is acquired inside a scoped job needs the owner of that job's lock.

use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;

use holdfast_api::Token;
use holdfast_core::Owner;
use tokio::sync::{Mutex, OwnedMutexGuard};

/// Leaves room for the suffix of any default owner.
const LABEL_LEN_MAX: usize = Owner::LEN_MAX - 21;

tokio::task_local! {
    /// The owner of the innermost scoped job.
    static ENCLOSING: Arc<Mutex<String>>;
}

/// The enclosing job's owner, reserved for one inner lock. Concurrent inner locks may wait for each other without a
/// deadlock, so they must not share it.
pub(crate) type InheritedOwner = OwnedMutexGuard<String>;

/// The label that identifies this process.
#[derive(Clone, Debug)]
pub(crate) struct DefaultOwner(String);

impl DefaultOwner {
    pub(crate) fn new(mut label: String) -> Self {
        label.truncate(label.floor_char_boundary(LABEL_LEN_MAX));
        Self(label)
    }

    /// The owner for a single call. A retry with the same token must send the same owner.
    pub(crate) fn for_call(&self, token: Option<&Token>) -> String {
        let Some(token) = token else { return self.unique() };
        let mut hasher = DefaultHasher::new();
        hasher.write(token.expose().as_bytes());
        // The owner is public, so it includes too few bits to identify the token.
        format!("{}/attempt-{:08x}", self.0, hasher.finish() >> 32)
    }

    /// A new owner. Its number is random, because other processes may have the same label.
    pub(crate) fn unique(&self) -> String {
        format!("{}/{}", self.0, getrandom::u32().expect("the system has a source of randomness"))
    }

    /// The owner for a guard. The caller keeps the reservation until the attempt or the hold ends.
    pub(crate) fn for_guard(&self) -> (String, Option<InheritedOwner>) {
        let enclosing = ENCLOSING.try_with(|owner| owner.clone().try_lock_owned().ok()).ok().flatten();
        let inherited = enclosing.filter(|owner| **owner != Owner::ANONYMOUS);
        (inherited.as_deref().cloned().unwrap_or_else(|| self.unique()), inherited)
    }
}

/// Runs `job` so that the locks it acquires can inherit `owner`.
pub(crate) fn with_owner<F: Future>(owner: String, job: F) -> impl Future<Output = F::Output> {
    ENCLOSING.scope(Arc::new(Mutex::new(owner)), job)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_calls_share_an_owner_only_if_they_share_a_token() {
        let owner = |byte| DefaultOwner::new("host".into()).for_call(Some(&Token::from_random([byte; 16])));
        assert_eq!(owner(1), owner(1));
        assert_ne!(owner(1), owner(2));
    }

    #[test]
    fn a_long_label_leaves_room_for_the_number() {
        assert!(DefaultOwner::new("é".repeat(128)).unique().len() <= Owner::LEN_MAX);
    }
}

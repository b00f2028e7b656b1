//! Interns owner labels, so that holds with the same owner share one string.

use std::collections::BTreeSet;

use arcstr::ArcStr;

use crate::values::owner::Owner;

/// A full pool is cleared, which keeps the labels of former owners below 2 MiB.
const TEXTS_MAX: usize = 4_096;

/// Interns recently used owner labels. It only saves memory, so it may differ between replicas.
#[derive(Clone, Debug, Default)]
pub(crate) struct OwnerPool {
    /// Not a set of [`Owner`], whose comparison ignores the caller.
    texts: BTreeSet<ArcStr>,
}

impl OwnerPool {
    /// Replaces the owner's string with the pooled copy, or adds it to the pool.
    pub(crate) fn intern(&mut self, owner: &mut Owner) {
        if self.texts.len() == TEXTS_MAX && !self.texts.contains(&owner.0) {
            self.texts.clear();
        }
        self.intern_unbounded(owner);
    }

    /// Like [`Self::intern`], for a pool that is dropped soon.
    pub(crate) fn intern_unbounded(&mut self, owner: &mut Owner) {
        match self.texts.get(&owner.0) {
            Some(known) => owner.0 = known.clone(),
            None => drop(self.texts.insert(owner.0.clone())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::caller::CallerName;

    #[test]
    fn an_owner_keeps_its_own_caller() {
        let mut pool = OwnerPool::default();
        for caller in [Some("billing"), None, Some("reports"), Some("billing")] {
            let job = Owner::new("job").unwrap();
            let mut owner =
                caller.map_or(job.clone(), |name| job.with_caller(&CallerName::new(name).unwrap()));
            pool.intern(&mut owner);
            assert_eq!((owner.as_str(), owner.caller()), ("job", caller));
        }
    }

    #[test]
    fn owners_that_never_repeat_do_not_grow_the_pool() {
        let mut pool = OwnerPool::default();
        for number in 0..3 * TEXTS_MAX {
            pool.intern(&mut Owner::new(&number.to_string()).unwrap());
            assert!(pool.texts.len() <= TEXTS_MAX);
        }
    }
}

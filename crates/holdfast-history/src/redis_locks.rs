//! Infers the fences of Redis locks. Redis clients do not receive them, but HTTP responses list them by owner.

use std::collections::HashMap;
use std::sync::Arc;

use crate::history::Operation;
use crate::request::Request;

/// A lock name paired with an owner or attempt name.
type Name = (Arc<str>, Arc<str>);

/// Sets `redis_lock_fence` on the operations of each observed Redis lock whose owner and attempt are unique.
pub(crate) fn find_fences(operations: &mut [Operation]) {
    let fences = fences_by_attempt(operations);
    for operation in operations {
        let (lock, attempt) = (operation.request.lock(), operation.request.attempt());
        operation.redis_lock_fence =
            attempt.and_then(|name| fences.get(&(lock.clone(), name.clone())).copied());
    }
}

fn fences_by_attempt(operations: &[Operation]) -> HashMap<Name, u64> {
    let mut uses_of_owner: HashMap<(&str, &str), usize> = HashMap::new();
    let mut uses_of_attempt: HashMap<(&str, &str), usize> = HashMap::new();
    let mut fences: HashMap<(&str, &str), u64> = HashMap::new();
    for operation in operations {
        let lock = &**operation.request.lock();
        if let Request::Acquire { attempt, owner, .. } | Request::Take { attempt, owner, .. } =
            &operation.request
        {
            *uses_of_owner.entry((lock, owner)).or_default() += 1;
            *uses_of_attempt.entry((lock, attempt)).or_default() += 1;
        }
        for holder in operation.holders_shown() {
            fences.entry((lock, &holder.owner)).or_insert(holder.fence);
        }
    }
    let with_fence = |operation: &Operation| {
        let Request::Take { lock, attempt, owner, .. } = &operation.request else { return None };
        let is_unique =
            uses_of_owner[&(&**lock, &**owner)] == 1 && uses_of_attempt[&(&**lock, &**attempt)] == 1;
        let fence = fences.get(&(&**lock, &**owner)).filter(|_| is_unique)?;
        Some(((lock.clone(), attempt.clone()), *fence))
    };
    operations.iter().filter_map(with_fence).collect()
}

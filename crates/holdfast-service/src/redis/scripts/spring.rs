//! The keys that Spring Integration's `RedisLockRegistry` tries to take at this node.
//!
//! Any program may name a channel as Spring does, such as `orders-channel`. Only Spring's script proves that a release of
//! the lock `orders:42` is published there.

use std::collections::VecDeque;

use holdfast_core::keys::Key;
use holdfast_lua::sha1_hex;
use holdfast_redis::Eval;
use parking_lot::Mutex;

/// The hash of Spring's lock script without whitespace, which is all that differs between versions 5.5 and 7.2.
const ACQUIRE_SHA: &str = "24aee725b660b827665b6213618f943f232db593";
/// Beyond this limit, the least recently used instance is evicted.
const INSTANCES_MAX: usize = 1_024;
const UUID_LEN: usize = 36;

/// The known registry instances, most recently used first.
#[derive(Debug, Default)]
pub(crate) struct SpringKeys(Mutex<VecDeque<Instance>>);

#[derive(Debug)]
struct Instance {
    token: [u8; UUID_LEN],
    /// The common prefix of the instance's keys, which includes the registry name.
    prefix: Vec<u8>,
}

impl SpringKeys {
    /// Whether the key starts with the prefix of a known registry instance.
    pub(crate) fn covers(&self, key: &[u8]) -> bool {
        self.0.lock().iter().any(|instance| key.starts_with(&instance.prefix))
    }

    /// Records a call of Spring's lock script, as identified by [`is_acquire_of_spring`].
    pub(super) fn note_acquire(&self, eval: &Eval) {
        if let ([key], [token, ..]) = (&eval.keys[..], &eval.arguments[..])
            && let Ok(token) = <[u8; UUID_LEN]>::try_from(&token[..])
            && key.len() <= Key::LEN_MAX
        {
            self.add(token, key);
        }
    }

    fn add(&self, token: [u8; UUID_LEN], key: &[u8]) {
        let mut instances = self.0.lock();
        let known = instances.iter().position(|instance| instance.token == token);
        let known = known.and_then(|at| instances.remove(at));
        let mut prefix = known.map_or_else(|| key.to_vec(), |instance| instance.prefix);
        let shared = prefix.iter().zip(key).take_while(|(old, new)| old == new).count();
        prefix.truncate(shared);
        instances.truncate(INSTANCES_MAX - 1);
        instances.push_front(Instance { token, prefix });
    }
}

pub(super) fn is_acquire_of_spring(text: &[u8]) -> bool {
    let mut text = text.to_vec();
    text.retain(|byte| !byte.is_ascii_whitespace());
    sha1_hex(&text) == ACQUIRE_SHA
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(number: usize) -> [u8; UUID_LEN] {
        format!("{number:036}").into_bytes().try_into().unwrap()
    }

    #[test]
    fn a_registry_covers_all_its_keys_and_none_outside_its_name() {
        let keys = SpringKeys::default();
        keys.add(token(0), b"app:locks:report");
        keys.add(token(0), b"app:locks:invoice");
        keys.add(token(1), b"audit:job");
        let names = ["app:locks:report", "app:locks:invoice", "audit:job", "app:orders:42", "archive:job"];
        assert_eq!(names.map(|name| keys.covers(name.as_bytes())), [true, true, true, false, false]);
    }

    #[test]
    fn the_least_recently_used_instance_is_evicted() {
        let keys = SpringKeys::default();
        let key = |number: usize| format!("{number}:job").into_bytes();
        for number in (0..INSTANCES_MAX).chain([0, INSTANCES_MAX]) {
            keys.add(token(number), &key(number));
        }
        assert_eq!(
            [0, 1, 2, INSTANCES_MAX].map(|number| keys.covers(&key(number))),
            [true, false, true, true]
        );
    }
}

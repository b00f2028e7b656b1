//! Queues a node's writers of the same key, so that they do not conflict with each other.
//!
//! This is only an optimisation that saves log entries. Correctness comes from the conflict check at commit.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};

use holdfast_core::keys::Key;
use tokio::sync::oneshot;

/// A queue for each key. A call joins all its queues atomically, so calls cannot deadlock.
#[derive(Default)]
pub(crate) struct KeyQueues(Mutex<Queues>);

#[derive(Default)]
struct Queues {
    last_ticket: u64,
    /// The keys that are in use, each with the tickets that are waiting for it.
    behind: BTreeMap<Key, BTreeSet<u64>>,
    /// For each waiting ticket, the number of keys that it still needs and the channel that wakes it.
    waiting: BTreeMap<u64, (usize, oneshot::Sender<()>)>,
}

/// A place in the queues of some keys. Dropping it lets the next calls in.
pub(crate) struct KeyQueueGuard<'a> {
    key_queues: &'a KeyQueues,
    ticket: u64,
    keys: Vec<Key>,
}

impl KeyQueues {
    /// Joins the queues. The receiver, if there is one, resolves when the turn has come.
    pub(crate) fn join(&self, mut keys: Vec<Key>) -> (KeyQueueGuard<'_>, Option<oneshot::Receiver<()>>) {
        keys.sort_unstable();
        keys.dedup();
        let mut queues = self.lock();
        queues.last_ticket += 1;
        let (ticket, mut behind) = (queues.last_ticket, 0);
        for key in &keys {
            match queues.behind.entry(key.clone()) {
                Entry::Vacant(free) => {
                    free.insert(BTreeSet::new());
                }
                Entry::Occupied(mut queue) => {
                    queue.get_mut().insert(ticket);
                    behind += 1;
                }
            }
        }
        let ready = (behind > 0).then(|| {
            let (sender, ready) = oneshot::channel();
            queues.waiting.insert(ticket, (behind, sender));
            ready
        });
        (KeyQueueGuard { key_queues: self, ticket, keys }, ready)
    }

    fn lock(&self) -> MutexGuard<'_, Queues> {
        self.0.lock().expect("the mutex is not poisoned")
    }
}

impl Queues {
    fn leave(&mut self, key: Key, ticket: u64) {
        let Entry::Occupied(mut queue) = self.behind.entry(key) else {
            unreachable!("the turn is in this queue")
        };
        let was_first = !queue.get_mut().remove(&ticket);
        if was_first {
            match queue.get_mut().pop_first() {
                Some(next) => self.move_up(next),
                None => drop(queue.remove()),
            }
        }
    }

    fn move_up(&mut self, ticket: u64) {
        match self.waiting.remove(&ticket).expect("the ticket is waiting") {
            (1, ready) => drop(ready.send(())),
            (behind, ready) => drop(self.waiting.insert(ticket, (behind - 1, ready))),
        }
    }
}

impl Drop for KeyQueueGuard<'_> {
    fn drop(&mut self) {
        let mut queues = self.key_queues.lock();
        queues.waiting.remove(&self.ticket);
        self.keys.drain(..).for_each(|key| queues.leave(key, self.ticket));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_that_writes_a_key_twice_does_not_wait_for_itself() {
        let key_queues = KeyQueues::default();
        let (turn, ready) = key_queues.join([b"a", b"b", b"a"].map(|name| Key::new(0, name).unwrap()).into());
        assert!(ready.is_none());
        drop(turn);
        assert!(key_queues.lock().behind.is_empty());
    }

    #[test]
    fn a_call_proceeds_when_all_earlier_writers_of_its_keys_have_left() {
        let key_queues = KeyQueues::default();
        let join =
            |names: &str| key_queues.join(names.bytes().map(|name| Key::new(0, &[name]).unwrap()).collect());
        let ((a, None), (b, None)) = (join("a"), join("b")) else { panic!("they share no key") };
        let (gone, _) = join("a");
        let ((both, Some(mut first)), (last, Some(mut second))) = (join("ab"), join("b")) else {
            panic!("they are behind others")
        };
        drop((gone, b));
        assert!(first.try_recv().is_err());
        drop(a);
        assert!(first.try_recv().is_ok() && second.try_recv().is_err());
        drop(both);
        assert!(second.try_recv().is_ok());
        drop(last);
        assert!(key_queues.lock().behind.is_empty() && key_queues.lock().waiting.is_empty());
    }
}

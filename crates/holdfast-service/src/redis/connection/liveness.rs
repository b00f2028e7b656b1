//! Tracks whether a client is still connected. After a disconnect, its pending releases still run, but no lock is
//! acquired for it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use holdfast_core::keys::Key;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

/// How many recently acquired locks are tracked per connection, for graceful shutdown.
const LATEST_ACQUIRES_MAX: usize = 16;

/// State shared between a connection and its running call.
#[derive(Debug, Default)]
pub struct ClientLiveness {
    state: Mutex<State>,
    /// Set when the running call would acquire a lock or pop an element for a disconnected client.
    pub(crate) is_withdrawn: Arc<AtomicBool>,
    left: Notify,
}

#[derive(Debug, Default)]
struct State {
    is_gone: bool,
    acquiring: Acquiring,
    latest_acquires: VecDeque<Key>,
}

/// Whether the running call is about to acquire a lock or pop an element.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Acquiring {
    #[default]
    Nothing,
    /// The call acquires a lock or pops an element, but must run to completion even after a disconnect.
    AmongOther,
    /// Every command of the call acquires a lock.
    OnlyLocks,
}

impl ClientLiveness {
    /// Resets the per-call state before the next call.
    pub fn begin_call(&self) {
        self.set_acquiring(Acquiring::Nothing);
    }

    /// Marks the client as disconnected. Lock attempts now fail, and a blocking pop returns.
    pub fn leave(&self) {
        self.change(|state| state.is_gone = true);
        self.left.notify_one();
    }

    /// Whether the running call only acquires locks. Dropping such a call stops it from proposing anything further.
    pub fn is_only_taking(&self) -> bool {
        self.state().acquiring == Acquiring::OnlyLocks
    }

    pub(crate) fn is_gone(&self) -> bool {
        self.state().is_gone
    }

    pub(crate) async fn gone(&self) {
        if !self.is_gone() {
            self.left.notified().await;
        }
    }

    pub(crate) fn set_acquiring(&self, acquiring: Acquiring) {
        self.change(|state| state.acquiring = acquiring);
    }

    /// Records the keys that the running call is about to acquire as locks.
    pub(crate) fn note_acquires(&self, keys: &[Key]) {
        let latest = &mut self.state().latest_acquires;
        for key in keys {
            latest.retain(|other| other != key);
            latest.truncate(LATEST_ACQUIRES_MAX - 1);
            latest.push_front(key.clone());
        }
    }

    pub(crate) fn latest_acquires(&self) -> VecDeque<Key> {
        self.state().latest_acquires.clone()
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state();
        change(&mut state);
        self.is_withdrawn.store(state.is_gone && state.acquiring != Acquiring::Nothing, Relaxed);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

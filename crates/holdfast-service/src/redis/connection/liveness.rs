//! Whether the client of a connection is still there. No lock is taken for one that has gone, and its releases still run.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use holdfast_core::keys::Key;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

/// A node that shuts down waits for the release of so many keys of each connection.
const LATEST_TAKES_MAX: usize = 16;

/// What a connection and its running call know of each other.
#[derive(Debug, Default)]
pub struct ClientLiveness {
    state: Mutex<State>,
    /// The running call takes something for a client that has gone.
    pub(crate) is_withdrawn: Arc<AtomicBool>,
    left: Notify,
}

#[derive(Debug, Default)]
struct State {
    is_gone: bool,
    taking: Taking,
    latest_takes: VecDeque<Key>,
}

/// What the running call is about to take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Taking {
    #[default]
    Nothing,
    /// It takes a lock or an element, and must be answered in any case.
    AmongOther,
    /// Each of its commands takes a lock.
    OnlyLocks,
}

impl ClientLiveness {
    /// Forgets what the last call has done.
    pub fn begin_call(&self) {
        self.set_taking(Taking::Nothing);
    }

    /// From now on, commands that would take a lock fail, and a blocking pop ends.
    pub fn leave(&self) {
        self.change(|state| state.is_gone = true);
        self.left.notify_one();
    }

    /// Whether the running call does nothing but take locks. If it is dropped, it proposes nothing new.
    pub fn is_only_taking(&self) -> bool {
        self.state().taking == Taking::OnlyLocks
    }

    pub(crate) fn is_gone(&self) -> bool {
        self.state().is_gone
    }

    pub(crate) async fn gone(&self) {
        if !self.is_gone() {
            self.left.notified().await;
        }
    }

    pub(crate) fn set_taking(&self, taking: Taking) {
        self.change(|state| state.taking = taking);
    }

    /// Notes the keys that the running call is about to take.
    pub(crate) fn note_takes(&self, keys: &[Key]) {
        let latest = &mut self.state().latest_takes;
        for key in keys {
            latest.retain(|other| other != key);
            latest.truncate(LATEST_TAKES_MAX - 1);
            latest.push_front(key.clone());
        }
    }

    pub(crate) fn latest_takes(&self) -> VecDeque<Key> {
        self.state().latest_takes.clone()
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state();
        change(&mut state);
        self.is_withdrawn.store(state.is_gone && state.taking != Taking::Nothing, Relaxed);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

//! The credentials that a client has sent for the old Redis.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use sha2::{Digest, Sha256};

/// The arguments of a client's `AUTH`. They are kept for as long as the connection, because a hand-back can make the
/// node forward its commands again. `Debug` does not print them.
pub(crate) struct Login {
    /// The password, preceded by the user name if there is one. Empty for a client that has not authenticated.
    pub(crate) arguments: Vec<Bytes>,
    pub(crate) hash: [u8; 32],
    was_accepted: AtomicBool,
}

impl Login {
    pub(crate) fn new<'a>(arguments: impl IntoIterator<Item = &'a [u8]>) -> Self {
        // Copies, because an argument would keep the whole read buffer alive.
        let arguments = Vec::from_iter(arguments.into_iter().map(Bytes::copy_from_slice));
        let mut hash = Sha256::new();
        for argument in &arguments {
            hash.update(argument.len().to_le_bytes());
            hash.update(argument);
        }
        Self { arguments, hash: hash.finalize().into(), was_accepted: AtomicBool::new(false) }
    }

    /// The user's name, unless the old Redis has never accepted it. Such a name could be a misplaced password.
    pub(crate) fn user(&self) -> Option<&[u8]> {
        match &self.arguments[..] {
            [user, _] => self.was_accepted().then_some(user),
            _ => Some(b"default"),
        }
    }

    pub(crate) fn note_accepted(&self) {
        self.was_accepted.store(true, Ordering::Relaxed);
    }

    /// Whether the old Redis has accepted these credentials at some time during this connection.
    pub(crate) fn was_accepted(&self) -> bool {
        self.was_accepted.load(Ordering::Relaxed)
    }
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Login(..)")
    }
}

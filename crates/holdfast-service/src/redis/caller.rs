//! Who sends a command, and what it asks for.

use std::collections::VecDeque;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use holdfast_core::Owner;
use holdfast_core::keys::Key;
use holdfast_redis::{Command, Kind};

use crate::context::Client;

/// A node that shuts down waits for the release of so many keys of each connection.
const LATEST_TAKES_MAX: usize = 16;

/// The sender of a connection's commands.
#[derive(Clone, Debug)]
pub struct RedisCaller {
    /// The selected database.
    pub db: u8,
    pub(super) client: Client,
    /// Unique at this node.
    pub(super) connection: u64,
    pub(super) owner: Owner,
}

impl RedisCaller {
    /// A new connection.
    pub fn new(client: Client, connection: u64) -> Self {
        Self { db: 0, owner: unnamed(&client), client, connection }
    }

    /// Sets the owner of its takes. An empty name removes it.
    pub fn set_name(&mut self, name: &str) {
        self.owner = Owner::new(name).unwrap_or_else(|_| unnamed(&self.client));
    }

    /// Whether it has shown an API key or a token.
    pub fn has_password(&self) -> bool {
        self.client.has_authorization()
    }
}

/// Most clients set no name. Their address lets an operator find the holder.
fn unnamed(client: &Client) -> Owner {
    let name = client.address.map(|address| format!("redis@{}", address.ip().to_canonical()));
    name.and_then(|name| Owner::new(&name).ok()).unwrap_or_default()
}

/// A known command with the right number of arguments.
#[derive(Clone)]
pub struct Request {
    /// Its row of the command table.
    pub command: &'static Command,
    /// Its name and its arguments.
    pub args: Vec<Bytes>,
}

impl Request {
    /// Whether it runs on the key space.
    pub fn needs_keys(&self) -> bool {
        match self.command.kind {
            Kind::Read | Kind::Write => self.command.needs_state(),
            Kind::Script => true,
            Kind::Connection => false,
        }
    }
}

/// Whether the client of a connection is still there. No lock is taken for one that has gone.
#[derive(Debug, Default)]
pub struct ClientLiveness {
    is_gone: AtomicBool,
    is_taking: AtomicBool,
    latest_takes: Mutex<VecDeque<Key>>,
}

impl ClientLiveness {
    /// Forgets what the last call has done.
    pub fn begin_call(&self) {
        self.set_taking(false);
    }

    /// From now on, commands that would take a lock fail. Others still run, so that a release is not lost.
    pub fn leave(&self) {
        self.is_gone.store(true, Relaxed);
    }

    /// Whether the running call is about to take a lock. If it is dropped, it proposes nothing new.
    pub fn is_taking(&self) -> bool {
        self.is_taking.load(Relaxed)
    }

    pub(super) fn is_gone(&self) -> bool {
        self.is_gone.load(Relaxed)
    }

    /// Notes the keys that the running call is about to take.
    pub(super) fn note_takes(&self, keys: &[Key]) {
        self.set_taking(!keys.is_empty());
        let mut latest = self.latest_takes.lock().unwrap_or_else(PoisonError::into_inner);
        for key in keys {
            latest.retain(|other| other != key);
            latest.truncate(LATEST_TAKES_MAX - 1);
            latest.push_front(key.clone());
        }
    }

    pub(super) fn latest_takes(&self) -> VecDeque<Key> {
        self.latest_takes.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn set_taking(&self, is_taking: bool) {
        self.is_taking.store(is_taking, Relaxed);
    }
}

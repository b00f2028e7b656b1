//! The list of open connections, for `CLIENT LIST` and `CLIENT KILL`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Deref;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use holdfast_api::RedisClients;
use holdfast_service::redis::owner_of;
use tokio::sync::Notify;

/// Library names are truncated to this many characters for display.
const LIBRARY_LEN_MAX: usize = 64;

/// The connections of one node, by id.
#[derive(Debug, Default)]
pub(super) struct Clients {
    /// The high bits of all ids. Behind a load balancer, `CLIENT KILL ID` must not hit a client of another node.
    id_base: u64,
    received: AtomicU64,
    open: Mutex<BTreeMap<u64, Arc<ClientEntry>>>,
}

/// A connection's entry in the client list.
#[derive(Debug)]
pub(super) struct ClientEntry {
    pub(super) id: u64,
    pub(super) address: Option<SocketAddr>,
    since: Instant,
    details: Mutex<Details>,
    kill: Notify,
}

/// The part of an entry that changes.
#[derive(Debug, Default)]
pub(super) struct Details {
    pub(super) name: String,
    pub(super) library: String,
    pub(super) library_version: String,
    pub(super) db: u8,
    pub(super) protocol: i64,
    pub(super) channels: usize,
    pub(super) patterns: usize,
    pub(super) is_blocked: bool,
    pub(super) last_command: Option<(&'static str, Instant)>,
}

/// A guard that removes its entry from the client list when dropped.
pub(super) struct ClientListGuard<'a>(&'a Clients, Arc<ClientEntry>);

impl Clients {
    /// Creates an empty list. Client ids stay below 2^53, so every library can represent them exactly.
    pub(super) fn of_node(node: u64) -> Self {
        Self { id_base: (node.wrapping_sub(1) % (1 << 13)) << 40, ..Self::default() }
    }

    /// The number of all connections so far.
    pub(super) fn received(&self) -> u64 {
        self.received.load(Ordering::Relaxed)
    }

    pub(super) fn list(&self, address: Option<SocketAddr>) -> ClientListGuard<'_> {
        let id = self.id_base + self.received.fetch_add(1, Ordering::Relaxed) + 1;
        let details = Mutex::new(Details { protocol: 2, ..Details::default() });
        let entry =
            Arc::new(ClientEntry { id, address, since: Instant::now(), details, kill: Notify::new() });
        self.open().insert(id, entry.clone());
        ClientListGuard(self, entry)
    }

    pub(super) fn all(&self) -> Vec<Arc<ClientEntry>> {
        self.open().values().cloned().collect()
    }

    pub(super) fn count(&self) -> usize {
        self.open().len()
    }

    fn open(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<ClientEntry>>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ClientEntry {
    pub(super) fn details(&self) -> MutexGuard<'_, Details> {
        self.details.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_subscriber(&self) -> bool {
        let details = self.details();
        details.channels + details.patterns > 0
    }

    pub(super) fn kill(&self) {
        self.kill.notify_one();
    }

    pub(super) async fn killed(&self) {
        self.kill.notified().await;
    }

    /// Summarises the connection for the Redis overview.
    pub(super) fn summary(&self) -> RedisClients {
        let subscribed = self.is_subscriber().into();
        let details = self.details();
        RedisClients {
            owner: owner_of(&details.name, self.address).to_string(),
            library: details.library.chars().take(LIBRARY_LEN_MAX).collect(),
            connections: 1,
            blocked: details.is_blocked.into(),
            subscribed,
        }
    }

    /// Formats the connection as a line of `CLIENT LIST`.
    pub(super) fn line(&self) -> String {
        let Details {
            name,
            library,
            library_version,
            db,
            protocol,
            channels,
            patterns,
            is_blocked,
            last_command,
        } = &*self.details();
        let (command, active) = last_command.unwrap_or(("NULL", self.since));
        let flags = match (is_blocked, channels + patterns) {
            (true, _) => 'b',
            (false, 0) => 'N',
            (false, _) => 'P',
        };
        format!(
            "id={} addr={} name={name} age={} idle={} flags={flags} db={db} sub={channels} psub={patterns} \
             cmd={command} resp={protocol} lib-name={library} lib-ver={library_version}\n",
            self.id,
            self.address.map_or_else(String::new, |address| address.to_string()),
            self.since.elapsed().as_secs(),
            active.elapsed().as_secs(),
        )
    }
}

impl Deref for ClientListGuard<'_> {
    type Target = ClientEntry;

    fn deref(&self) -> &ClientEntry {
        &self.1
    }
}

impl Drop for ClientListGuard<'_> {
    fn drop(&mut self) {
        self.0.open().remove(&self.1.id);
    }
}

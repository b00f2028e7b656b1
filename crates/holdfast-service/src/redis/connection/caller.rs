//! The types for a command and its sender.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::Owner;
use holdfast_redis::{Command, Kind};
use holdfast_replica::runtime::CALL_TIMEOUT;
use tokio::time::Instant;

use super::login::Login;
use crate::context::Client;

/// The sender of a connection's commands.
#[derive(Clone, Debug)]
pub struct RedisCaller {
    /// The selected database.
    pub db: u8,
    /// Time spent behind commands that the cluster could not complete. It shortens the next command's deadline.
    pub time_lost: Duration,
    pub(crate) client: Client,
    pub(crate) login: Arc<Login>,
    /// Unique at this node.
    pub(crate) connection: u64,
    pub(crate) owner: Owner,
    /// Identifies the connection's commands in logs and audit lines.
    pub(crate) request_id: String,
}

impl RedisCaller {
    /// Creates the caller for a new connection.
    pub fn new(client: Client, connection: u64) -> Self {
        Self {
            db: 0,
            time_lost: Duration::ZERO,
            owner: owner_of("", client.address),
            request_id: format!("redis-{connection}"),
            client,
            login: Self::no_login(),
            connection,
        }
    }

    pub(crate) fn no_login() -> Arc<Login> {
        Arc::new(Login::new([]))
    }

    /// Sets the owner label for the connection's locks. An empty name restores the default.
    pub fn set_name(&mut self, name: &str) {
        self.owner = owner_of(name, self.client.address);
    }

    /// The owner label for the connection's locks.
    pub fn owner(&self) -> &Owner {
        &self.owner
    }

    /// The deadline for a command that starts now.
    pub(crate) fn deadline(&self) -> Instant {
        Instant::now() + CALL_TIMEOUT.saturating_sub(self.time_lost)
    }

    /// Whether the client has presented an API key or an identity token, or has been let in by the old Redis.
    pub fn has_authenticated(&self) -> bool {
        self.client.has_authorization() || self.login.was_accepted()
    }
}

/// The owner label for a connection's locks. Most clients set no name, so it defaults to their address.
pub fn owner_of(name: &str, address: Option<SocketAddr>) -> Owner {
    let unnamed = || Owner::new(&format!("redis@{}", address?.ip().to_canonical())).ok();
    Owner::new(name).ok().or_else(unnamed).unwrap_or_default()
}

/// A known command with the right number of arguments.
#[derive(Clone)]
pub struct Request {
    /// The command's entry in the command table.
    pub command: &'static Command,
    /// The command name, followed by its arguments.
    pub args: Arc<[Bytes]>,
}

impl Request {
    /// Whether the command needs access to the key space.
    pub fn needs_keys(&self) -> bool {
        match self.command.kind {
            Kind::Read | Kind::Write => self.command.needs_state(),
            Kind::Script => true,
            Kind::Connection => false,
        }
    }
}

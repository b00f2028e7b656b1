//! A PgBouncer connection pool.

use std::fs;

use ::postgres::{Client, NoTls};
use tempfile::TempDir;

use crate::postgres::{self, PrivatePostgres};
use crate::server::{self, Server};

/// A PgBouncer in transaction mode that ends with its test. All clients of a database share one server connection.
pub struct PrivatePgbouncer {
    // Declared first, so that the server stops before its directory is removed.
    _server: Server,
    directory: TempDir,
}

impl PrivatePgbouncer {
    /// Starts a pool. If PgBouncer is not installed, reports a skip and returns `None`, or fails with `CI=true`.
    pub fn start(upstream: &PrivatePostgres) -> Option<Self> {
        let program = test_support::require_program("pgbouncer")?;
        let directory = server::directory("pb-");
        let settings = format!(
            "[databases]\n* = host={} user=tests\n\
             [pgbouncer]\nunix_socket_dir = {}\nlisten_port = 5432\nauth_type = any\n\
             pool_mode = transaction\ndefault_pool_size = 1\n",
            upstream.socket_directory().display(),
            directory.path().display(),
        );
        let file = directory.path().join("pgbouncer.ini");
        fs::write(&file, settings).unwrap();
        // Without listen_addr, the port is only part of the socket's name.
        let mut server =
            Server::start(server::unprivileged(&program).arg(file), directory.path(), libc::SIGKILL);
        server.serves(|| Client::connect(&postgres::url(directory.path(), "postgres"), NoTls).map(drop));
        Some(Self { _server: server, directory })
    }

    /// The URL of a database behind the pool.
    pub fn url(&self, database: &str) -> String {
        postgres::url(self.directory.path(), database)
    }
}

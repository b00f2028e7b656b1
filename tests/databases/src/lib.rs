//! Temporary database servers for tests. Each runs unprivileged in its own directory, on a Unix socket.
//!
//! A server stops when it is dropped, even if the test panics.

#![allow(
    clippy::unwrap_used,
    clippy::print_stderr,
    reason = "only tests use it, and the runner shows what they said"
)]

mod mariadb;
mod pgbouncer;
mod postgres;
mod server;

pub use self::mariadb::PrivateMariadb;
pub use self::pgbouncer::PrivatePgbouncer;
pub use self::postgres::PrivatePostgres;

//! Certificates and TLS for nodes and clients.
//!
//! A certificate directory has `ca.crt`, `tls.crt`, `tls.key` and optionally `revoked.crl`. A client opens its directory as
//! [`Certificates`], a node as [`NodeTls`]. Both give a [`Handshake`], whose rustls configurations follow changes
//! of the files. A node keeps the [`AcceptedCertificate`] of each connection, and checks it again while that is open. An
//! `Authority` writes such directories. This crate opens no sockets and starts no tasks.
#![cfg_attr(
    not(feature = "issue"),
    allow(dead_code, reason = "the files of a directory are read and written in one module")
)]

mod accepted;
mod certificates;
mod chain;
mod client;
mod expiry;
mod explain;
mod files;
mod handshake;
mod identity;
#[cfg(feature = "issue")]
mod issue;
mod material;
mod node;
mod pem;
mod revocation;
#[cfg(test)]
mod tests;
mod timestamp;

pub use accepted::{AcceptedCertificate, CHECK_INTERVAL};
pub use certificates::Certificates;
pub use client::{ca_file_client_config, probe_client_config, service_client_config, system_client_config};
pub use expiry::{EXPIRY_WARNING, Expiry};
pub use explain::explain;
pub use files::{CA_CRT, CA_KEY, FolderError, REVOKED_CRL, TLS_CRT, TLS_KEY};
pub use handshake::Handshake;
pub use identity::{Identity, NamePattern, Role, RoleNames};
#[cfg(feature = "issue")]
pub use issue::{Authority, InvalidSubject, Issued, Subject, Validity};
pub use node::{NodeTls, TlsMode, starts_handshake};
pub use rustls;
pub use timestamp::rfc_3339_seconds;

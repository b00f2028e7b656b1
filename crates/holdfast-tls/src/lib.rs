//! Certificates and TLS 1.3 for nodes and clients.
//!
//! A certificate folder has `ca.crt`, `tls.crt`, `tls.key` and optionally `revoked.crl`. A client opens its folder as
//! [`Certificates`], a node as [`NodeTls`]. Both give rustls configurations that follow changes of the files. An
//! [`Authority`] writes such folders. This crate opens no sockets and starts no tasks.

mod certificates;
mod client;
mod explain;
mod files;
mod identity;
mod issue;
mod material;
mod node;
#[cfg(test)]
mod tests;
mod verify;

pub use certificates::{Certificates, Expiry};
pub use client::{probe_client_config, service_client_config, system_client_config};
pub use explain::explain;
pub use files::{CA_CRT, CA_KEY, FolderError, REVOKED_CRL, TLS_CRT, TLS_KEY};
pub use identity::{Identity, NamePattern, Role, RoleNames};
pub use issue::{Authority, InvalidSubject, Issued, Subject, Validity};
pub use node::{EXPIRY_WARNING, NodeTls, TlsMode, starts_handshake};
pub use rustls;

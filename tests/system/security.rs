//! Certificates, access control and secrets.

pub(crate) mod access;
mod peer_port;
mod secrets;
mod terraform;
pub(crate) mod tls;

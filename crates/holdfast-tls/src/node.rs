//! The TLS configurations of a node. All its ports use the same certificates.

use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;

use rustls::{ClientConfig, CommonState, ServerConfig};

use crate::certificates::Certificates;
use crate::chain::Certificate;
use crate::files::FolderError;
use crate::handshake::{Handshake, Port};
use crate::identity::{Identity, RoleNames};

/// A node's certificates and how it uses them. Clones share the certificates.
///
/// Make a [`Handshake`] for each connection: it has the files that are current then.
#[derive(Clone, Debug)]
pub struct NodeTls {
    certificates: Certificates,
    mode: TlsMode,
}

/// Whether a node with certificates also accepts plaintext connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsMode {
    /// TLS and plain on the same ports, while a cluster switches.
    Both,
    /// TLS alone.
    Only,
}

impl FromStr for TlsMode {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.trim().to_ascii_lowercase().as_str() {
            "both" => Ok(Self::Both),
            "only" => Ok(Self::Only),
            _ => Err(format!("must be `only` or `both`, got {text:?}")),
        }
    }
}

/// Whether a connection's first byte starts a TLS handshake. HTTP and the peer protocol start with a letter.
pub fn starts_handshake(first_byte: u8) -> bool {
    first_byte == u8::from(rustls::ContentType::Handshake)
}

impl NodeTls {
    /// Opens a node's directory.
    ///
    /// # Errors
    /// If [`Certificates::open`] fails, or `tls.crt` is not a node's certificate of a CA in `ca.crt`.
    pub fn open(directory: &Path, mode: TlsMode, roles: RoleNames) -> Result<Self, FolderError> {
        Ok(Self { certificates: Certificates::open_for(directory, Some(roles))?, mode })
    }

    /// Whether plaintext connections are also accepted.
    pub fn mode(&self) -> TlsMode {
        self.mode
    }

    /// The certificates. The node must call [`Certificates::reload`] regularly.
    pub fn certificates(&self) -> &Certificates {
        &self.certificates
    }

    /// For the client port: HTTP/2 or HTTP/1. A client's certificate is optional, but one that is shown must be valid.
    pub fn client_handshake(&self) -> Handshake {
        Handshake::new(self.certificates.clone(), Port::Client)
    }

    /// For the Redis port and the Sentinel port. It checks like [`Self::client_handshake`], and takes TLS 1.2 too.
    pub fn redis_handshake(&self) -> Handshake {
        Handshake::new(self.certificates.clone(), Port::Redis)
    }

    /// For either side of a peer connection: the other side must be a node, under any host name.
    pub fn peer_handshake(&self) -> Handshake {
        Handshake::new(self.certificates.clone(), Port::Peer)
    }

    /// The listening side of [`Self::client_handshake`].
    pub fn server_config(&self) -> Arc<ServerConfig> {
        Arc::new(self.client_handshake().server_config())
    }

    /// The listening side of [`Self::peer_handshake`].
    pub fn peer_server_config(&self) -> Arc<ServerConfig> {
        Arc::new(self.peer_handshake().server_config())
    }

    /// The dialling side of [`Self::peer_handshake`].
    pub fn peer_client_config(&self) -> Arc<ClientConfig> {
        Arc::new(self.peer_handshake().client_config())
    }

    /// Returns the remote identity after a completed handshake, if the other side presented a certificate.
    pub fn identity_of(&self, connection: &CommonState) -> Option<Identity> {
        Some(
            Certificate::parse(connection.peer_certificates()?.first()?)?.identity(self.certificates.roles()),
        )
    }
}

/// Compares the settings, not the loaded certificates.
impl PartialEq for NodeTls {
    fn eq(&self, other: &Self) -> bool {
        self.mode == other.mode
            && self.certificates.roles() == other.certificates.roles()
            && self.certificates().directory() == other.certificates().directory()
    }
}

impl Eq for NodeTls {}

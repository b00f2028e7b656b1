//! The TLS configurations of a node. All its ports use the same certificates.

use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use rustls::server::NoServerSessionStorage;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, CommonState, ServerConfig};

use crate::certificates::Certificates;
use crate::files::FolderError;
use crate::identity::{Identity, RoleNames};
use crate::material::{Material, PROVIDER};
use crate::verify::{NodeVerifier, ServerVerifier};

/// From this long before a certificate expires, a node warns and `holdfast certs renew` renews it.
pub const EXPIRY_WARNING: Duration = Duration::from_secs(30 * 86_400);

/// A node's certificates and how it uses them. Clones share the certificates.
///
/// Ask for a configuration for each connection: it has the files that are current then.
#[derive(Clone, Debug)]
pub struct NodeTls {
    nodes: Arc<NodeVerifier>,
    mode: TlsMode,
}

/// Whether a node with certificates still takes plain connections.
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
    /// Opens a node's folder.
    ///
    /// # Errors
    /// Those of [`Certificates::open`], or `tls.crt` is not a node's certificate of a CA in `ca.crt`.
    pub fn open(folder: &Path, mode: TlsMode, roles: RoleNames) -> Result<Self, FolderError> {
        let certificates = Certificates::open_for(folder, Some(roles.clone()))?;
        Ok(Self { nodes: Arc::new(NodeVerifier { certificates, roles }), mode })
    }

    /// Whether plain connections are taken too.
    pub fn mode(&self) -> TlsMode {
        self.mode
    }

    /// The certificates. The node must call [`Certificates::reload`] regularly.
    pub fn certificates(&self) -> &Certificates {
        &self.nodes.certificates
    }

    /// For the client port: HTTP/2 or HTTP/1. A client's certificate is optional, but one that is shown must be valid.
    pub fn server_config(&self) -> Arc<ServerConfig> {
        let material = self.certificates().current();
        let mut config = server_config(&material, material.clients.clone());
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec(), b"http/1.0".to_vec()];
        Arc::new(config)
    }

    /// For the peer port: the other side must be a node.
    pub fn peer_server_config(&self) -> Arc<ServerConfig> {
        Arc::new(server_config(&self.certificates().current(), self.nodes.clone()))
    }

    /// For dialling a peer: it must be a node, under any host name.
    pub fn peer_client_config(&self) -> Arc<ClientConfig> {
        Arc::new(self.certificates().client_config_with(ServerVerifier::Node(self.nodes.clone())))
    }

    /// Who the other side of a completed handshake has proved to be, if it has shown a certificate.
    pub fn identity_of(&self, connection: &CommonState) -> Option<Identity> {
        Identity::from_der(connection.peer_certificates()?.first()?, &self.nodes.roles)
    }
}

/// Equal if the settings are.
impl PartialEq for NodeTls {
    fn eq(&self, other: &Self) -> bool {
        self.mode == other.mode
            && self.nodes.roles == other.nodes.roles
            && self.certificates().folder() == other.certificates().folder()
    }
}

impl Eq for NodeTls {}

fn server_config(material: &Material, clients: Arc<dyn ClientCertVerifier>) -> ServerConfig {
    let own = material.own.as_ref().expect("a node's folder is valid only with a certificate");
    let mut config = ServerConfig::builder_with_provider(PROVIDER.clone())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("the provider supports TLS 1.3")
        .with_client_cert_verifier(clients)
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(own.key.clone())));
    // A resumed session would skip the checks of expiry and revocation.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config
}

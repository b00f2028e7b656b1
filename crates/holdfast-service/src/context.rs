//! Who makes a request, and what access control keeps of it until it is answered.

mod audit;

use std::net::SocketAddr;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::SystemTime;

use holdfast_access::{Certificate, Credentials, KeyHash, Role};
use holdfast_core::LockName;
use holdfast_tls::Identity;

use self::audit::AuditNotes;
use crate::access::{AccessControl, Revision};

/// The context of one request. [`Service::context`](crate::Service::context) makes it. Cheap to clone.
#[derive(Clone, Debug)]
pub struct RequestContext(pub(crate) Arc<Request>);

/// What a protocol knows about the sender of a request.
#[derive(Clone, Debug)]
pub struct Client {
    /// How the request came in.
    pub protocol: Protocol,
    /// None if the client disconnected before it was accepted.
    pub address: Option<SocketAddr>,
    /// The certificate that the TLS handshake has verified.
    pub certificate: Option<Arc<Identity>>,
    /// The API key.
    pub authorization: Authorization,
}

/// How a request came in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// Over HTTP at the client port.
    Http,
    /// Over HTTP at the health port, where probes and metrics need no credentials.
    HealthPort,
    /// At the Redis port or the Sentinel port.
    Redis,
}

/// What a request shows of an API key. The secret itself gets no further than the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Authorization {
    /// Nothing.
    Absent,
    /// The hash of a key.
    Key(KeyHash),
    /// Something in the place of a key that is none.
    Malformed,
}

impl Authorization {
    /// What a password shows.
    pub fn from_secret(secret: &[u8]) -> Self {
        KeyHash::of_key(secret).map_or(Self::Malformed, Self::Key)
    }
}

#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) client: Client,
    id: String,
    /// The protocol's name for the call, such as an HTTP route.
    label: Option<Arc<str>>,
    /// The lock, if the request is about one.
    pub(crate) lock: OnceLock<LockName>,
    /// The rules under which the call began. The audit line takes the caller's name from them, even if its key has
    /// been removed since.
    pub(crate) admitted_under: OnceLock<Arc<Revision>>,
    notes: Mutex<Option<Box<AuditNotes>>>,
    is_audited: AtomicBool,
    access: Arc<AccessControl>,
}

impl RequestContext {
    pub(crate) fn new(
        access: Arc<AccessControl>,
        client: Client,
        id: String,
        label: Option<Arc<str>>,
    ) -> Self {
        Self(Arc::new(Request {
            client,
            id,
            label,
            lock: OnceLock::new(),
            admitted_under: OnceLock::new(),
            notes: Mutex::default(),
            is_audited: AtomicBool::new(false),
            access,
        }))
    }

    /// The id that logs and audit lines show.
    pub fn id(&self) -> &str {
        &self.0.id
    }

    /// The rules that are in force now.
    pub(crate) fn current_revision(&self) -> Arc<Revision> {
        self.0.access.current()
    }

    pub(crate) fn credentials(&self) -> Credentials<'_> {
        self.0.client.credentials()
    }
}

impl Client {
    /// A key takes precedence over the connection's certificate, which may be that of a proxy.
    fn credentials(&self) -> Credentials<'_> {
        match self.authorization {
            Authorization::Key(hash) => Credentials::Key(hash),
            Authorization::Malformed => Credentials::Invalid,
            Authorization::Absent => self.certificate.as_deref().map_or(Credentials::None, credentials_of),
        }
    }

    pub(crate) fn has_authorization(&self) -> bool {
        self.authorization != Authorization::Absent
    }

    /// The kind of its credentials, as answers and audit lines name it.
    pub(crate) fn proof(&self) -> &'static str {
        match self.credentials() {
            Credentials::Certificate(_) => "certificate",
            Credentials::Key(_) => "key",
            Credentials::None | Credentials::Invalid => "none",
        }
    }
}

fn credentials_of(identity: &Identity) -> Credentials<'_> {
    let role = match identity.role {
        holdfast_tls::Role::Node => Role::Node,
        holdfast_tls::Role::Client => Role::Client,
        // No access policy can revoke an operator, so an open connection must not outlive the certificate.
        holdfast_tls::Role::Operator if identity.expires < SystemTime::now() => return Credentials::Invalid,
        holdfast_tls::Role::Operator => Role::Operator,
    };
    Credentials::Certificate(Certificate { role, name: &identity.name, names: &identity.names })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expired_operator_certificate_proves_nothing() {
        let identity = Identity {
            role: holdfast_tls::Role::Operator,
            name: "olga".into(),
            names: Vec::new(),
            expires: SystemTime::UNIX_EPOCH,
        };
        assert!(matches!(credentials_of(&identity), Credentials::Invalid));
    }
}

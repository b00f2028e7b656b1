//! The per-request context: the sender's credentials, and state for access checks and auditing.

mod audit;
mod token;

use std::net::SocketAddr;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use holdfast_access::{Certificate, Credentials, IdentityToken, KeyHash, Role};
use holdfast_core::LockName;
use holdfast_tls::Identity;
use parking_lot::Mutex;

use self::audit::AuditNotes;
pub use self::token::PresentedToken;
pub(crate) use self::token::Verdict;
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
    /// The API key or the identity token.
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

/// The API key or identity token that a request presents. Only the hash of a key is kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Authorization {
    /// No key or token was sent.
    Absent,
    /// The hash of a key.
    Key(KeyHash),
    /// An identity token.
    Token(Arc<PresentedToken>),
    /// The value is neither an API key nor an identity token.
    Malformed,
}

impl Authorization {
    /// Reads a secret that is meant for this service.
    pub fn from_secret(secret: &[u8]) -> Self {
        Self::parse(secret, false).unwrap_or(Self::Malformed)
    }

    /// Reads a password that may be meant for a proxy or for Terraform's state server. It is ignored unless it is an API
    /// key, or a token whose issuer and audience the access policy names.
    pub fn from_shared_password(password: &[u8]) -> Self {
        Self::parse(password, true).unwrap_or(Self::Absent)
    }

    fn parse(secret: &[u8], may_be_foreign: bool) -> Option<Self> {
        KeyHash::from_secret(secret).map(Self::Key).or_else(|| {
            let token = IdentityToken::parse(secret)?;
            Some(Self::Token(Arc::new(PresentedToken { token, may_be_foreign, signer: OnceLock::new() })))
        })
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
    /// The result of verifying the identity token. The token is not trusted until this is set.
    pub(crate) verdict: OnceLock<Verdict>,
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
        let verdict = client.token().and_then(|token| verify_with_known_keys(token, &access.current()));
        Self(Arc::new(Request {
            verdict: verdict.map_or_else(OnceLock::new, OnceLock::from),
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
        self.0.credentials()
    }

    /// Returns the identity token if it has not been verified yet.
    pub(crate) fn unjudged_token(&self) -> Option<&PresentedToken> {
        self.0.client.token().filter(|_| self.0.verdict.get().is_none())
    }

    /// The identity token, if it was valid when the request began.
    pub(crate) fn valid_token(&self) -> Option<&PresentedToken> {
        self.0.client.token().filter(|_| self.0.verdict.get() == Some(&Verdict::Valid))
    }
}

impl Request {
    /// A key or a token takes precedence over the connection's certificate, which may be that of a proxy.
    fn credentials(&self) -> Credentials<'_> {
        let by_certificate = || self.client.certificate.as_deref().map_or(Credentials::None, credentials_of);
        match (&self.client.authorization, self.verdict.get()) {
            (Authorization::Key(hash), _) => Credentials::Key(*hash),
            (Authorization::Token(presented), Some(Verdict::Valid)) => Credentials::Token(&presented.token),
            (Authorization::Token(presented), None | Some(Verdict::UnknownIssuer))
                if presented.may_be_foreign =>
            {
                by_certificate()
            }
            (Authorization::Token(_) | Authorization::Malformed, _) => Credentials::Invalid,
            (Authorization::Absent, _) => by_certificate(),
        }
    }

    /// The credential type, as shown in responses and audit lines.
    pub(crate) fn proof(&self) -> &'static str {
        match self.credentials() {
            Credentials::Certificate(_) => "certificate",
            Credentials::Key(_) => "key",
            Credentials::Token(_) => "token",
            Credentials::None | Credentials::Invalid => "none",
        }
    }
}

impl Client {
    pub(crate) fn has_authorization(&self) -> bool {
        self.authorization != Authorization::Absent
    }

    pub(crate) fn token(&self) -> Option<&PresentedToken> {
        let Authorization::Token(presented) = &self.authorization else { return None };
        Some(presented)
    }
}

/// Verifies a token with cached keys, without waiting. [`Service::admit`](crate::Service::admit) handles the other cases.
fn verify_with_known_keys(presented: &PresentedToken, revision: &Revision) -> Option<Verdict> {
    let token = &presented.token;
    if presented.signer.get().is_none() && token.check_form().is_ok() {
        let signer = presented.issuer_in(revision)?.known_signer_of(token)?;
        presented.signer.get_or_init(|| signer);
    }
    presented.verdict()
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
    fn an_expired_operator_certificate_is_an_invalid_credential() {
        let identity = Identity {
            role: holdfast_tls::Role::Operator,
            name: "olga".into(),
            names: Vec::new(),
            expires: SystemTime::UNIX_EPOCH,
        };
        assert!(matches!(credentials_of(&identity), Credentials::Invalid));
    }
}

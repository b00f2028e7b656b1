//! One side of a TLS handshake: its configuration, its checks of the other side, and their result.

use std::error::Error as StdError;
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, Resumption, WantsClientCert, verify_server_name};
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ParsedCertificate};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{
    AlertDescription, CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct,
    DistinguishedName, Error, ServerConfig, SignatureScheme,
};

use crate::accepted::AcceptedCertificate;
use crate::certificates::{Certificates, Snapshot, lock};
use crate::chain::Certificate;
use crate::explain::{REFUSED_OURS, Rejection, alert_problem, explain, other_side, tls_cause};
use crate::files::TLS_CRT;
use crate::identity::Role;
use crate::material::PROVIDER;

/// Builds the rustls configuration for a handshake, and records the accepted certificate or the reason for failure.
///
/// It remembers one result. A node makes one for each connection.
#[derive(Clone, Debug)]
pub struct Handshake(Arc<Verifier>);

/// The kind of port that a connection uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Port {
    /// The node needs a certificate for the host that was dialled. The client needs none.
    Client,
    /// Like `Client`, and also with TLS 1.2: .NET has nothing newer on many Windows and macOS machines.
    Redis,
    /// Both sides must be nodes, whatever their host names are.
    Peer,
}

#[derive(Debug)]
struct Verifier {
    certificates: Certificates,
    port: Port,
    /// The names of the trusted CAs, by which a browser chooses a certificate.
    hints: Vec<DistinguishedName>,
    accepted: Mutex<Option<AcceptedCertificate>>,
    /// The last error and its explanation. The error is a string because some rustls errors never compare equal.
    refused: Mutex<Option<(String, String)>>,
}

impl Handshake {
    pub(crate) fn new(certificates: Certificates, port: Port) -> Self {
        let hints = match port {
            Port::Client | Port::Redis => certificates.material().clients.root_hint_subjects().to_vec(),
            Port::Peer => Vec::new(),
        };
        Self(Arc::new(Verifier {
            certificates,
            port,
            hints,
            accepted: Mutex::default(),
            refused: Mutex::default(),
        }))
    }

    /// Builds the client-side configuration, which picks up changed files. The caller sets `alpn_protocols`.
    pub fn client_config(&self) -> ClientConfig {
        let mut config = tls13_client(self.0.clone()).with_client_cert_resolver(self.0.clone());
        // A resumed session would skip the checks of expiry and revocation.
        config.resumption = Resumption::disabled();
        config
    }

    /// For the node that listens.
    ///
    /// # Panics
    /// The directory has no certificate, which a node's always has.
    pub fn server_config(&self) -> ServerConfig {
        let material = self.0.certificates.material();
        let own = material.own.as_ref().expect("a node's directory is valid only with a certificate");
        let versions: &[_] = match self.0.port {
            Port::Client | Port::Peer => &[&TLS13],
            Port::Redis => &[&TLS13, &TLS12],
        };
        let mut config = ServerConfig::builder_with_provider(PROVIDER.clone())
            .with_protocol_versions(versions)
            .expect("the provider supports these versions")
            .with_client_cert_verifier(self.0.clone())
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(own.key.clone())));
        // A resumed session would skip the checks of expiry and revocation.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        if self.0.port == Port::Client {
            config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec(), b"http/1.0".to_vec()];
        }
        config
    }

    /// The certificate that a client or a peer has shown to this node. It proves something only if the handshake
    /// has succeeded.
    pub fn take_accepted(&self) -> Option<AcceptedCertificate> {
        lock(&self.0.accepted).take()
    }

    /// Like [`explain`], and names the certificate that either side has refused.
    pub fn explain(&self, error: &(dyn StdError + 'static)) -> Option<String> {
        let named = match tls_cause(error)? {
            Error::AlertReceived(alert) => self.explain_alert(*alert),
            cause => lock(&self.0.refused)
                .clone()
                .filter(|(error, _)| *error == cause.to_string())
                .map(|(_, text)| text),
        };
        named.or_else(|| explain(error))
    }

    fn explain_alert(&self, alert: AlertDescription) -> Option<String> {
        let (material, now) = (self.0.certificates.material(), SystemTime::now());
        let chain = &material.own.as_ref()?.chain;
        let outdated = chain.iter().find_map(|certificate| certificate.date_error(now));
        let (problem, remedy) = match outdated.filter(|_| alert == AlertDescription::CertificateExpired) {
            Some(error) => {
                let rejection = Rejection::new(error.into(), chain);
                (rejection.problem, rejection.remedy)
            }
            None => alert_problem(alert).map(|(problem, remedy)| (problem.to_owned(), remedy))?,
        };
        let path = self.0.certificates.directory().join(TLS_CRT);
        Some(format!("{REFUSED_OURS} ({}: {}): it {problem}. {remedy}", path.display(), chain[0]))
    }
}

impl Verifier {
    /// Parses a chain, checks it with `verify` and against the revocation lists, and remembers a refusal.
    fn check(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        verify: impl FnOnce(&Snapshot, &[Certificate]) -> Result<(), Rejection>,
    ) -> Result<(Vec<Certificate>, Snapshot), Error> {
        let chain = [leaf].into_iter().chain(intermediates).map(|der| Certificate::parse(der));
        let chain: Vec<_> = chain.collect::<Option<_>>().ok_or(CertificateError::BadEncoding)?;
        let snapshot = self.certificates.snapshot();
        match verify(&snapshot, &chain).and_then(|()| snapshot.check_not_revoked(&chain)) {
            Ok(()) => Ok((chain, snapshot)),
            Err(rejection) => Err(self.refuse(&chain[0], &rejection)),
        }
    }

    fn refuse(&self, leaf: &Certificate, rejection: &Rejection) -> Error {
        let error = Error::from(rejection.error.clone());
        *lock(&self.refused) = Some((error.to_string(), other_side(leaf, rejection)));
        error
    }

    /// Rejects a valid certificate because the other side failed to prove possession of its private key.
    fn refuse_signature(&self, leaf: &CertificateDer<'_>, error: Error) -> Error {
        let (Some(leaf), Error::InvalidCertificate(error)) = (Certificate::parse(leaf), error.clone()) else {
            return error;
        };
        let problem = "does not match the key that the other side has signed with".to_owned();
        self.refuse(
            &leaf,
            &Rejection { error, problem, remedy: "Copy tls.crt and tls.key from the same directory" },
        )
    }
}

/// The methods that check whether the other side has its certificate's key. Both traits of rustls have them.
macro_rules! signature_methods {
    ($refuse:expr) => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls12_signature(message, certificate, signed, &PROVIDER.signature_verification_algorithms)
                .map_err(|error| $refuse(self, certificate, error))
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls13_signature(message, certificate, signed, &PROVIDER.signature_verification_algorithms)
                .map_err(|error| $refuse(self, certificate, error))
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            PROVIDER.signature_verification_algorithms.supported_schemes()
        }
    };
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.port == Port::Peer
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let now = SystemTime::now();
        let (chain, snapshot) = self.check(leaf, intermediates, |snapshot, chain| {
            snapshot.material.verify_client(chain, now)?;
            match self.port == Port::Peer && chain[0].identity(self.certificates.roles()).role != Role::Node {
                true => Err(Rejection::about(CertificateError::ApplicationVerificationFailure, None)),
                false => Ok(()),
            }
        })?;
        *lock(&self.accepted) =
            Some(AcceptedCertificate::new(self.certificates.clone(), chain, snapshot, now));
        Ok(ClientCertVerified::assertion())
    }

    signature_methods!(Self::refuse_signature);
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.port == Port::Peer {
            // Every node also dials, so its certificate is valid for client authentication.
            return self
                .verify_client_cert(leaf, intermediates, now)
                .map(|_| ServerCertVerified::assertion());
        }
        self.certificates.reload_if_due();
        self.check(leaf, intermediates, |snapshot, chain| {
            snapshot.material.verify_server(chain, SystemTime::now())?;
            let named = ParsedCertificate::try_from(leaf).and_then(|leaf| verify_server_name(&leaf, host));
            named.map_err(|error| Rejection::new(error, chain))
        })?;
        Ok(ServerCertVerified::assertion())
    }

    signature_methods!(Self::refuse_signature);
}

impl ResolvesClientCert for Verifier {
    fn resolve(&self, _issuers: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.certificates.reload_if_due();
        self.certificates.material().own.as_ref().map(|own| own.key.clone())
    }

    fn has_certs(&self) -> bool {
        self.certificates.material().own.is_some()
    }
}

/// Accepts any certificate.
#[derive(Debug)]
pub(crate) struct AnyServer;

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _leaf: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _host: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    signature_methods!(|_, _, error| error);
}

pub(crate) fn tls13_client(
    verifier: Arc<dyn ServerCertVerifier>,
) -> ConfigBuilder<ClientConfig, WantsClientCert> {
    ClientConfig::builder_with_provider(PROVIDER.clone())
        .with_protocol_versions(&[&TLS13])
        .expect("the provider supports TLS 1.3")
        .dangerous()
        .with_custom_certificate_verifier(verifier)
}

//! Verifies the certificate of the other side of a handshake.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use crate::certificates::Certificates;
use crate::identity::{Identity, Role, RoleNames};
use crate::material::PROVIDER;

/// The methods that check whether the other side has its certificate's key. Both traits of rustls have them.
macro_rules! signature_methods {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls12_signature(message, certificate, signed, &PROVIDER.signature_verification_algorithms)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls13_signature(message, certificate, signed, &PROVIDER.signature_verification_algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            PROVIDER.signature_verification_algorithms.supported_schemes()
        }
    };
}

/// Accepts only nodes, whatever their host names are. Both sides of a peer connection use it.
#[derive(Debug)]
pub(crate) struct NodeVerifier {
    pub(crate) certificates: Certificates,
    pub(crate) roles: RoleNames,
}

impl ClientCertVerifier for NodeVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.certificates.current().clients.verify_client_cert(leaf, intermediates, now)?;
        match Identity::from_der(leaf, &self.roles) {
            Some(Identity { role: Role::Node, .. }) => Ok(verified),
            _ => Err(CertificateError::ApplicationVerificationFailure.into()),
        }
    }

    signature_methods!();
}

/// What the connecting side demands of the listening side.
#[derive(Debug)]
pub(crate) enum ServerVerifier {
    /// A certificate of a trusted CA for the host name that was dialled.
    HostName(Certificates),
    /// A node's certificate.
    Node(Arc<NodeVerifier>),
    /// Any certificate.
    Probe,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self {
            Self::HostName(certificates) => {
                certificates.reload_if_due();
                certificates.current().servers.verify_server_cert(leaf, intermediates, host, ocsp, now)
            }
            // Every node also dials, so its certificate is valid for client authentication.
            Self::Node(nodes) => {
                nodes.verify_client_cert(leaf, intermediates, now).map(|_| ServerCertVerified::assertion())
            }
            Self::Probe => Ok(ServerCertVerified::assertion()),
        }
    }

    signature_methods!();
}

//! The TLS configurations of the side that connects. The caller sets `alpn_protocols`.

use std::sync::Arc;

use rustls::client::{ResolvesClientCert, Resumption};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, ConfigBuilder, SignatureScheme, WantsVerifier};
use rustls_platform_verifier::BuilderVerifierExt;

use crate::certificates::Certificates;
use crate::material::PROVIDER;
use crate::verify::ServerVerifier;

impl Certificates {
    /// Trusts `ca.crt` alone, and shows `tls.crt` if there is one. It follows changes of the files by itself.
    pub fn client_config(&self) -> ClientConfig {
        self.client_config_with(ServerVerifier::HostName(self.clone()))
    }

    pub(crate) fn client_config_with(&self, verifier: ServerVerifier) -> ClientConfig {
        let mut config = tls13()
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_client_cert_resolver(Arc::new(CurrentCertificate(self.clone())));
        // A resumed session would skip the checks of expiry and revocation.
        config.resumption = Resumption::disabled();
        config
    }
}

/// Trusts the CAs of the operating system, and shows no certificate.
///
/// # Errors
/// The system has no CA certificates.
pub fn system_client_config() -> Result<ClientConfig, rustls::Error> {
    let builder =
        ClientConfig::builder_with_provider(PROVIDER.clone()).with_safe_default_protocol_versions()?;
    Ok(builder.with_platform_verifier()?.with_no_client_auth())
}

/// Accepts **any** server. It is only for health probes, which send no secret.
pub fn probe_client_config() -> ClientConfig {
    tls13()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(ServerVerifier::Probe))
        .with_no_client_auth()
}

fn tls13() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    ClientConfig::builder_with_provider(PROVIDER.clone())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("the provider supports TLS 1.3")
}

#[derive(Debug)]
struct CurrentCertificate(Certificates);

impl ResolvesClientCert for CurrentCertificate {
    fn resolve(&self, _issuers: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.0.reload_if_due();
        self.0.current().own.as_ref().map(|own| own.key.clone())
    }

    fn has_certs(&self) -> bool {
        self.0.current().own.is_some()
    }
}

//! The TLS configurations of the side that connects. The caller sets `alpn_protocols`.

use std::sync::Arc;

use rustls::client::{ResolvesClientCert, Resumption};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, SignatureScheme, WantsVerifier};
use rustls_platform_verifier::{BuilderVerifierExt, Verifier};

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

/// For a service outside the cluster: trusts the CAs of the operating system, and those that `ca.crt` has now.
///
/// Without any CA, every handshake fails.
pub fn service_client_config(certificates: Option<&Certificates>) -> ClientConfig {
    let own = certificates.and_then(|certificates| certificates.current().files.ca.certificates().ok());
    let builder = ClientConfig::builder_with_provider(PROVIDER.clone())
        .with_safe_default_protocol_versions()
        .expect("the provider supports the default versions");
    let builder = match Verifier::new_with_extra_roots(own.unwrap_or_default(), PROVIDER.clone()) {
        Ok(verifier) => builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier)),
        Err(_) => builder.with_root_certificates(RootCertStore::empty()),
    };
    builder.with_no_client_auth()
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

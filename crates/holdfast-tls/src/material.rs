//! Parses and validates the files of a folder.

use std::sync::{Arc, LazyLock};
use std::time::SystemTime;

use humantime::format_rfc3339_seconds;
use rustls::client::{WebPkiServerVerifier, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::UnixTime;
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::{Error, RootCertStore};

use crate::explain::{CHECK_CLOCKS, MAKE_NODE, RENEW, certificate_problem};
use crate::files::{Files, FolderError, PemFile};
use crate::identity::{Identity, Role, RoleNames, dns_names, system_time};

/// The cryptography of every configuration. The process-wide default of rustls is left to the application.
pub(crate) static PROVIDER: LazyLock<Arc<CryptoProvider>> =
    LazyLock::new(|| Arc::new(aws_lc_rs::default_provider()));

/// One valid state of a folder.
pub(crate) struct Material {
    pub(crate) files: Files,
    pub(crate) own: Option<OwnCertificate>,
    /// When the CA that issued `own` expires. If there is none: when the last CA does.
    pub(crate) ca_expires: SystemTime,
    /// Verifies a server's chain and host name.
    pub(crate) servers: Arc<WebPkiServerVerifier>,
    /// Verifies a client's chain. It also accepts a client without a certificate.
    pub(crate) clients: Arc<dyn ClientCertVerifier>,
    roots: Arc<RootCertStore>,
}

/// `tls.crt` with its key.
pub(crate) struct OwnCertificate {
    pub(crate) key: Arc<CertifiedKey>,
    pub(crate) identity: Identity,
    pub(crate) dns_names: Vec<String>,
    /// The issuer of the chain's last certificate, as DER.
    root_name: Vec<u8>,
}

impl Material {
    pub(crate) fn parse(files: Files, roles: &RoleNames) -> Result<Self, FolderError> {
        let own = files.own.as_ref().map(|(crt, key)| OwnCertificate::parse(crt, key, roles)).transpose()?;
        let mut roots = RootCertStore::empty();
        let mut relevant = (false, SystemTime::UNIX_EPOCH);
        for der in files.ca.certificates()? {
            let ca = files.ca.parse(&der)?;
            let is_issuer = own.as_ref().is_some_and(|own| own.root_name == ca.subject().as_raw());
            relevant = relevant.max((is_issuer, system_time(ca.validity().not_after)));
            roots.add(der.clone()).map_err(|_| files.ca.damaged())?;
        }
        let roots = Arc::new(roots);
        let lists = files.revoked.as_ref().map(PemFile::revocation_lists).transpose()?.unwrap_or_default();
        let unusable = |error| {
            let file = files.revoked.as_ref().unwrap_or(&files.ca);
            file.error(
                format!("cannot be used: {error}"),
                "Copy it again. A revocation list must be of version 2",
            )
        };
        // A CA that has revoked nothing needs no list.
        let servers = WebPkiServerVerifier::builder_with_provider(roots.clone(), PROVIDER.clone())
            .with_crls(lists.clone())
            .allow_unknown_revocation_status()
            .build()
            .map_err(unusable)?;
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), PROVIDER.clone())
            .with_crls(lists)
            .allow_unknown_revocation_status()
            .allow_unauthenticated()
            .build()
            .map_err(unusable)?;
        Ok(Self { files, own, ca_expires: relevant.1, servers, clients, roots })
    }

    /// Checks that peers and clients with the same `ca.crt` would accept this certificate as a node's.
    pub(crate) fn check_node(&self) -> Result<(), FolderError> {
        let (Some(own), Some((file, _))) = (&self.own, &self.files.own) else {
            return Err(self.files.ca.error("has no tls.crt and tls.key beside it", MAKE_NODE));
        };
        let Identity { role, name, .. } = &own.identity;
        if *role != Role::Node {
            return Err(
                file.error(format!("is the certificate of the {role} {name:?}, not of a node"), MAKE_NODE)
            );
        }
        self.verify_both_purposes(&own.key).map_err(|error| match (error, &self.files.revoked) {
            (Error::InvalidCertificate(error), _) => {
                let (problem, remedy) = certificate_problem(&error);
                file.error(problem, remedy)
            }
            (Error::InvalidCertRevocationList(_), Some(list)) => {
                list.error("is not signed by the CA that it names", "Copy it again")
            }
            _ => file.damaged(),
        })
    }

    fn verify_both_purposes(&self, own: &CertifiedKey) -> Result<(), Error> {
        let (leaf, intermediates, now) = (own.end_entity_cert()?, &own.cert[1..], UnixTime::now());
        self.clients.verify_client_cert(leaf, intermediates, now)?;
        let (leaf, algorithms) =
            (ParsedCertificate::try_from(leaf)?, PROVIDER.signature_verification_algorithms.all);
        verify_server_cert_signed_by_trust_anchor(&leaf, &self.roots, intermediates, now, algorithms)
    }
}

impl OwnCertificate {
    fn parse(crt: &PemFile, key: &PemFile, roles: &RoleNames) -> Result<Self, FolderError> {
        let chain = crt.certificates()?;
        let leaf = crt.parse(&chain[0])?;
        let identity = Identity::of(&leaf, roles);
        let (now, starts) = (SystemTime::now(), system_time(leaf.validity().not_before));
        if identity.expires < now {
            return Err(crt.error(format!("expired at {}", format_rfc3339_seconds(identity.expires)), RENEW));
        }
        if now < starts {
            return Err(
                crt.error(format!("is not valid before {}", format_rfc3339_seconds(starts)), CHECK_CLOCKS)
            );
        }
        let root_name = crt.parse(&chain[chain.len() - 1])?.issuer().as_raw().to_vec();
        let pair =
            CertifiedKey::from_der(chain.clone(), key.private_key()?, &PROVIDER).map_err(
                |error| match error {
                    Error::InconsistentKeys(_) => {
                        key.error("does not match tls.crt", "Copy both files from the same folder")
                    }
                    Error::InvalidCertificate(error) => {
                        let (problem, remedy) = certificate_problem(&error);
                        crt.error(problem, remedy)
                    }
                    _ => {
                        key.error("is not a usable key", "Use ECDSA, Ed25519, or RSA with at least 2048 bits")
                    }
                },
            )?;
        Ok(Self { key: Arc::new(pair), identity, dns_names: dns_names(&leaf), root_name })
    }
}

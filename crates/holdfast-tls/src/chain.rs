//! Certificates, and the chain from one of them to a trusted CA.

use std::fmt;
use std::time::SystemTime;

use rustls::CertificateError;
use rustls::pki_types::{CertificateDer, UnixTime};
use x509_parser::certificate::X509Certificate;
use x509_parser::x509::X509Name;

use crate::identity::{Identity, RoleNames, declared_role, system_time};

/// A certificate that can be parsed. It is not verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Certificate {
    pub(crate) der: CertificateDer<'static>,
    /// The name of its owner, as DER.
    pub(crate) subject: Vec<u8>,
    /// The name of its CA, as DER.
    pub(crate) issuer: Vec<u8>,
    /// Big-endian, without leading zeros.
    pub(crate) serial: Vec<u8>,
    pub(crate) from: SystemTime,
    pub(crate) until: SystemTime,
}

impl Certificate {
    /// Bytes after the certificate are ignored: OpenSSL keeps its trust settings there.
    pub(crate) fn parse(der: &[u8]) -> Option<Self> {
        let (rest, parsed) = x509_parser::parse_x509_certificate(der).ok()?;
        Some(Self {
            der: der[..der.len() - rest.len()].to_vec().into(),
            subject: parsed.subject().as_raw().to_vec(),
            issuer: parsed.issuer().as_raw().to_vec(),
            serial: parsed.serial.to_bytes_be(),
            from: system_time(parsed.validity().not_before),
            until: system_time(parsed.validity().not_after),
        })
    }

    pub(crate) fn x509(&self) -> X509Certificate<'_> {
        x509_parser::parse_x509_certificate(&self.der).expect("the certificate was parsed before").1
    }

    pub(crate) fn identity(&self, roles: &RoleNames) -> Identity {
        Identity::of(&self.x509(), roles)
    }

    pub(crate) fn name(&self) -> String {
        self.identity(&RoleNames::default()).name
    }

    pub(crate) fn issuer_name(&self) -> String {
        short_name(self.x509().issuer())
    }

    /// Whether this CA has signed the certificate.
    pub(crate) fn has_signed(&self, other: &Self) -> bool {
        other.issuer == self.subject && other.x509().verify_signature(Some(self.x509().public_key())).is_ok()
    }

    /// The error, if the certificate is not valid at this time.
    pub(crate) fn date_error(&self, now: SystemTime) -> Option<CertificateError> {
        let [time, not_before, not_after] = [now, self.from, self.until].map(unix_time);
        match (time < not_before, time > not_after) {
            (_, true) => Some(CertificateError::ExpiredContext { time, not_after }),
            (true, _) => Some(CertificateError::NotValidYetContext { time, not_before }),
            _ => None,
        }
    }
}

/// Like `operator "olga", serial 4F01`. The serial number has the form that `openssl` prints.
impl fmt::Display for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some((role, _)) = declared_role(&self.x509()) {
            write!(f, "{role} ")?;
        }
        write!(f, "{:?}, serial ", self.name().chars().take(100).collect::<String>())?;
        write!(f, "{:.40}", data_encoding::HEXUPPER.encode(&self.serial))
    }
}

/// The CAs above the first certificate of a chain, found by their names, from the nearest to the root.
///
/// A trusted CA is preferred to one in the chain, and of two with one name the one that lasts longer.
pub(crate) fn issuers<'a>(chain: &'a [Certificate], cas: &'a [Certificate]) -> Vec<&'a Certificate> {
    let mut path: Vec<_> = chain.first().into_iter().collect();
    while let Some(last) = path.last().filter(|last| last.issuer != last.subject) {
        let among = |candidates: &'a [Certificate]| {
            let named = candidates.iter().filter(|ca| ca.subject == last.issuer && !path.contains(ca));
            named.max_by_key(|ca| (ca.has_signed(last), ca.until))
        };
        let Some(issuer) = among(cas).or_else(|| among(chain)) else { break };
        path.push(issuer);
    }
    path.into_iter().skip(1).collect()
}

/// The common name, or the whole name if it has none.
pub(crate) fn short_name(name: &X509Name<'_>) -> String {
    name.iter_common_name()
        .find_map(|name| name.as_str().ok())
        .map_or_else(|| name.to_string(), str::to_owned)
}

pub(crate) fn unix_time(time: SystemTime) -> UnixTime {
    UnixTime::since_unix_epoch(time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default())
}

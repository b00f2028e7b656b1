//! Turns TLS errors into messages that name the certificate, the problem and the remedy.

use std::error::Error as StdError;
use std::io;
use std::time::{Duration, SystemTime};

use rustls::pki_types::UnixTime;
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, OtherError};

use crate::chain::Certificate;

const RENEW: &str = "Renew it with `holdfast certs renew`, and copy the directory again";
const CHECK_CLOCKS: &str = "Check the clocks of the machines";
pub(crate) const MAKE_NODE: &str =
    "Use a directory from `holdfast certs node`, or list the name from your own CA in `peer_names`";
pub(crate) const REFUSED_OURS: &str = "the other side rejected our certificate";
const REPLACE_CA: &str = "Replace that CA, and the certificates that it has issued";
const SAME_CA: &str =
    "Use directories (--certs) that were created with the same CA, or add the other CA to ca.crt";
const MAKE_NEW: &str = "Create a new certificate with `holdfast certs`";

/// Explains a refused TLS handshake, if that is the cause of `error`. The other side has then processed no request.
///
/// [`Handshake::explain`](crate::Handshake::explain) also names the certificate.
pub fn explain(error: &(dyn StdError + 'static)) -> Option<String> {
    match tls_cause(error)? {
        Error::InvalidCertificate(error) => {
            let (problem, remedy) = certificate_problem(error);
            Some(format!("the other side's certificate (its tls.crt) {problem}. {remedy}"))
        }
        Error::NoCertificatesPresented => {
            Some(format!("the other side presented no certificate. {MAKE_NODE}"))
        }
        Error::PeerIncompatible(_) | Error::AlertReceived(AlertDescription::ProtocolVersion) => Some(
            "the other side does not speak TLS 1.3 (or 1.2, at the Redis and Sentinel ports), or shares no algorithm. \
             Update its TLS library"
                .to_owned(),
        ),
        Error::AlertReceived(alert) => {
            let (problem, remedy) = alert_problem(*alert)?;
            Some(format!("{REFUSED_OURS} (tls.crt): it {problem}. {remedy}"))
        }
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            Some("the other side does not speak TLS. Use http://, or start the node with --certs. \
                 If the node already has certificates, check the port".to_owned())
        }
        _ => None,
    }
}

/// A certificate that is not accepted.
#[derive(Clone, Debug)]
pub(crate) struct Rejection {
    /// Decides the alert that the other side gets.
    pub(crate) error: CertificateError,
    /// The problem with the leaf certificate, as a phrase such as "has expired".
    pub(crate) problem: String,
    pub(crate) remedy: &'static str,
}

impl Rejection {
    /// Finds the certificate of the chain that an error of rustls is about.
    pub(crate) fn new(error: Error, chain: &[Certificate]) -> Self {
        let Error::InvalidCertificate(error) = error else {
            return Self::about(CertificateError::BadEncoding, None);
        };
        let culprit = chain.iter().position(|certificate| match &error {
            CertificateError::ExpiredContext { not_after, .. } => {
                certificate.until == system_time(*not_after)
            }
            CertificateError::NotValidYetContext { not_before, .. } => {
                certificate.from == system_time(*not_before)
            }
            _ => false,
        });
        let mut rejection = Self::about(error, culprit.filter(|at| *at > 0).map(|at| &chain[at]));
        if let (CertificateError::UnknownIssuer, Some(last)) = (&rejection.error, chain.last()) {
            rejection.problem += &format!(", but by {:?}", last.issuer_name());
        }
        rejection
    }

    /// Creates a rejection that blames `ca` if given, and otherwise the leaf certificate.
    pub(crate) fn about(error: CertificateError, ca: Option<&Certificate>) -> Self {
        let (problem, remedy) = certificate_problem(&error);
        let Some(ca) = ca else { return Self { error, problem, remedy } };
        let remedy = if remedy == CHECK_CLOCKS { remedy } else { REPLACE_CA };
        Self { error, problem: format!("depends on the CA {:?}, which {problem}", ca.name()), remedy }
    }
}

/// Formats the error message for a remote certificate that this side rejected.
pub(crate) fn other_side(leaf: &Certificate, Rejection { problem, remedy, .. }: &Rejection) -> String {
    format!("the other side's certificate (its tls.crt: {leaf}) {problem}. {remedy}")
}

pub(crate) fn tls_cause<'a>(mut error: &'a (dyn StdError + 'static)) -> Option<&'a Error> {
    loop {
        if let Some(cause) = error.downcast_ref() {
            return Some(cause);
        }
        // `io::Error::source` skips the error that it wraps.
        error = match error.downcast_ref::<io::Error>() {
            Some(error) => error.get_ref()?,
            None => error.source()?,
        };
    }
}

/// What is wrong with a certificate, as the predicate of a sentence, and what to do.
fn certificate_problem(error: &CertificateError) -> (String, &'static str) {
    match error {
        CertificateError::ExpiredContext { not_after, .. } => {
            (format!("expired at {}", date(*not_after)), RENEW)
        }
        CertificateError::Expired => ("has expired".to_owned(), RENEW),
        CertificateError::NotValidYetContext { not_before, .. } => {
            (format!("is not valid before {}", date(*not_before)), CHECK_CLOCKS)
        }
        CertificateError::Revoked => ("is revoked by revoked.crl".to_owned(), MAKE_NEW),
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            ("is not issued by a trusted CA (ca.crt)".to_owned(), SAME_CA)
        }
        CertificateError::NotValidForNameContext { expected, presented } => {
            let hosts: Vec<_> = presented.iter().filter_map(|name| host_in(name)).collect();
            (
                format!("is not valid for the host {}, only for [{}]", expected.to_str(), hosts.join(", ")),
                "Use one of those names, or reissue it with `holdfast certs node NAME --host HOST`",
            )
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => (
            "is not valid for this purpose".to_owned(),
            "A client certificate needs the extended key usage clientAuth, and a node certificate also needs serverAuth",
        ),
        CertificateError::ApplicationVerificationFailure => {
            ("is not a node's certificate".to_owned(), MAKE_NODE)
        }
        other => (malformation(other).to_owned(), MAKE_NEW),
    }
}

/// Describes problems that only occur in certificates created by other tools.
fn malformation(error: &CertificateError) -> &'static str {
    use webpki::Error as Pki;

    let cause = match error {
        CertificateError::Other(OtherError(cause)) => cause.downcast_ref::<Pki>(),
        _ => None,
    };
    match (error, cause) {
        (CertificateError::BadEncoding, _) => "is damaged, or is not an X.509 certificate",
        (CertificateError::NotValidForName, _) => "is not valid for this host",
        (CertificateError::NotValidYet, _) => "is not valid yet",
        (
            CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
            _,
        ) => "is signed with an algorithm that is not supported, such as SHA-1",
        (CertificateError::UnhandledCriticalExtension, _) | (_, Some(Pki::UnsupportedCriticalExtension)) => {
            "has a critical extension that is not supported"
        }
        (_, Some(Pki::CaUsedAsEndEntity)) => {
            "is a CA certificate (CA:TRUE): it is self-signed, or its chain is in the wrong order"
        }
        (_, Some(Pki::EndEntityUsedAsCa)) => {
            "is issued by a certificate that is not a CA (CA:TRUE is missing)"
        }
        (_, Some(Pki::UnsupportedCertVersion)) => "is not X.509 version 3: it needs extensions",
        (_, Some(Pki::PathLenConstraintViolated)) => "has more intermediate CAs than a CA above them allows",
        (_, Some(Pki::NameConstraintViolation)) => "has a name that its CA's name constraints do not allow",
        (_, Some(Pki::MaximumPathDepthExceeded | Pki::MaximumSignatureChecksExceeded)) => {
            "has a chain that is too long"
        }
        (_, Some(Pki::EmptyEkuExtension)) => "has an empty list of extended key usages",
        _ => "has a field or an extension that breaks the rules of X.509",
    }
}

pub(crate) fn alert_problem(alert: AlertDescription) -> Option<(&'static str, &'static str)> {
    Some(match alert {
        AlertDescription::CertificateExpired => ("has expired or is not valid yet", RENEW),
        AlertDescription::CertificateRevoked => ("is revoked", MAKE_NEW),
        AlertDescription::UnknownCA | AlertDescription::DecryptError => {
            ("is not issued by a CA that the other side trusts", SAME_CA)
        }
        AlertDescription::AccessDenied => {
            ("is not a node's certificate", "Clients use the client port, not the peer port")
        }
        AlertDescription::CertificateRequired => {
            ("is missing", "Clients use the client port, not the peer port")
        }
        AlertDescription::BadCertificate
        | AlertDescription::UnsupportedCertificate
        | AlertDescription::CertificateUnknown => {
            ("is not valid for this host or use, or is not trusted", "See the other side's log")
        }
        _ => return None,
    })
}

/// The host in `DnsName("n1")` or `IpAddress(10.0.0.1)`, as rustls lists a certificate's names.
fn host_in(name: &str) -> Option<&str> {
    let host = name.strip_prefix("DnsName(").or_else(|| name.strip_prefix("IpAddress("))?;
    Some(host.trim_matches(['"', ')']))
}

fn date(time: UnixTime) -> String {
    crate::timestamp::rfc_3339_seconds(system_time(time))
}

fn system_time(time: UnixTime) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(time.as_secs())
}

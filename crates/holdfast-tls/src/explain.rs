//! Turns TLS errors into messages that name the certificate, the problem and the remedy.

use std::error::Error as StdError;
use std::io;
use std::time::{Duration, SystemTime};

use rustls::pki_types::UnixTime;
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

pub(crate) const RENEW: &str = "Renew it with `holdfast certs renew`, and copy the folder again";
pub(crate) const CHECK_CLOCKS: &str = "Check the clocks of the machines";
pub(crate) const MAKE_NODE: &str =
    "Use a folder from `holdfast certs node`, or list the name from your own CA in `peer_names`";
const SAME_CA: &str = "Use folders (--certs) that were made with the same CA, or add the other CA to ca.crt";
const MAKE_NEW: &str = "Make a new one with `holdfast certs`";

/// Explains a refused TLS handshake, if that is the cause of `error`. The other side has then processed no request.
pub fn explain(error: &(dyn StdError + 'static)) -> Option<String> {
    match tls_cause(error)? {
        Error::InvalidCertificate(error) => {
            let (problem, remedy) = certificate_problem(error);
            Some(format!("the other side's certificate (its tls.crt) {problem}. {remedy}"))
        }
        Error::NoCertificatesPresented => {
            Some(format!("the other side has shown no certificate. {MAKE_NODE}"))
        }
        Error::PeerIncompatible(_) | Error::AlertReceived(AlertDescription::ProtocolVersion) => Some(
            "the other side does not speak TLS 1.3, or shares no algorithm. Update its TLS library"
                .to_owned(),
        ),
        Error::AlertReceived(alert) => {
            let (problem, remedy) = alert_problem(*alert)?;
            Some(format!(
                "the other side has refused this side's certificate (tls.crt): it {problem}. {remedy}"
            ))
        }
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            Some("the other side does not speak TLS. Use http://, or start the node with --certs".to_owned())
        }
        _ => None,
    }
}

fn tls_cause<'a>(mut error: &'a (dyn StdError + 'static)) -> Option<&'a Error> {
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
pub(crate) fn certificate_problem(error: &CertificateError) -> (String, &'static str) {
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
                "Use one of those names, or make it again with `holdfast certs node NAME --host HOST`",
            )
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => (
            "is not made for this use".to_owned(),
            "A client's needs the extended key usage clientAuth, a node's also serverAuth",
        ),
        CertificateError::ApplicationVerificationFailure => ("is not a node's".to_owned(), MAKE_NODE),
        other => (format!("is not valid: {other}"), MAKE_NEW),
    }
}

fn alert_problem(alert: AlertDescription) -> Option<(&'static str, &'static str)> {
    Some(match alert {
        AlertDescription::CertificateExpired => ("has expired or is not valid yet", RENEW),
        AlertDescription::CertificateRevoked => ("is revoked", MAKE_NEW),
        AlertDescription::UnknownCA | AlertDescription::DecryptError => {
            ("is not issued by a CA that the other side trusts", SAME_CA)
        }
        AlertDescription::AccessDenied => {
            ("is not a node's", "Clients use the client port, not the peer port")
        }
        AlertDescription::CertificateRequired => {
            ("is missing", "Clients use the client port, not the peer port")
        }
        AlertDescription::BadCertificate
        | AlertDescription::UnsupportedCertificate
        | AlertDescription::CertificateUnknown => {
            ("is not valid for this host or use", "See the other side's log")
        }
        _ => return None,
    })
}

/// The host in `DnsName("n1")` or `IpAddress(10.0.0.1)`, as rustls lists a certificate's names.
fn host_in(name: &str) -> Option<&str> {
    let host = name.strip_prefix("DnsName(").or_else(|| name.strip_prefix("IpAddress("))?;
    Some(host.trim_matches(['"', ')']))
}

fn date(time: UnixTime) -> humantime::Rfc3339Timestamp {
    humantime::format_rfc3339_seconds(SystemTime::UNIX_EPOCH + Duration::from_secs(time.as_secs()))
}

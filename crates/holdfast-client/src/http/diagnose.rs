//! Describes a failed connection without the internals of the HTTP library.
//!
//! The result is only a message. It never decides whether a request is retried or may have taken effect.

use std::error::Error;
use std::io::{self, ErrorKind};

use holdfast_tls::rustls::{self, CertificateError};

/// Describes which step failed. The CLI matches the start of this message to choose its advice.
pub(super) fn describe(error: &reqwest::Error) -> String {
    let root = causes(error).last().unwrap_or(error).to_string();
    // reqwest has no methods for these errors of hyper.
    let has_cause = |start: &str| causes(error).any(|cause| cause.to_string().starts_with(start));
    let is_closed = causes(error).any(is_closed) || has_cause("connection closed");
    if has_cause("invalid HTTP") {
        "the response is not HTTP".into()
    } else if is_closed && error.is_connect() {
        "the connection was closed or reset during the handshake; use http:// if the node has no TLS".into()
    } else if is_closed {
        "the connection was closed or reset before a complete response".into()
    } else if error.is_connect() && error.is_timeout() {
        "cannot connect: timed out".into()
    } else if error.is_connect() {
        format!("cannot connect: {root}")
    } else {
        root
    }
}

/// Explains a failed TLS handshake of a client that trusts only the system's CAs.
pub(super) fn explain_without_certificates(error: &reqwest::Error) -> Option<String> {
    match causes(error).find_map(|cause| cause.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)) => Some(
            "cannot verify the server's certificate: no certificate directory is configured, and the system does not trust \
             its issuer. Pass --certs DIR or set HOLDFAST_CERTS to a directory with the cluster's ca.crt. If the node \
             also accepts requests without TLS, you can write the endpoint as http://HOST:PORT"
                .into(),
        ),
        _ => holdfast_tls::explain(error),
    }
}

fn is_closed(cause: &(dyn Error + 'static)) -> bool {
    matches!(
        cause.downcast_ref().map(io::Error::kind),
        Some(ErrorKind::ConnectionReset | ErrorKind::BrokenPipe | ErrorKind::UnexpectedEof)
    )
}

pub(super) fn causes(error: &reqwest::Error) -> impl Iterator<Item = &(dyn Error + 'static)> {
    std::iter::successors(error.source(), |&cause| match cause.downcast_ref::<io::Error>() {
        // `io::Error::source` skips the error that it wraps.
        Some(wrapper) => wrapper.get_ref().map(|inner| inner as &(dyn Error + 'static)),
        None => cause.source(),
    })
}

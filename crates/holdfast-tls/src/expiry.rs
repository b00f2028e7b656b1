//! When the certificates in use expire, and from when that is worth a warning.

use std::time::{Duration, SystemTime};

use crate::chain::{Certificate, issuers};
use crate::files::{CA_CRT, TLS_CRT};

/// From this long before a certificate expires, `holdfast certs renew` renews it. No warning comes earlier.
pub const EXPIRY_WARNING: Duration = Duration::from_secs(30 * 86_400);

/// When a certificate in use expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// `ca.crt` or `tls.crt`.
    pub file: &'static str,
    /// The end of its validity.
    pub at: SystemTime,
    /// How long it is valid in all. For a CA it is at least the lifetime of the certificate that depends on it.
    pub lifetime: Duration,
    is_ca: bool,
}

impl Expiry {
    /// The expiries of a chain and of the CAs above it. Without a trusted CA above it, that of the last CA stands in.
    pub(crate) fn of_chain(chain: &[Certificate], cas: &[Certificate]) -> Vec<Self> {
        let lifetime = |of: &Certificate| of.until.duration_since(of.from).unwrap_or_default();
        let mut above = issuers(chain, cas);
        if !above.iter().any(|ca| cas.contains(ca)) {
            above.extend(cas.iter().max_by_key(|ca| ca.until));
        }
        let own = chain.first().map(|own| Self {
            file: TLS_CRT,
            at: own.until,
            lifetime: lifetime(own),
            is_ca: false,
        });
        let above = above.into_iter().map(|ca| Self {
            file: if cas.contains(ca) { CA_CRT } else { TLS_CRT },
            at: ca.until,
            lifetime: lifetime(ca).max(own.map_or(Duration::ZERO, |own| own.lifetime)),
            is_ca: true,
        });
        own.into_iter().chain(above).collect()
    }

    /// A warning in the last quarter of the lifetime. Tools that renew by themselves do so with a third or a half left.
    pub(crate) fn warning(&self, now: SystemTime) -> Option<String> {
        let when = match self.at.duration_since(now) {
            Ok(left) if left > EXPIRY_WARNING.min(self.lifetime / 4) => return None,
            Ok(left) => match left.as_secs().div_ceil(86_400) {
                0 | 1 => "ends within a day".to_owned(),
                days => format!("ends in {days} days"),
            },
            Err(_) => "has expired".to_owned(),
        };
        let (what, remedy) = match (self.is_ca, self.file) {
            (false, _) => (TLS_CRT, "Run `holdfast certs renew`, and copy the folder here"),
            (true, TLS_CRT) => ("an intermediate CA in tls.crt", "Get a new chain from your CA"),
            (true, _) => (CA_CRT, "Replace the CA"),
        };
        Some(format!("{what} {when}, at {}. {remedy}", humantime::format_rfc3339_seconds(self.at)))
    }
}

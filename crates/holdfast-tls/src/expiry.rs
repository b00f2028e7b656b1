//! Certificate expiry times and warning thresholds.

use std::time::{Duration, SystemTime};

use crate::chain::{Certificate, issuers};
use crate::files::{CA_CRT, TLS_CRT};
use crate::timestamp::rfc_3339_seconds;

/// From this long before a certificate expires, `holdfast certs renew` renews it. No warning comes earlier.
pub const EXPIRY_WARNING: Duration = Duration::from_secs(30 * 86_400);
/// The earliest point before expiry at which renewal is considered urgent.
const EXPIRY_URGENT: Duration = Duration::from_secs(7 * 86_400);

/// When a certificate in use expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// `ca.crt` or `tls.crt`.
    pub file: &'static str,
    /// The end of its validity.
    pub at: SystemTime,
    /// The total validity period. For a CA, this is at least the lifetime of the leaf certificate.
    pub lifetime: Duration,
    is_ca: bool,
}

impl Expiry {
    /// The expiry of the first certificate of a chain.
    pub(crate) fn of_leaf(leaf: &Certificate) -> Self {
        Self { file: TLS_CRT, at: leaf.until, lifetime: lifetime(leaf), is_ca: false }
    }

    /// Returns the expiries of a leaf and its issuers. If no issuer is trusted, adds the trusted CA that expires last.
    pub(crate) fn of_chain(chain: &[Certificate], cas: &[Certificate]) -> Vec<Self> {
        let mut above = issuers(chain, cas);
        if !above.iter().any(|ca| cas.contains(ca)) {
            above.extend(cas.iter().max_by_key(|ca| ca.until));
        }
        let own = chain.first().map(Self::of_leaf);
        let above = above.into_iter().map(|ca| Self {
            file: if cas.contains(ca) { CA_CRT } else { TLS_CRT },
            at: ca.until,
            lifetime: lifetime(ca).max(own.map_or(Duration::ZERO, |own| own.lifetime)),
            is_ca: true,
        });
        own.into_iter().chain(above).collect()
    }

    /// Whether the certificate is in both the last quarter of its lifetime and its last 30 days. Automatic renewal
    /// tools act earlier, with a third or half of the lifetime left.
    pub fn is_near(&self, now: SystemTime) -> bool {
        now + EXPIRY_WARNING.min(self.lifetime / 4) >= self.at
    }

    /// Whether the certificate is in both the last tenth of its lifetime and its last week.
    pub fn is_urgent(&self, now: SystemTime) -> bool {
        now + EXPIRY_URGENT.min(self.lifetime / 10) >= self.at
    }

    pub(crate) fn warning(&self, now: SystemTime) -> Option<String> {
        let when = match self.at.duration_since(now) {
            Ok(_) if !self.is_near(now) => return None,
            Ok(left) => match left.as_secs().div_ceil(86_400) {
                0 | 1 => "expires within a day".to_owned(),
                days => format!("expires in {days} days"),
            },
            Err(_) => "has expired".to_owned(),
        };
        let (what, remedy) = match (self.is_ca, self.file) {
            (false, _) => (TLS_CRT, "Run `holdfast certs renew`, and copy the directory here"),
            (true, TLS_CRT) => ("an intermediate CA in tls.crt", "Get a new chain from your CA"),
            (true, _) => (CA_CRT, "Replace the CA"),
        };
        Some(format!("{what} {when}, at {}. {remedy}", rfc_3339_seconds(self.at)))
    }
}

fn lifetime(of: &Certificate) -> Duration {
    of.until.duration_since(of.from).unwrap_or_default()
}

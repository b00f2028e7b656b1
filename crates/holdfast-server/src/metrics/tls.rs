//! Metrics of certificates and of handshakes at the client port.

use std::fmt;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::UNIX_EPOCH;

use holdfast_tls::Certificates;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use holdfast_service::MetricWriter;

#[derive(Debug, Default)]
pub(crate) struct TlsMetrics {
    certificates: Option<Certificates>,
    pub(crate) queued: AtomicU64,
    pub(crate) completed: AtomicU64,
    pub(crate) failed: AtomicU64,
}

impl TlsMetrics {
    pub(crate) fn new(certificates: Option<Certificates>) -> Self {
        Self { certificates, ..Self::default() }
    }
}

impl Collector for TlsMetrics {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut out = MetricWriter(encoder);
        let expiries = self.certificates.iter().flat_map(Certificates::expiries).map(|expiry| {
            ([("file", expiry.file)], expiry.at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs())
        });
        let help = "When a certificate in use expires, in seconds since 1970.";
        out.gauges("holdfast_certificate_expires_timestamp_seconds", help, expiries)?;
        let lifetimes = self.certificates.iter().flat_map(Certificates::expiries);
        let lifetimes = lifetimes.map(|expiry| ([("file", expiry.file)], expiry.lifetime.as_secs()));
        let help = "Total validity period of a certificate in use, in seconds.";
        out.gauges("holdfast_certificate_lifetime_seconds", help, lifetimes)?;
        let revoked = self.certificates.as_ref().map_or(0, Certificates::revoked_count);
        out.gauge(
            "holdfast_certificates_revoked",
            "Revoked certificates known to this node.",
            revoked as u64,
        )?;
        let is_broken = self.certificates.as_ref().and_then(Certificates::reload_error).is_some();
        let help = "1 while the certificate directory is invalid and the previous files stay in use.";
        out.gauge("holdfast_certificate_reload_failed", help, u64::from(is_broken))?;
        let help = "TLS handshakes of clients that are waiting for a thread.";
        out.gauge("holdfast_tls_handshakes_queued", help, self.queued.load(Relaxed))?;
        let handshakes = [("completed", &self.completed), ("failed", &self.failed)]
            .map(|(outcome, count)| ([("outcome", outcome)], count.load(Relaxed)));
        out.counters("holdfast_tls_handshakes", "TLS handshakes at the client port.", handshakes)
    }
}

//! How a node's ports are secured: its certificates, their reloading, and the warnings about them.

mod expiring_clients;
mod queue_wait;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use holdfast_service::node::{CheckKind, Warning};
use holdfast_tls::{CHECK_INTERVAL, Certificates, NodeTls, TlsMode};

pub(crate) use self::expiring_clients::ExpiringClients;
pub(crate) use self::queue_wait::QueueWait;
use crate::metrics::TlsMetrics;

/// How many different refusals are logged within [`LOG_INTERVAL`]. All are counted.
const LOGGED_REFUSALS_MAX: usize = 20;
/// The same refusal or warning is logged once within this time.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The TLS state of a node, with or without certificates.
#[derive(Debug)]
pub(crate) struct Transport {
    pub(crate) tls: Option<NodeTls>,
    pub(crate) metrics: Arc<TlsMetrics>,
    pub(crate) expiring_clients: ExpiringClients,
    /// An address of the node that other machines can reach.
    pub(crate) exposed: Option<SocketAddr>,
    logged_refusals: Mutex<Vec<(Instant, String)>>,
}

impl Transport {
    pub(crate) fn new(tls: Option<NodeTls>, bound: &[SocketAddr]) -> Self {
        Self {
            metrics: Arc::new(TlsMetrics::new(tls.as_ref().map(|tls| tls.certificates().clone()))),
            tls,
            expiring_clients: ExpiringClients::default(),
            exposed: bound.iter().copied().find(|address| !address.ip().to_canonical().is_loopback()),
            logged_refusals: Mutex::default(),
        }
    }

    /// None if the node has no certificates.
    pub(crate) fn mode(&self) -> Option<TlsMode> {
        self.tls.as_ref().map(NodeTls::mode)
    }

    pub(crate) fn certificates(&self) -> Option<&Certificates> {
        self.tls.as_ref().map(NodeTls::certificates)
    }

    /// Reloads the certificates regularly.
    pub(crate) async fn watch_certificates(self: Arc<Self>) -> Infallible {
        let Some(certificates) = self.certificates() else { std::future::pending().await };
        tracing::info!(folder = %certificates.directory().display(), revoked = certificates.revoked_count(), "certificates loaded");
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            reload_certificates(certificates).await;
        }
    }

    pub(crate) fn handshake_failed(&self, client: Option<SocketAddr>, reason: Option<String>) {
        self.metrics.failed.fetch_add(1, Relaxed);
        let Some(reason) = reason else { return };
        let mut logged = self.logged_refusals.lock().unwrap_or_else(PoisonError::into_inner);
        logged.retain(|(at, _)| at.elapsed() < LOG_INTERVAL);
        if logged.len() < LOGGED_REFUSALS_MAX && logged.iter().all(|(_, known)| *known != reason) {
            logged.push((Instant::now(), reason.clone()));
            tracing::warn!(client = client.map(|address| address.to_string()), "client connection: {reason}");
        }
    }

    pub(crate) fn warnings(&self) -> Vec<Warning> {
        let now = SystemTime::now();
        let mut warnings = Warning::of([
            (CheckKind::ClientCertificates, self.expiring_clients.warning(now)),
            (CheckKind::Plain, self.plain_warning()),
        ]);
        warnings.extend(self.certificates().and_then(|certificates| certificate_warning(certificates, now)));
        warnings
    }

    fn plain_warning(&self) -> Option<String> {
        match self.mode() {
            None => self.exposed.map(|address| {
                format!(
                    "this node listens on {address} without TLS: anyone who can reach its ports can read and change \
                     everything. Create certificates with `holdfast certs`, and start the node with --certs"
                )
            }),
            Some(TlsMode::Both) => Some(
                "this node accepts plain connections as well as TLS. `holdfast cluster status` lists the callers that \
                 still use them. When none are left, set tls = \"only\""
                    .to_owned(),
            ),
            Some(TlsMode::Only) => None,
        }
    }
}

/// Reads a node's certificate directory again, and logs what has changed.
pub async fn reload_certificates(certificates: &Certificates) {
    let (known_error, generation) = (certificates.reload_error(), certificates.generation());
    let shared = certificates.clone();
    let reloaded = tokio::task::spawn_blocking(move || shared.reload()).await;
    // Some files may have been reloaded even if others are invalid.
    if certificates.generation() != generation {
        let revoked = certificates.revoked_count();
        tracing::info!(folder = %certificates.directory().display(), revoked, "certificates reloaded");
    }
    if let Ok(Err(error)) = reloaded
        && known_error.as_ref() != Some(&error)
    {
        tracing::warn!("the previous certificates stay in use: {error}");
    }
}

/// Combines all problems with the node's certificates into one warning, under the most severe failed check.
fn certificate_warning(certificates: &Certificates, now: SystemTime) -> Option<Warning> {
    let error = certificates.reload_error();
    let expiries = certificates.expiries();
    let about = match error {
        Some(_) => CheckKind::CertificateFiles,
        None if expiries.iter().any(|expiry| expiry.at < now) => CheckKind::CertificateExpired,
        None if expiries.iter().any(|expiry| expiry.is_urgent(now)) => CheckKind::CertificateEnding,
        None => CheckKind::Certificates,
    };
    let mut all = certificates.expiry_warnings(now);
    all.extend(error.map(|error| {
        format!("the previous files stay in use: {error}. Fix the certificate directory before restarting")
    }));
    (!all.is_empty()).then(|| Warning { about, detail: all.join("; ") })
}

#[cfg(test)]
pub(crate) mod tests {
    use holdfast_tls::{Authority, RoleNames, Subject, Validity};
    use tempfile::TempDir;

    use super::*;

    /// The certificates of a node with a new CA, and their directory.
    pub(crate) fn node_tls() -> (NodeTls, TempDir) {
        let directory = TempDir::new().unwrap();
        let node = directory.path().join("node");
        let ca = Authority::create(directory.path(), Validity::days(100)).unwrap();
        ca.issue(&Subject::node("node", &[]).unwrap(), Validity::days(50), &node).unwrap();
        (NodeTls::open(&node, TlsMode::Both, RoleNames::default()).unwrap(), directory)
    }

    #[test]
    fn a_node_without_certificates_warns_if_either_port_is_not_on_loopback() {
        for (bound, count) in [
            (["127.0.0.2:1", "[::1]:2"], 0),
            (["[::]:1", "127.0.0.1:2"], 1),
            (["127.0.0.1:1", "10.0.0.1:2"], 1),
        ] {
            let transport = Transport::new(None, &bound.map(|address| address.parse().unwrap()));
            assert_eq!(transport.warnings().len(), count, "{bound:?}");
        }
    }
}

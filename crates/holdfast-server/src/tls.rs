//! How a node's ports are secured: its certificates, their reloading, and the warnings about them.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use holdfast_replica::requests::Warning;
use holdfast_tls::{CA_CRT, Certificates, EXPIRY_WARNING, Expiry, NodeTls, TlsMode, explain};

use crate::metrics::TlsMetrics;

/// The subjects of the warnings that this module reports.
pub(crate) const ABOUT: [&str; 2] = ["certificates", "plain"];
const RELOAD_INTERVAL: Duration = Duration::from_secs(2);
/// At most one refused handshake is logged within this time. All are counted.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The TLS state of a node, with or without certificates.
#[derive(Debug)]
pub(crate) struct Transport {
    pub(crate) tls: Option<NodeTls>,
    pub(crate) metrics: Arc<TlsMetrics>,
    /// An address of the node that other machines can reach.
    exposed: Option<SocketAddr>,
    refusal_logged_at: Mutex<Option<Instant>>,
}

impl Transport {
    pub(crate) fn new(tls: Option<NodeTls>, bound: &[SocketAddr]) -> Self {
        Self {
            metrics: Arc::new(TlsMetrics::new(tls.as_ref().map(|tls| tls.certificates().clone()))),
            tls,
            exposed: bound.iter().copied().find(|address| !address.ip().to_canonical().is_loopback()),
            refusal_logged_at: Mutex::default(),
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
        let Some(certificates) = self.certificates() else { return std::future::pending().await };
        loop {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            reload_certificates(certificates).await;
        }
    }

    pub(crate) fn handshake_failed(&self, client: Option<SocketAddr>, error: &io::Error) {
        self.metrics.failed.fetch_add(1, Relaxed);
        let Some(reason) = explain(error) else { return };
        let mut logged_at = self.refusal_logged_at.lock().unwrap_or_else(PoisonError::into_inner);
        if logged_at.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
            *logged_at = Some(Instant::now());
            tracing::warn!(client = client.map(|address| address.to_string()), "client connection: {reason}");
        }
    }

    pub(crate) fn warnings(&self) -> impl Iterator<Item = Warning> + use<> {
        let found =
            ABOUT.into_iter().zip([self.certificates().and_then(certificate_warning), self.plain_warning()]);
        found.filter_map(|(about, detail)| Some(Warning { about, detail: detail? }))
    }

    fn plain_warning(&self) -> Option<String> {
        match self.mode() {
            None => self.exposed.map(|address| {
                format!(
                    "this node listens on {address} without TLS: whoever reaches its ports can read and change \
                     everything. Make certificates with `holdfast certs`, and start it with --certs"
                )
            }),
            Some(TlsMode::Both) => Some(
                "this node takes plain connections beside TLS. `holdfast cluster status` lists who still makes them. \
                 When nobody does, set tls = \"only\""
                    .to_owned(),
            ),
            Some(TlsMode::Only) => None,
        }
    }
}

/// Reads a node's certificate folder again, and logs what has changed.
pub async fn reload_certificates(certificates: &Certificates) {
    let (known_error, shared) = (certificates.reload_error(), certificates.clone());
    match tokio::task::spawn_blocking(move || shared.reload()).await {
        Ok(Ok(true)) => tracing::info!(folder = %certificates.folder().display(), "certificates reloaded"),
        Ok(Err(error)) if known_error.as_ref() != Some(&error) => {
            tracing::warn!("the previous certificates stay in use: {error}");
        }
        _ => {}
    }
}

fn certificate_warning(certificates: &Certificates) -> Option<String> {
    let broken = certificates.reload_error().map(|error| format!("the previous files stay in use: {error}"));
    let expiring =
        certificates.expiries().into_iter().filter_map(|expiry| expiry_warning(expiry, SystemTime::now()));
    let all: Vec<_> = expiring.chain(broken).collect();
    (!all.is_empty()).then(|| all.join("; "))
}

fn expiry_warning(Expiry { file, at }: Expiry, now: SystemTime) -> Option<String> {
    let when = match at.duration_since(now) {
        Ok(left) if left > EXPIRY_WARNING => return None,
        Ok(left) => match left.as_secs().div_ceil(86_400) {
            0 | 1 => "ends within a day".to_owned(),
            days => format!("ends in {days} days"),
        },
        Err(_) => "has expired".to_owned(),
    };
    let remedy = if file == CA_CRT {
        "Replace the CA"
    } else {
        "Run `holdfast certs renew`, and copy the folder here"
    };
    Some(format!("{file} {when}, at {}. {remedy}", humantime::format_rfc3339_seconds(at)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_warned_of_from_30_days_before_it_expires() {
        let day = |number: u64| SystemTime::UNIX_EPOCH + Duration::from_secs(number * 86_400);
        let warning = |today| expiry_warning(Expiry { file: "tls.crt", at: day(31) }, day(today));
        assert_eq!(warning(0), None);
        for (today, start) in
            [(1, "tls.crt ends in 30 days"), (30, "tls.crt ends within"), (32, "tls.crt has expired")]
        {
            assert!(warning(today).unwrap().starts_with(start), "{today}");
        }
    }

    #[test]
    fn a_node_without_certificates_warns_if_either_port_is_not_on_loopback() {
        for (bound, count) in [
            (["127.0.0.2:1", "[::1]:2"], 0),
            (["[::]:1", "127.0.0.1:2"], 1),
            (["127.0.0.1:1", "10.0.0.1:2"], 1),
        ] {
            let transport = Transport::new(None, &bound.map(|address| address.parse().unwrap()));
            assert_eq!(transport.warnings().count(), count, "{bound:?}");
        }
    }
}

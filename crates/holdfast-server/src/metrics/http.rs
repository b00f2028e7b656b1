//! Metrics of HTTP requests. Counting a request takes a few atomic additions and no lock.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{array, fmt};

use holdfast_api::ErrorCode;
use holdfast_service::node::histogram::Distribution;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use super::connections::{ConnectionMetrics, GaugeGuard};
use holdfast_service::MetricWriter;

/// Upper bounds of the duration buckets, in seconds. The long ones are for attempts that wait.
const BOUNDS: [f64; 17] = [
    0.000_25,
    0.000_5,
    0.001,
    0.002_5,
    0.005,
    0.01,
    0.025,
    0.05,
    0.1,
    0.25,
    0.5,
    1.0,
    2.5,
    5.0,
    60.0,
    600.0,
    f64::INFINITY,
];
/// One for success, and one for each error code.
const CODES: usize = ErrorCode::ALL.len() + 1;

/// The counters of connections and requests.
#[derive(Debug, Default)]
pub(crate) struct HttpMetrics {
    pub(crate) connections: Arc<ConnectionMetrics>,
    routes: Mutex<BTreeMap<String, Arc<RouteMetrics>>>,
}

impl HttpMetrics {
    /// The counters of the route with this label, or of unknown paths. They are created on first use.
    pub(crate) fn route(&self, label: Option<&str>) -> Arc<RouteMetrics> {
        let mut routes = self.routes.lock().unwrap_or_else(PoisonError::into_inner);
        routes.entry(label.unwrap_or("none").into()).or_default().clone()
    }
}

/// The counters of one route.
#[derive(Debug)]
pub(crate) struct RouteMetrics {
    in_flight: AtomicU64,
    responses: [AtomicU64; CODES],
    hung_up: AtomicU64,
    buckets: [AtomicU64; BOUNDS.len()],
    sum_us: AtomicU64,
}

impl Default for RouteMetrics {
    fn default() -> Self {
        Self {
            in_flight: AtomicU64::new(0),
            responses: array::from_fn(|_| AtomicU64::new(0)),
            hung_up: AtomicU64::new(0),
            buckets: Default::default(),
            sum_us: AtomicU64::new(0),
        }
    }
}

impl RouteMetrics {
    pub(crate) fn begin(&self) -> RequestCounter<'_> {
        RequestCounter { _in_flight: GaugeGuard::new(&self.in_flight), route: self, has_response: false }
    }

    /// Status, code and count of the successes, and of each error that has occurred.
    fn responses(&self) -> impl Iterator<Item = (String, &'static str, u64)> {
        let errors = ErrorCode::ALL.into_iter().filter_map(|code| {
            let count = self.responses[code as usize + 1].load(Relaxed);
            (count > 0).then(|| (code.status().to_string(), code.as_str(), count))
        });
        std::iter::once(("200".into(), "ok", self.responses[0].load(Relaxed))).chain(errors)
    }

    fn durations(&self) -> Distribution {
        let buckets = BOUNDS.into_iter().zip(self.buckets.iter().map(|count| count.load(Relaxed))).collect();
        Distribution { buckets, sum: Duration::from_micros(self.sum_us.load(Relaxed)).as_secs_f64() }
    }
}

/// A request in flight. If it is dropped without a response, the client has disconnected.
pub(crate) struct RequestCounter<'a> {
    _in_flight: GaugeGuard<'a>,
    route: &'a RouteMetrics,
    has_response: bool,
}

impl RequestCounter<'_> {
    /// Counts the response. No code means success.
    pub(crate) fn record_response(mut self, code: Option<ErrorCode>, took: Duration) {
        self.has_response = true;
        self.route.responses[code.map_or(0, |code| code as usize + 1)].fetch_add(1, Relaxed);
        let seconds = took.as_secs_f64();
        let bucket = BOUNDS.iter().position(|bound| seconds <= *bound).unwrap_or(BOUNDS.len() - 1);
        self.route.buckets[bucket].fetch_add(1, Relaxed);
        let us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.route.sum_us.fetch_add(us, Relaxed);
    }
}

impl Drop for RequestCounter<'_> {
    fn drop(&mut self) {
        if !self.has_response {
            self.route.hung_up.fetch_add(1, Relaxed);
        }
    }
}

impl Collector for HttpMetrics {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut out = MetricWriter(encoder);
        let routes = self.routes.lock().unwrap_or_else(PoisonError::into_inner);
        let in_flight: u64 = routes.values().map(|route| route.in_flight.load(Relaxed)).sum();
        out.gauge("holdfast_http_requests_in_flight", "Requests in flight.", in_flight)?;
        self.connections.encode(&mut out)?;

        let each = || routes.iter().map(|(label, route)| (("route", label.as_str()), route));
        let responses: Vec<_> =
            each().flat_map(|(label, route)| route.responses().map(move |row| (label, row))).collect();
        let responses = responses
            .iter()
            .map(|(label, (status, code, n))| ([*label, ("status", status), ("code", code)], *n));
        let help = "Completed requests by route, status and error code (ok for a success).";
        out.counters("holdfast_http_requests", help, responses)?;
        let hung_up = each().map(|(label, route)| ([label], route.hung_up.load(Relaxed)));
        let help = "Requests whose client disconnected before the response.";
        out.counters("holdfast_http_hung_up", help, hung_up)?;
        let durations = each().map(|(label, route)| ([label], route.durations()));
        let help = "Request latency, including time spent in a lock's queue, in seconds.";
        out.histograms("holdfast_http_request_duration_seconds", help, durations)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text_of(metrics: HttpMetrics) -> String {
        let mut registry = prometheus_client::registry::Registry::default();
        registry.register_collector(Box::new(Arc::new(metrics)));
        let mut text = String::new();
        prometheus_client::encoding::prometheus_text::encode(&mut text, &registry).unwrap();
        text
    }

    #[test]
    fn responses_are_counted_by_route_and_code() {
        let metrics = HttpMetrics::default();
        for code in ErrorCode::ALL {
            metrics
                .route(Some("/v1/locks/{name}/acquire"))
                .begin()
                .record_response(Some(code), Duration::from_millis(3));
        }
        metrics.route(None).begin().record_response(Some(ErrorCode::NotFound), Duration::ZERO);
        let text = text_of(metrics);
        let all = format!(
            "holdfast_http_request_duration_seconds_bucket{{route=\"/v1/locks/{{name}}/acquire\",le=\"0.005\"}} {}\n",
            ErrorCode::ALL.len()
        );
        for line in [
            all.as_str(),
            "holdfast_http_requests_total{route=\"/v1/locks/{name}/acquire\",status=\"409\",code=\"held\"} 1\n",
            "holdfast_http_requests_total{route=\"/v1/locks/{name}/acquire\",status=\"200\",code=\"ok\"} 0\n",
            "holdfast_http_requests_total{route=\"none\",status=\"404\",code=\"not_found\"} 1\n",
            "holdfast_http_request_duration_seconds_bucket{route=\"/v1/locks/{name}/acquire\",le=\"0.0025\"} 0\n",
            "holdfast_http_requests_in_flight 0\n",
        ] {
            assert!(text.contains(line), "{line}\n{text}");
        }
    }

    #[test]
    fn a_client_that_hangs_up_is_counted_and_no_longer_in_flight() {
        let metrics = HttpMetrics::default();
        drop(metrics.route(Some("/v1/locks/{name}")).begin());
        let text = text_of(metrics);
        assert!(text.contains("holdfast_http_hung_up_total{route=\"/v1/locks/{name}\"} 1\n"), "{text}");
        assert!(text.contains("holdfast_http_requests_in_flight 0\n"), "{text}");
    }
}

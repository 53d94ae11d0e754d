//! Prometheus metrics: a registry per service instance, and the HTTP metrics of every service.
//!
//! All series have the labels `service` and `instance`, because several instances may run in one process.
//! Requests are counted by route pattern, not by path: an id in a label would create one series per purchase.

mod format;
mod samples;

use std::{
    borrow::Cow,
    fmt,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric as _, text},
    metrics::{
        counter::{ConstCounter, Counter},
        family::Family,
        gauge::{ConstGauge, Gauge},
        histogram::Histogram,
    },
    registry::Registry,
};

pub(crate) use self::format::Format;
pub use self::samples::Sample;
use self::samples::Samples;

/// The names and values of the labels `service` and `instance`.
type InstanceLabels = [(Cow<'static, str>, Cow<'static, str>); 2];
type ReadSamples = dyn Fn() -> BoxFuture<'static, Vec<Sample>> + Send + Sync;

/// The metrics of one service instance. Cheap to clone.
#[derive(Clone)]
pub struct Metrics {
    labels: Arc<InstanceLabels>,
    registry: Arc<Mutex<Registry>>,
    /// Reads the values that the registry does not keep. It is called for each scrape.
    pub(crate) read_samples: Option<Arc<ReadSamples>>,
    requests: Family<RequestLabels, Counter>,
    duration: Family<RouteLabels, Histogram, fn() -> Histogram>,
    pub(crate) in_flight: Gauge,
    /// The requests that the concurrency limit has rejected.
    pub(crate) refused: Counter,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    method: String,
    route: String,
    status: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RouteLabels {
    method: String,
    route: String,
}

impl Metrics {
    /// Creates a registry with the metrics that every service has.
    pub fn new(service: &str, instance: &str) -> Self {
        let labels = [("service", service), ("instance", instance)];
        let labels: InstanceLabels = labels.map(|(name, value)| (name.into(), value.to_owned().into()));
        let mut registry = Registry::with_labels(labels.iter().cloned());

        let requests = Family::default();
        let duration = Family::new_with_constructor(latency_histogram as fn() -> Histogram);
        let in_flight = Gauge::default();
        let refused = Counter::default();
        registry.register("http_requests", "HTTP requests, by method, route and status", requests.clone());
        registry.register(
            "http_request_duration_seconds",
            "HTTP request latency, by method and route",
            duration.clone(),
        );
        registry.register(
            "http_requests_in_flight",
            "HTTP requests currently being served",
            in_flight.clone(),
        );
        registry.register(
            "http_requests_refused",
            "HTTP requests rejected by the concurrency limit",
            refused.clone(),
        );

        let start_time = ConstGauge::new(UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64());
        registry.register(
            "process_start_time_seconds",
            "Start time of this instance, in seconds since the Unix epoch",
            start_time,
        );
        registry.register_collector(Box::new(DroppedLines));

        let labels = Arc::new(labels);
        let registry = Arc::new(Mutex::new(registry));
        Self { labels, registry, read_samples: None, requests, duration, in_flight, refused }
    }

    /// Calls `add` with the registry, so that a service can register its own metrics.
    pub fn register(&self, add: impl FnOnce(&mut Registry)) {
        add(&mut self.registry.lock());
    }

    /// Returns the text that Prometheus scrapes: freshly read samples, and then the registry.
    pub(crate) async fn scrape(&self) -> String {
        let Some(read_samples) = &self.read_samples else { return self.encode() };
        let samples = Samples(read_samples().await);

        // A temporary registry gives the samples the instance's labels.
        let mut sample_registry = Registry::with_labels(self.labels.iter().cloned());
        sample_registry.register_collector(Box::new(samples));
        let mut body = String::new();
        // Unlike `text::encode`, this writes no `# EOF`, so the main registry can follow.
        text::encode_registry(&mut body, &sample_registry).expect("writing to a string cannot fail");
        body + self.encode().as_str()
    }

    /// Encodes the registry as OpenMetrics text.
    pub fn encode(&self) -> String {
        let registry = self.registry.lock();
        let mut body = String::new();
        text::encode(&mut body, &registry).expect("writing to a string cannot fail");
        body
    }

    /// Counts a request that was shed with 503 before it reached its handler. The latency histogram leaves it
    /// out, because instant rejections would hide how long the other requests take.
    pub fn count_shed(&self, method: &str, route: &str) {
        self.requests.get_or_create(&RequestLabels::new(method, route, 503)).inc();
    }

    /// Counts a handled request, and records its latency.
    pub(crate) fn observe(&self, method: &str, route: &str, status: u16, latency: Duration) {
        let labels = RequestLabels::new(method, route, status);
        self.requests.get_or_create(&labels).inc();
        let RequestLabels { method, route, .. } = labels;
        self.duration.get_or_create(&RouteLabels { method, route }).observe(latency.as_secs_f64());
    }
}

impl RequestLabels {
    /// Unusual methods share one label, or a client could exhaust memory by inventing new ones.
    fn new(method: &str, route: &str, status: u16) -> Self {
        let is_common = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"].contains(&method);
        let method = if is_common { method } else { "other" }.to_owned();
        Self { method, route: route.to_owned(), status }
    }
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Metrics").finish_non_exhaustive()
    }
}

/// Exports the number of dropped log lines. Instances in one process share a log, so they report the same
/// value.
#[derive(Debug)]
struct DroppedLines;

impl Collector for DroppedLines {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let lines = ConstCounter::new(kit_output::dropped_lines());
        let help = "Log lines dropped because they could not be written to stderr";
        lines.encode(encoder.encode_descriptor("log_lines_dropped", help, None, lines.metric_type())?)
    }
}

/// Creates a histogram for durations in seconds, from one millisecond to 30 seconds.
pub fn latency_histogram() -> Histogram {
    Histogram::new([0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn made_up_methods_are_counted_as_one() {
        let metrics = Metrics::new("test", "test-1");
        for method in ["GET", "A1", "A2", "get"] {
            metrics.observe(method, "/", 405, Duration::ZERO);
        }

        let text = metrics.encode();
        assert!(text.contains("method=\"GET\""), "{text}");
        assert!(text.contains("method=\"other\""), "{text}");
        assert!(!text.contains("A1"), "{text}");
        assert!(!text.contains("A2"), "{text}");
    }
}

//! [`RunStats`]: the statistics of `loadtest sale` or `loadtest run`.
//!
//! The terminal and all reports render this one value, which is the JSON report's `figures` field. A sale
//! takes its request counts and latencies from goose, and its ticket statistics from its own records and the
//! audit. A k6 script uses the same requests as its k6 summary.

mod baseline;
mod percentile;
mod text;
mod time_series;

use std::collections::BTreeMap;

use buyers::stats::mean;
use goose::metrics::{GooseMetrics, GooseRequestMetricAggregate};
use goose_k6::Recording;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use ticketing_types::audit::AuditReport;

pub(crate) use self::percentile::PercentileMethod;
pub(crate) use self::text::{Column, LABEL_WIDTH, TIME_TO_SOLD_OUT, TIME_TO_TICKET, count, rate, time};
pub(crate) use self::time_series::{Interval, Sample, TimeSeries};

/// The key in [`RequestStats::statuses`] for requests that got no response.
pub(crate) const STATUS_NO_RESPONSE: u16 = 0;

/// Everything that one run measured, and the settings that it ran with.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct RunStats {
    pub(crate) title: String,
    /// A prose description of the run's settings.
    pub(crate) settings: String,
    /// A sale's settings by name, for comparison with a baseline.
    #[serde(default)]
    pub(crate) options: BTreeMap<String, String>,
    /// The servers that received requests.
    pub(crate) hosts: Vec<String>,
    /// The run's duration, which is the denominator of every rate.
    pub(crate) seconds: f64,
    /// Present only for a sale.
    pub(crate) tickets: Option<TicketStats>,
    /// The latency of each response with a new ticket, for the thresholds of a sale.
    #[serde(skip)]
    pub(crate) ticket_latencies_ms: Vec<f64>,
    /// Requests that a stall prevented from being sent (coordinated omission). With `--co-mitigation`, goose
    /// estimates them and adds them to its own counts.
    pub(crate) prevented: u64,
    /// All requests together.
    pub(crate) total: RequestStats,
    /// The requests by their method and name.
    pub(crate) kinds: Vec<RequestStats>,
    /// A k6 script's own checks and metrics.
    #[serde(default)]
    pub(crate) script_checks: Vec<goose_k6::CheckResult>,
    #[serde(default)]
    pub(crate) custom_metrics: Vec<goose_k6::CustomMetric>,
    #[serde(rename = "course")]
    pub(crate) series: TimeSeries,
}

/// Counts the seats that the stock still lists as available although they are sold or held.
pub(crate) fn sold_but_offered(audit: &AuditReport) -> i64 {
    let free = (audit.capacity - audit.sold - audit.held).max(0);
    (audit.available - free).max(0)
}

/// A sale's ticket statistics.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct TicketStats {
    pub(crate) events: u32,
    /// Total capacity of all events.
    pub(crate) seats: i64,
    /// This and `oversold` come from the audit, and are `None` if it could not count them.
    pub(crate) sold: Option<i64>,
    pub(crate) oversold: Option<i64>,
    /// Sold seats that the stock still lists as available. Another buyer would get one of them.
    #[serde(default)]
    pub(crate) sold_but_offered: i64,
    /// The number of "sold out" responses.
    pub(crate) sold_out: i64,
    /// The number of events whose last seats were contested.
    pub(crate) contested: usize,
    /// Buyers who got a ticket and whose two clicks overlapped.
    #[serde(default)]
    pub(crate) double_clicks: usize,
    /// Extra charges according to the audit, or `None` if it could not count them.
    pub(crate) double_charged: Option<i64>,
    /// Latencies of responses with a new ticket. "Sold out" needs no payment and often no lock, so it is
    /// measured separately.
    pub(crate) ticket_ms: Option<Latencies>,
    pub(crate) sold_out_ms: Option<Latencies>,
}

/// Statistics for one method and request name, or the total over all of them.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct RequestStats {
    pub(crate) method: String,
    pub(crate) name: String,
    pub(crate) count: u64,
    pub(crate) errors: u64,
    pub(crate) per_s: f64,
    /// The latencies, if they are known.
    pub(crate) ms: Option<Latencies>,
    /// Statistics by HTTP status, or under [`STATUS_NO_RESPONSE`].
    pub(crate) statuses: BTreeMap<u16, StatusStats>,
    /// Error counts by message.
    pub(crate) causes: BTreeMap<String, u64>,
}

/// Statistics for the requests with one HTTP status.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct StatusStats {
    pub(crate) count: u64,
    pub(crate) avg_ms: f64,
    pub(crate) min_ms: f64,
    pub(crate) max_ms: f64,
}

/// With fewer samples, the 99th percentile by nearest rank is the maximum.
pub(crate) const P99_SAMPLES_MIN: usize = 100;

/// A latency distribution, in milliseconds.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Latencies {
    pub(crate) avg: f64,
    pub(crate) min: f64,
    pub(crate) p50: f64,
    pub(crate) p60: f64,
    pub(crate) p70: f64,
    pub(crate) p80: f64,
    pub(crate) p90: f64,
    pub(crate) p95: f64,
    pub(crate) p99: f64,
    pub(crate) max: f64,
}

impl RunStats {
    /// Converts goose's metrics, computing rates over `seconds`.
    pub(crate) fn from_goose(metrics: &GooseMetrics, seconds: f64) -> Self {
        let kinds = metrics.requests.values().map(|request| RequestStats::from_goose(request, metrics));
        let kinds: Vec<_> = kinds.collect();
        // goose cannot merge latencies across request kinds, but a sale has only one kind.
        let total_latencies = if kinds.len() == 1 { kinds[0].ms } else { None };
        let stats = Self::from_kinds(kinds, total_latencies, seconds);

        // These counters include the synthetic requests of `--co-mitigation`, and our total does not.
        let goose_total: usize =
            metrics.requests.values().map(|kind| kind.success_count + kind.fail_count).sum();
        Self { prevented: (goose_total as u64).saturating_sub(stats.total.count), ..stats }
    }

    /// Aggregates the requests that a k6 script recorded.
    pub(crate) fn from_script(recording: &Recording) -> Self {
        let percentiles = PercentileMethod::Interpolated;

        // The recording groups requests by method, name, status and error. Collect each group's latencies.
        let groups: Vec<_> = recording.groups().collect();
        let mut latencies_ms = vec![Vec::new(); groups.len()];
        for request in &recording.requests {
            latencies_ms[request.group as usize].push(request.ms);
        }

        // Merge the groups that share a method and a name.
        let mut kinds: BTreeMap<_, (RequestStats, Vec<f64>)> = BTreeMap::new();
        for (group, latencies_ms) in groups.iter().zip(latencies_ms) {
            let (kind, kind_latencies_ms) = kinds.entry((&group.method, &group.name)).or_default();
            let count = latencies_ms.len() as u64;
            kind.add(&RequestStats {
                count,
                errors: if group.error.is_some() { count } else { 0 },
                statuses: [(group.status, StatusStats::of(&latencies_ms))].into(),
                causes: group.error.iter().map(|error| (error.clone(), count)).collect(),
                ..RequestStats::default()
            });
            kind_latencies_ms.extend(latencies_ms);
        }
        let kinds = kinds.into_iter().map(|((method, name), (kind, latencies_ms))| RequestStats {
            method: method.clone(),
            name: name.clone(),
            ms: Latencies::of(latencies_ms, percentiles),
            ..kind
        });

        // The time series and the overall latencies cover all requests.
        let samples = recording.requests.iter().map(|request| Sample {
            at_s: request.at_s.into(),
            ms: request.ms,
            is_error: groups[request.group as usize].error.is_some(),
        });
        let seconds = recording.took.as_secs_f64();
        let total_latencies =
            Latencies::of(recording.requests.iter().map(|request| request.ms).collect(), percentiles);
        let series = TimeSeries::of(seconds, samples, &recording.vus, percentiles);
        Self {
            series,
            hosts: recording.hosts(),
            ..Self::from_kinds(kinds.collect(), total_latencies, seconds)
        }
    }

    /// Reads the statistics from a JSON report. Older reports have only goose's metrics, and no time series.
    pub(crate) fn from_report(report: &Value) -> Option<Self> {
        if let Ok(stats) = Self::deserialize(&report["figures"]) {
            return Some(stats);
        }

        let metrics = GooseMetrics::deserialize(&report["raw_metrics"]).ok()?;
        let title = "A load test with goose".to_owned();
        let stats = Self::from_goose(&metrics, metrics.duration as f64);

        // An older report may already have corrected rates, so derive the duration from its total request
        // rate.
        let total = report["raw_request_metrics"].as_array().and_then(|rows| rows.last());
        let per_s = total.and_then(|row| row["requests_per_second"].as_f64()).filter(|per_s| *per_s > 0.0);
        let seconds = per_s.map_or(stats.seconds, |per_s| stats.total.count as f64 / per_s);
        Some(Self { title, ..Self::from_goose(&metrics, seconds) })
    }

    /// Whether the rates are exact enough to compare. Older reports, which have no time series, divided by
    /// whole seconds.
    pub(crate) fn has_exact_rates(&self) -> bool {
        !self.series.intervals.is_empty()
    }

    /// Sums up the request kinds, and computes all rates. Percentiles cannot be summed, so the caller
    /// provides `total_latencies`.
    fn from_kinds(mut kinds: Vec<RequestStats>, total_latencies: Option<Latencies>, seconds: f64) -> Self {
        kinds.sort_by(|a, b| (&a.name, &a.method).cmp(&(&b.name, &b.method)));
        let mut total = RequestStats { ms: total_latencies, ..RequestStats::default() };
        for kind in &kinds {
            total.add(kind);
        }
        for requests in kinds.iter_mut().chain([&mut total]) {
            requests.per_s = per_second(requests.count, seconds);
        }
        Self { seconds, total, kinds, ..Self::default() }
    }

    /// Looks up statistics by method and name. An empty method selects the total.
    pub(crate) fn requests(&self, method: &str, name: &str) -> Option<&RequestStats> {
        let kind = self.kinds.iter().find(|kind| kind.method == method && kind.name == name);
        if kind.is_none() && method.is_empty() {
            return Some(&self.total);
        }
        kind
    }
}

impl RequestStats {
    /// Converts one request kind. [`RunStats::from_kinds`] fills in the rate.
    fn from_goose(request: &GooseRequestMetricAggregate, metrics: &GooseMetrics) -> Self {
        let method = request.method_label();
        let timings = &request.raw_data;
        let causes = metrics
            .errors
            .values()
            .filter(|error| error.method_label() == method && error.name == request.path);
        let mut causes: BTreeMap<_, _> =
            causes.map(|error| (error.error.clone(), error.occurrences as u64)).collect();
        // Older reports also list expected responses as errors, so discard a list that does not add up.
        if causes.values().sum::<u64>() != request.fail_count as u64 {
            causes.clear();
        }

        let ms = |us: u64| us as f64 / 1000.0;
        let percentile = |percent: f64| match percent {
            0.0 => ms(timings.minimum_time_us),
            percent => ms(timings.percentile_us((percent / 100.0) as f32)),
        };
        let mut statuses = BTreeMap::new();
        for (&code, timing) in &request.status_code_timings {
            let status = StatusStats {
                count: timing.count as u64,
                avg_ms: ms(timing.total_time_us) / timing.count.max(1) as f64,
                min_ms: ms(timing.min_time_us),
                max_ms: ms(timing.max_time_us),
            };
            statuses.insert(code, status);
        }

        Self {
            method: method.to_owned(),
            name: request.path.clone(),
            count: timings.counter as u64,
            errors: request.fail_count as u64,
            per_s: 0.0,
            ms: (timings.counter > 0).then(|| Latencies::new(timings.average_ms(), percentile)),
            statuses,
            causes,
        }
    }

    /// Adds the counts of `other`, leaving `per_s` and `ms` unchanged.
    fn add(&mut self, other: &Self) {
        self.count += other.count;
        self.errors += other.errors;
        for (&status, other) in &other.statuses {
            self.statuses.entry(status).and_modify(|stats| stats.add(other)).or_insert(*other);
        }
        for (cause, count) in &other.causes {
            *self.causes.entry(cause.clone()).or_default() += count;
        }
    }
}

impl StatusStats {
    fn of(latencies_ms: &[f64]) -> Self {
        Self {
            count: latencies_ms.len() as u64,
            avg_ms: latencies_ms.iter().sum::<f64>() / latencies_ms.len() as f64,
            min_ms: latencies_ms.iter().copied().fold(f64::INFINITY, f64::min),
            max_ms: latencies_ms.iter().copied().fold(0.0, f64::max),
        }
    }

    fn add(&mut self, other: &Self) {
        let sum_ms = self.avg_ms * self.count as f64 + other.avg_ms * other.count as f64;
        self.count += other.count;
        self.avg_ms = sum_ms / self.count as f64;
        self.min_ms = self.min_ms.min(other.min_ms);
        self.max_ms = self.max_ms.max(other.max_ms);
    }
}

impl Latencies {
    /// Summarizes the samples, or returns `None` if there are none.
    pub(crate) fn of(mut latencies_ms: Vec<f64>, method: PercentileMethod) -> Option<Self> {
        let avg = mean(&latencies_ms)?;
        Some(Self::new(avg, |percent| method.percentile(&mut latencies_ms, percent).unwrap_or_default()))
    }

    fn new(avg: f64, mut percentile: impl FnMut(f64) -> f64) -> Self {
        Self {
            avg,
            min: percentile(0.0),
            p50: percentile(50.0),
            p60: percentile(60.0),
            p70: percentile(70.0),
            p80: percentile(80.0),
            p90: percentile(90.0),
            p95: percentile(95.0),
            p99: percentile(99.0),
            max: percentile(100.0),
        }
    }
}

/// Returns the rate, or 0 if the duration is zero.
pub(crate) fn per_second(count: u64, seconds: f64) -> f64 {
    if seconds > 0.0 { count as f64 / seconds } else { 0.0 }
}

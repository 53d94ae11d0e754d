//! [`Figures`]: what a run of `sale` or `run` has measured.
//!
//! The terminal and each report show this one value, and the JSON report has it as the field `figures`. A
//! sale takes the counts and times of all requests from goose, and those of its tickets from its own records.
//! A k6 script takes them from the requests of its summary.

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

pub(crate) use self::percentile::PercentileMethod;
pub(crate) use self::text::{Column, LABEL_WIDTH, TIME_TO_SOLD_OUT, TIME_TO_TICKET, count, rate, time};
pub(crate) use self::time_series::{Course, Interval, Sample};

/// The figures of a run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Figures {
    pub(crate) title: String,
    /// The settings of the run, in sentences.
    pub(crate) settings: String,
    /// The settings of a sale by their names, to compare it with another one.
    #[serde(default)]
    pub(crate) options: BTreeMap<String, String>,
    /// The servers that have got requests.
    pub(crate) hosts: Vec<String>,
    /// The time that each rate is divided by.
    pub(crate) seconds: f64,
    /// Only a sale has these.
    pub(crate) tickets: Option<Tickets>,
    /// The latency of each response with a new ticket, for the thresholds of a sale.
    #[serde(skip)]
    pub(crate) ticket_latencies_ms: Vec<f64>,
    /// Requests that `--co-mitigation` has added to the counts of goose, because a stalled shop has prevented
    /// them.
    pub(crate) prevented: u64,
    /// All requests together.
    pub(crate) total: Requests,
    /// The requests by their method and name.
    pub(crate) kinds: Vec<Requests>,
    pub(crate) course: Course,
}

/// What a sale has sold.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Tickets {
    pub(crate) events: u32,
    /// Of all events together.
    pub(crate) seats: i64,
    /// This and `oversold` are those of the audit. `None` if it could not count.
    pub(crate) sold: Option<i64>,
    pub(crate) oversold: Option<i64>,
    /// Seats that the stock still offers although they are sold. A further buyer would get one of them.
    #[serde(default)]
    pub(crate) sold_but_offered: i64,
    /// Answers "sold out".
    pub(crate) sold_out: i64,
    /// Events at whose last seats buyers have competed.
    pub(crate) contested: usize,
    /// Buyers who have sent two clicks at the same moment, and have got a ticket.
    #[serde(default)]
    pub(crate) double_clicks: usize,
    /// The charges too many, as the audit has counted them. `None` if it could not count.
    pub(crate) double_charged: Option<i64>,
    /// The times of the answers with a new ticket. "Sold out" needs no payment and often no lock, so it has
    /// its own.
    pub(crate) ticket_ms: Option<Times>,
    pub(crate) sold_out_ms: Option<Times>,
}

/// The requests of one kind, or of all kinds.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Requests {
    pub(crate) method: String,
    pub(crate) name: String,
    pub(crate) count: u64,
    pub(crate) errors: u64,
    pub(crate) per_s: f64,
    pub(crate) ms: Option<Times>,
    /// The status 0 means that there was no response.
    pub(crate) statuses: BTreeMap<u16, Status>,
    /// The errors by their text.
    pub(crate) causes: BTreeMap<String, u64>,
}

/// The requests with one status.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Status {
    pub(crate) count: u64,
    pub(crate) avg_ms: f64,
    pub(crate) min_ms: f64,
    pub(crate) max_ms: f64,
}

/// Response times in milliseconds. 95 of 100 are not above `p95`.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Times {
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

impl Figures {
    /// Returns the counts and the times of goose, with rates for a run of this length.
    pub(crate) fn of_goose(metrics: &GooseMetrics, seconds: f64) -> Self {
        let kinds = metrics.requests.values().map(|request| Requests::of_goose(request, metrics));
        let kinds: Vec<_> = kinds.collect();
        // goose cannot merge the times of several kinds. A sale has one.
        let times = if kinds.len() == 1 { kinds[0].ms } else { None };
        let figures = Self::of_kinds(kinds, times, seconds);
        let of_goose: usize = metrics.requests.values().map(|it| it.success_count + it.fail_count).sum();
        Self { prevented: (of_goose as u64).saturating_sub(figures.total.count), ..figures }
    }

    /// Returns the figures of a k6 script.
    pub(crate) fn of_script(recording: &Recording) -> Self {
        let method = PercentileMethod::Interpolated;
        let groups: Vec<_> = recording.groups().collect();
        let mut times = vec![Vec::new(); groups.len()];
        for request in &recording.requests {
            times[request.group as usize].push(request.ms);
        }
        let mut kinds: BTreeMap<_, (Requests, Vec<f64>)> = BTreeMap::new();
        for (group, times) in groups.iter().zip(times) {
            let (kind, times_of_kind) = kinds.entry((&group.method, &group.name)).or_default();
            let count = times.len() as u64;
            kind.add(&Requests {
                count,
                errors: if group.error.is_some() { count } else { 0 },
                statuses: [(group.status, Status::of(&times))].into(),
                causes: group.error.iter().map(|error| (error.clone(), count)).collect(),
                ..Requests::default()
            });
            times_of_kind.extend(times);
        }
        let kinds = kinds.into_iter().map(|((http_method, name), (kind, times))| Requests {
            method: http_method.clone(),
            name: name.clone(),
            ms: Times::of(times, method),
            ..kind
        });
        let samples = recording.requests.iter().map(|request| Sample {
            at_s: request.at_s.into(),
            ms: request.ms,
            is_error: groups[request.group as usize].error.is_some(),
        });
        let seconds = recording.took.as_secs_f64();
        let all = Times::of(recording.requests.iter().map(|request| request.ms).collect(), method);
        let course = Course::of(seconds, samples, &recording.vus, method);
        Self { course, hosts: recording.hosts(), ..Self::of_kinds(kinds.collect(), all, seconds) }
    }

    /// Reads the figures of a JSON report. One of an earlier release has only those of goose, and no course.
    pub(crate) fn of_report(report: &Value) -> Option<Self> {
        if let Ok(figures) = Self::deserialize(&report["figures"]) {
            return Some(figures);
        }
        let metrics = GooseMetrics::deserialize(&report["raw_metrics"]).ok()?;
        let title = "A load test with goose".to_owned();
        let figures = Self::of_goose(&metrics, metrics.duration as f64);
        // Such a report may have corrected rates. Its length then follows from the rate of all requests.
        let total = report["raw_request_metrics"].as_array().and_then(|rows| rows.last());
        let per_s = total.and_then(|row| row["requests_per_second"].as_f64()).filter(|per_s| *per_s > 0.0);
        let seconds = per_s.map_or(figures.seconds, |per_s| figures.total.count as f64 / per_s);
        Some(Self { title, ..Self::of_goose(&metrics, seconds) })
    }

    /// Whether the rates can be compared with those of another run. An earlier release, whose report has no
    /// course, has divided by whole seconds.
    pub(crate) fn has_exact_rates(&self) -> bool {
        !self.course.intervals.is_empty()
    }

    fn of_kinds(mut kinds: Vec<Requests>, times: Option<Times>, seconds: f64) -> Self {
        kinds.sort_by(|a, b| (&a.name, &a.method).cmp(&(&b.name, &b.method)));
        let mut total = Requests { ms: times, ..Requests::default() };
        for kind in &kinds {
            total.add(kind);
        }
        for requests in kinds.iter_mut().chain([&mut total]) {
            requests.per_s = per_second(requests.count, seconds);
        }
        Self { seconds, total, kinds, ..Self::default() }
    }

    /// Returns the requests with this method and name. Without a method, it returns all.
    pub(crate) fn requests(&self, method: &str, name: &str) -> Option<&Requests> {
        let kind = self.kinds.iter().find(|kind| kind.method == method && kind.name == name);
        if kind.is_none() && method.is_empty() {
            return Some(&self.total);
        }
        kind
    }
}

impl Requests {
    fn of_goose(request: &GooseRequestMetricAggregate, metrics: &GooseMetrics) -> Self {
        let method = request.method_label();
        let data = &request.raw_data;
        let causes =
            metrics.errors.values().filter(|it| it.method_label() == method && it.name == request.path);
        let mut causes: BTreeMap<_, _> = causes.map(|it| (it.error.clone(), it.occurrences as u64)).collect();
        // The report of an earlier release also lists expected answers.
        if causes.values().sum::<u64>() != request.fail_count as u64 {
            causes.clear();
        }
        let ms = |us: u64| us as f64 / 1000.0;
        let percentile = |percent: f64| match percent {
            0.0 => ms(data.minimum_time_us),
            percent => ms(data.percentile_us((percent / 100.0) as f32)),
        };
        let mut statuses = BTreeMap::new();
        for (&code, timing) in &request.status_code_timings {
            let status = Status {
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
            count: data.counter as u64,
            errors: request.fail_count as u64,
            per_s: 0.0,
            ms: (data.counter > 0).then(|| Times::new(data.average_ms(), percentile)),
            statuses,
            causes,
        }
    }

    fn add(&mut self, other: &Self) {
        self.count += other.count;
        self.errors += other.errors;
        for (&status, other) in &other.statuses {
            self.statuses.entry(status).and_modify(|it| it.add(other)).or_insert(*other);
        }
        for (cause, n) in &other.causes {
            *self.causes.entry(cause.clone()).or_default() += n;
        }
    }
}

impl Status {
    fn of(times: &[f64]) -> Self {
        Self {
            count: times.len() as u64,
            avg_ms: times.iter().sum::<f64>() / times.len() as f64,
            min_ms: times.iter().copied().fold(f64::INFINITY, f64::min),
            max_ms: times.iter().copied().fold(0.0, f64::max),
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

impl Times {
    pub(crate) fn of(mut times: Vec<f64>, method: PercentileMethod) -> Option<Self> {
        let avg = mean(&times)?;
        Some(Self::new(avg, |percent| method.of(&mut times, percent).unwrap_or_default()))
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

/// A run without a length has no rate.
pub(crate) fn per_second(count: u64, seconds: f64) -> f64 {
    if seconds > 0.0 { count as f64 / seconds } else { 0.0 }
}

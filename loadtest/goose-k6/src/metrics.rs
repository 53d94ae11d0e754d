//! The metrics and checks of a test.
//!
//! A metric aggregates its samples in one series, plus one per tag filter, as in a threshold on
//! `http_reqs{status:200}`. A sample's own tags are not stored, only written to the `--out` files. A trend
//! keeps every value, so its percentiles are exact.

mod series_index;

use std::time::Duration;

use indexmap::IndexMap;
use serde_json::{Value, json};

use self::series_index::SeriesIndex;
use crate::output::Outputs;

/// The tags of a sample. If a name occurs twice, the later value wins.
pub(crate) type Tags<'a> = [(&'a str, &'a str)];

/// k6's metric types. A rate is the share of nonzero samples, and a trend is a distribution.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Counter,
    Gauge,
    Rate,
    Trend,
}

/// What a metric's values are: plain numbers, milliseconds or bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unit {
    Default,
    Time,
    Data,
}

/// The position of a metric in [`Metrics::all`].
pub(crate) type Id = usize;

/// Defines `BuiltIn` and `BUILT_IN` from one table, so that their order always agrees.
macro_rules! built_in {
    ($($variant:ident $name:literal $kind:ident $unit:ident,)*) => {
        /// The metrics that every test has. The value of a variant is its [`Id`].
        #[derive(Clone, Copy)]
        pub(crate) enum BuiltIn { $($variant,)* }
        pub(crate) const BUILT_IN: &[(&str, Kind, Unit)] = &[$(($name, Kind::$kind, Unit::$unit),)*];
    };
}

built_in! {
    Checks "checks" Rate Default,
    GroupDuration "group_duration" Trend Time,
    Iterations "iterations" Counter Default,
    IterationDuration "iteration_duration" Trend Time,
    DroppedIterations "dropped_iterations" Counter Default,
    Vus "vus" Gauge Default,
    VusMax "vus_max" Gauge Default,
    Requests "http_reqs" Counter Default,
    Failed "http_req_failed" Rate Default,
    RequestDuration "http_req_duration" Trend Time,
    Blocked "http_req_blocked" Trend Time,
    Connecting "http_req_connecting" Trend Time,
    TlsHandshaking "http_req_tls_handshaking" Trend Time,
    Sending "http_req_sending" Trend Time,
    Waiting "http_req_waiting" Trend Time,
    Receiving "http_req_receiving" Trend Time,
    DataSent "data_sent" Counter Data,
    DataReceived "data_received" Counter Data,
}

pub(crate) struct Metrics {
    pub(crate) all: IndexMap<String, Metric>,
    pub(crate) root_group: Group,
    pub(crate) outputs: Outputs,
}

/// The checks and the nested groups of a `group`, each by name.
#[derive(Default)]
pub(crate) struct Group {
    pub(crate) checks: IndexMap<String, Check>,
    subgroups: IndexMap<String, Group>,
    /// How often this group was listed as a subgroup.
    #[cfg(test)]
    pub(crate) visits: std::cell::Cell<usize>,
}

#[derive(Default)]
pub(crate) struct Check {
    pub(crate) passes: u64,
    pub(crate) fails: u64,
}

pub(crate) struct Metric {
    pub(crate) kind: Kind,
    pub(crate) unit: Unit,
    /// The first series has all samples. The others are submetrics, filtered by tags.
    pub(crate) series: Vec<Series>,
    index: SeriesIndex,
}

/// The aggregated samples of a metric or a submetric.
#[derive(Default)]
pub(crate) struct Series {
    pub(crate) name: String,
    /// The tags that a sample must have to belong to this series, sorted.
    tags: Vec<(String, String)>,
    /// Whether the summary shows the series even without samples, as it does for one with a threshold.
    pub(crate) is_always_shown: bool,
    /// Its threshold conditions, as written in the script.
    pub(crate) conditions: Vec<String>,
    pub(crate) samples: u64,
    pub(crate) nonzero: u64,
    sum: f64,
    min: f64,
    max: f64,
    last: f64,
    /// Every value of a trend. Empty for other kinds, and while all values are 0.
    values: Vec<f64>,
}

/// An aggregate over a series.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Stat {
    Count,
    Rate,
    Value,
    Avg,
    Min,
    Max,
    Percentile(f64),
}

impl Metrics {
    pub(crate) fn new() -> Self {
        let all = BUILT_IN.iter().map(|&(name, kind, unit)| (name.to_owned(), Metric::new(name, kind, unit)));
        Self { all: all.collect(), root_group: Group::default(), outputs: Outputs::default() }
    }

    /// Returns the metric's id, and creates the metric if it is new. Every VU declares the same ones.
    pub(crate) fn declare(&mut self, name: &str, kind: Kind, unit: Unit) -> Result<Id, String> {
        let has_valid_letters = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        if !has_valid_letters || !(2..=128).contains(&name.len()) || name.starts_with(char::is_numeric) {
            return Err(format!(
                "`{name:.60}` is not a metric name: use 2 to 128 ASCII letters, digits and _, and no digit \
                 first"
            ));
        }

        let entry = self.all.entry(name.to_owned());
        let id = entry.index();
        let metric = entry.or_insert_with(|| Metric::new(name, kind, unit));
        if metric.kind != kind || metric.unit != unit {
            return Err(format!("the metric `{name}` already exists with another type or unit"));
        }
        Ok(id)
    }

    /// Returns the series that has all samples of a built-in metric.
    pub(crate) fn built_in_series(&mut self, metric: BuiltIn) -> &mut Series {
        &mut self.all[metric as Id].series[0]
    }

    pub(crate) fn add(&mut self, id: Id, value: f64, tags: &Tags) {
        self.add_all([(id, value)].into_iter(), tags);
    }

    pub(crate) fn add_built_in(&mut self, samples: &[(BuiltIn, f64)], tags: &Tags) {
        self.add_all(samples.iter().map(|&(metric, value)| (metric as Id, value)), tags);
    }

    /// Adds each sample to the series that its tags match, and writes it to the outputs.
    fn add_all(&mut self, samples: impl Iterator<Item = (Id, f64)> + Clone, tags: &Tags) {
        let value_of = |name: &str| tags.iter().rfind(|(key, _)| *key == name).map(|(_, value)| *value);
        for (id, value) in samples.clone() {
            let Metric { kind, series, index, .. } = &mut self.all[id];
            index.for_each_match(&value_of, &mut |position| series[position].add(*kind, value));
        }

        if !self.outputs.is_empty() {
            let named: Vec<_> =
                samples.map(|(id, value)| (id, self.all[id].series[0].name.as_str(), value)).collect();
            self.outputs.write(&named, tags, |id| self.all[id].description());
        }
    }

    pub(crate) fn add_check(&mut self, group: &str, name: &str, passed: bool) {
        let check = self.group(group).checks.entry(name.to_owned()).or_default();
        if passed {
            check.passes += 1;
        } else {
            check.fails += 1;
        }
    }

    /// Returns the group at a path such as `::outer::inner`, and creates it and its parents if they are new.
    pub(crate) fn group(&mut self, path: &str) -> &mut Group {
        match path.rsplit_once("::") {
            Some((parent, name)) => self.group(parent).subgroups.entry(name.to_owned()).or_default(),
            None => &mut self.root_group,
        }
    }
}

impl Group {
    /// Returns the nested groups with their names, the oldest first.
    pub(crate) fn subgroups(&self) -> impl Iterator<Item = (&str, &Self)> {
        self.subgroups.iter().map(|(name, group)| {
            #[cfg(test)]
            group.visits.update(|visits| visits + 1);
            (name.as_str(), group)
        })
    }
}

impl Metric {
    fn new(name: &str, kind: Kind, unit: Unit) -> Self {
        let mut metric = Self { kind, unit, series: Vec::new(), index: SeriesIndex::default() };
        metric.select(name, Vec::new());
        metric
    }

    /// Returns the kind and the unit as k6's `type` and `contains` fields: the lowercase variant names.
    pub(crate) fn type_and_contains(&self) -> [String; 2] {
        [format!("{:?}", self.kind), format!("{:?}", self.unit)].map(|name| name.to_lowercase())
    }

    /// Returns the metric's declaration for the JSON output.
    fn description(&self) -> Value {
        let [kind, unit] = self.type_and_contains();
        let parent = &self.series[0];
        let submetrics = self.series[1..].iter().map(|Series { name, tags, .. }| {
            // The suffix of `metric{tag:value}` is the part between the braces.
            let suffix = &name[parent.name.len() + 1..name.len() - 1];
            json!({ "name": name, "suffix": suffix, "tags": Value::from_iter(tags.iter().cloned()) })
        });
        let submetrics = (self.series.len() > 1).then(|| Value::from_iter(submetrics));
        json!({
            "name": parent.name,
            "type": kind,
            "contains": unit,
            "thresholds": parent.conditions,
            "submetrics": submetrics
        })
    }

    /// Returns the position of the series with these tags, and creates it if it is new.
    pub(crate) fn select(&mut self, name: &str, mut tags: Vec<(String, String)>) -> usize {
        tags.sort();
        let position = self.index.get_or_insert(&tags, self.series.len());
        if position == self.series.len() {
            self.series.push(Series { name: name.to_owned(), tags, ..Series::default() });
        }
        position
    }
}

impl Series {
    fn add(&mut self, kind: Kind, value: f64) {
        if self.samples == 0 {
            self.min = value;
            self.max = value;
        }
        self.min = self.min.min(value);
        self.max = self.max.max(value);
        self.last = value;
        self.samples += 1;
        if value != 0.0 {
            self.nonzero += 1;
        }
        self.sum += value;

        // Some trends have only zeros, so storing starts at the first nonzero value and backfills them.
        if kind == Kind::Trend && self.nonzero > 0 {
            self.values.resize(self.samples as usize - 1, 0.0);
            self.values.push(value);
        }
    }

    /// Computes an aggregate, which is 0 for an empty series. A counter's rate is per second of `elapsed`.
    pub(crate) fn stat(&mut self, kind: Kind, stat: Stat, elapsed: Duration) -> f64 {
        match (stat, kind) {
            _ if self.samples == 0 => 0.0,
            (Stat::Count, Kind::Counter) => self.sum,
            (Stat::Count, _) => self.samples as f64,
            (Stat::Rate, Kind::Counter) => self.sum / elapsed.as_secs_f64(),
            (Stat::Rate, _) => self.nonzero as f64 / self.samples as f64,
            (Stat::Value, _) => self.last,
            (Stat::Avg, _) => self.sum / self.samples as f64,
            (Stat::Min, _) => self.min,
            (Stat::Max, _) => self.max,
            (Stat::Percentile(percent), _) => percentile(&mut self.values, percent).unwrap_or(0.0),
        }
    }
}

impl Stat {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        Some(match name {
            "count" => Self::Count,
            "rate" => Self::Rate,
            "value" => Self::Value,
            "avg" => Self::Avg,
            "min" => Self::Min,
            "max" => Self::Max,
            "med" => Self::Percentile(50.0),
            _ => {
                let percent = name.strip_prefix("p(")?.strip_suffix(')')?.parse().ok();
                Self::Percentile(percent.filter(|percent| (0.0..=100.0).contains(percent))?)
            }
        })
    }
}

/// Returns a percentile from 0 to 100 as k6 does: it interpolates between the two nearest values. Reorders
/// `values`.
pub fn percentile(values: &mut [f64], percent: f64) -> Option<f64> {
    let last_index = values.len().checked_sub(1)?;
    let rank = percent.clamp(0.0, 100.0) / 100.0 * last_index as f64;
    // Finding the two values needs no full sort.
    let (_, &mut low, above) = values.select_nth_unstable_by(rank as usize, f64::total_cmp);
    let high = above.iter().copied().reduce(f64::min).unwrap_or(low);
    Some(low + (high - low) * rank.fract())
}

/// Converts a time to the unit of all time metrics.
pub(crate) fn ms(time: Duration) -> f64 {
    time.as_nanos() as f64 / 1e6
}

//! Parses and evaluates thresholds, the pass/fail criteria of a k6 test.
//!
//! In `'http_req_duration{name:buy}': ['p(95)<500']`, the key is a *selector*. It picks a *series*: the
//! samples of a metric that have the given tags.

use std::time::Duration;

use crate::args::RunArgs;
use crate::condition::{self, Operator};
use crate::failure::Failure;
use crate::field::Field;
use crate::metrics::{BUILT_IN, Id, Kind, Metrics, Stat};
use crate::output::DEFAULT_TAGS;

/// The HTTP client does not report these times. They are always 0, so a threshold would be meaningless.
const UNSUPPORTED_METRICS: [&str; 2] = ["http_req_sending", "http_req_tls_handshaking"];
/// The tags that k6 adds if `systemTags` names them.
pub(crate) const OPTIONAL_TAGS: [&str; 4] = ["ip", "iter", "ocsp_status", "vu"];

/// One condition on one series.
pub(crate) struct Threshold {
    metric: Id,
    /// The index among the metric's series.
    series: usize,
    /// The condition as written in the script.
    pub(crate) source: String,
    /// The condition's left side, such as `p(95)`.
    pub(crate) stat_name: String,
    stat: Stat,
    operator: Operator,
    limit: f64,
    /// With `abortOnFail`, the delay after which missing the threshold stops the test.
    pub(crate) aborts_after: Option<Duration>,
}

/// The result of evaluating a threshold.
pub(crate) struct Verdict<'a> {
    pub(crate) threshold: &'a Threshold,
    pub(crate) metric: String,
    pub(crate) series: String,
    pub(crate) value: f64,
    pub(crate) has_samples: bool,
    /// Whether `value` was measured. The runner's own counters are, even if they never counted anything.
    pub(crate) is_measured: bool,
    pub(crate) is_met: bool,
}

/// Reads the thresholds, and creates the series that they select.
pub(crate) fn read_all(
    options: &mut Field,
    args: &RunArgs,
    system_tags: &[String],
    metrics: &mut Metrics,
) -> Result<Vec<Threshold>, Failure> {
    let selectors = options.take("thresholds", Field::members)?;
    if args.no_thresholds {
        return Ok(Vec::new());
    }

    let mut thresholds = Vec::new();
    for selector in selectors.unwrap_or_default() {
        let (metric, series) =
            select_series(metrics, selector.name(), system_tags).map_err(|why| selector.invalid(why))?;
        for rule in selector.items()? {
            let threshold = Threshold::read(rule, metric, series, metrics.all[metric].kind)?;
            metrics.all[metric].series[series].conditions.push(threshold.source.clone());
            thresholds.push(threshold);
        }
    }
    Ok(thresholds)
}

/// Parses a selector, and returns its metric's id and its series' index. Creates the series if it is new.
fn select_series(
    metrics: &mut Metrics,
    selector: &str,
    system_tags: &[String],
) -> Result<(Id, usize), String> {
    let (name, filter) = match selector.split_once('{') {
        Some((name, rest)) => (name, rest.strip_suffix('}').ok_or("the tags must end with }")?.trim()),
        None => (selector, ""),
    };

    let tags = parse_tag_filter(filter, system_tags)?;

    if UNSUPPORTED_METRICS.contains(&name) {
        return Err("this metric is always 0 here, because its time is part of another one".to_owned());
    }
    let (id, _, metric) =
        metrics.all.get_full_mut(name).ok_or_else(|| format!("there is no metric `{name}`"))?;
    let series = metric.select(&format!("{name}{{{filter}}}"), tags);
    metric.series[0].is_always_shown = true;
    metric.series[series].is_always_shown = true;
    Ok((id, series))
}

/// Parses `name:value,name:value`. Rejects unsupported and disabled system tags.
fn parse_tag_filter(filter: &str, system_tags: &[String]) -> Result<Vec<(String, String)>, String> {
    let mut tags = Vec::new();
    for tag in filter.split_terminator(',') {
        let (key, value) = tag.split_once(':').ok_or("write a tag as name:value")?;
        let key = key.trim().trim_matches(['"', '\'']);
        let value = value.trim().trim_matches(['"', '\'']);
        let is_listed = system_tags.iter().any(|tag| tag == key);
        if key == "tls_version" || (is_listed && OPTIONAL_TAGS.contains(&key)) {
            return Err(format!("the tag `{key}` is not supported"));
        }
        if !is_listed && DEFAULT_TAGS.contains(&key) {
            return Err(format!("`systemTags` switches the tag `{key}` off"));
        }
        tags.push((key.to_owned(), value.to_owned()));
    }
    Ok(tags)
}

impl Threshold {
    /// Reads a condition, given as a string or as the `threshold` member of an object.
    fn read(mut rule: Field, metric: Id, series: usize, kind: Kind) -> Result<Self, Failure> {
        let mut aborts_after = None;
        if rule.value.is_object() {
            let delay = rule.take("delayAbortEval", Field::duration)?.unwrap_or_default();
            if rule.take("abortOnFail", Field::flag)?.unwrap_or(false) {
                aborts_after = Some(delay);
            }
            let condition = rule.require("threshold", Ok)?;
            rule.warn_about_unknown()?;
            rule = condition;
        }

        let source: String = rule.parse("a string")?;
        let (stat_prefixes, example): (&[&str], _) = match kind {
            Kind::Counter => (&["count", "rate"], "count==10 or rate>5"),
            Kind::Gauge => (&["value"], "value<10"),
            Kind::Rate => (&["rate"], "rate<0.01"),
            Kind::Trend => (&["avg", "min", "med", "max", "p("], "p(95)<500, or use avg, min, med or max"),
        };

        let parse = || {
            let (name, operator, limit) = condition::parse(&source)?;
            let is_allowed = stat_prefixes.iter().any(|prefix| name.starts_with(prefix));
            // `condition` also accepts a single `=`, but k6 does not.
            if operator.symbol == "=" || !is_allowed {
                return None;
            }
            let stat = Stat::parse(name)?;
            let source = source.clone();
            let stat_name = name.to_owned();
            let limit = limit.parse().ok()?;
            Some(Self { metric, series, source, stat_name, stat, operator, limit, aborts_after })
        };
        parse().ok_or_else(|| {
            rule.invalid(format!("`{source:.60}` is not a threshold of a {kind:?}: write {example}"))
        })
    }

    /// Evaluates the threshold against the samples so far.
    pub(crate) fn judge(&self, metrics: &mut Metrics, elapsed: Duration) -> Verdict<'_> {
        let metric = &mut metrics.all[self.metric];
        let series = &mut metric.series[self.series];
        let value = series.stat(metric.kind, self.stat, elapsed);
        let has_samples = series.samples > 0;
        // 0 of 0 is not a rate, so k6 lets it pass. Other empty metrics count as 0.
        let is_met = self.operator.holds(value, self.limit) || (metric.kind == Kind::Rate && !has_samples);
        // With tags, a count of 0 may only mean that one is misspelled.
        let is_own_counter = metric.kind == Kind::Counter && self.metric < BUILT_IN.len() && self.series == 0;
        let is_measured = has_samples || is_own_counter;
        let series = series.name.clone();
        Verdict {
            threshold: self,
            metric: metric.series[0].name.clone(),
            series,
            value,
            has_samples,
            is_measured,
            is_met,
        }
    }
}

impl std::fmt::Display for Verdict<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} '{}'", self.series, self.threshold.source)
    }
}

//! The options of a test, checked before anything is sent. Numeric defaults are the same as k6's.
//!
//! An unsupported k6 option is an error. A name that is also unknown to k6 only gets a warning.

mod config;
mod layers;
mod scenario;
mod variables;

use std::time::Duration;

use serde_json::{Map, Value};

pub(crate) use self::scenario::{Executor, Rate, Scenario, Stage};
use crate::args::RunArgs;
use crate::failure::{Exit, Failure};
use crate::field::{Field, Origin, Origins};
use crate::metrics::{BuiltIn, Metrics, Stat};
use crate::output::{DEFAULT_TAGS, Spec};
use crate::sources::Sources;
use crate::threshold::{self, OPTIONAL_TAGS, Threshold};

/// The options that a `K6_…` variable can set.
const VARIABLE_OPTIONS: &str = "\
    vus duration iterations stages setupTimeout teardownTimeout noSetup noTeardown rps \
    maxRedirects userAgent batch batchPerHost insecureSkipTLSVerify throw noConnectionReuse noCookiesReset \
    noVUConnectionReuse minIterationDuration discardResponseBodies summaryTrendStats summaryTimeUnit \
    systemTags handleSummaryTimeout";
/// The options that k6 has and this runner lacks.
const UNSUPPORTED_OPTIONS: &str = "blacklistIPs blockHostnames consoleOutput dns executionSegment \
    executionSegmentSequence hosts httpDebug linger localIPs paused tlsAuth tlsCipherSuites tlsVersion";

const DEFAULT_TREND_STATS: [&str; 6] = ["avg", "min", "med", "max", "p(90)", "p(95)"];
const DEFAULT_USER_AGENT: &str = concat!("goose-k6/", env!("CARGO_PKG_VERSION"));

pub(crate) struct Options {
    /// All options as the script can read them.
    pub(crate) json: Value,
    /// The names of the options that do not come from the script.
    pub(crate) from_outside: Vec<String>,
    pub(crate) scenarios: Vec<Scenario>,
    pub(crate) thresholds: Vec<Threshold>,
    pub(crate) tags: Vec<(String, String)>,
    /// `None` if `setup` is disabled or not exported.
    pub(crate) setup_timeout: Option<Duration>,
    /// `None` if `teardown` is disabled or not exported.
    pub(crate) teardown_timeout: Option<Duration>,
    /// `None` if `handleSummary` is not exported.
    pub(crate) summary_timeout: Option<Duration>,
    /// The tags that k6 adds to samples.
    pub(crate) system_tags: Vec<String>,
    pub(crate) outputs: Vec<Spec>,
    pub(crate) min_iteration_duration: Duration,
    /// The statistics that the summary shows for a trend, with their names.
    pub(crate) trend_stats: Vec<(String, Stat)>,
    /// The summary's time unit. If it is empty, each value gets a unit that suits its size.
    pub(crate) time_unit: String,
    pub(crate) http: HttpOptions,
}

pub(crate) struct HttpOptions {
    pub(crate) user_agent: String,
    pub(crate) max_redirects: u64,
    /// The maximum number of parallel `http.batch` requests.
    pub(crate) batch: usize,
    pub(crate) batch_per_host: usize,
    /// The minimum interval between requests of all virtual users, from the `rps` option.
    pub(crate) request_interval: Option<Duration>,
    /// Whether a request error throws an exception.
    pub(crate) throws: bool,
    pub(crate) discards_bodies: bool,
    /// Whether cookies survive from one iteration to the next.
    pub(crate) keeps_cookies: bool,
    pub(crate) closes_connections: bool,
    pub(crate) closes_connections_after_iteration: bool,
    pub(crate) accepts_any_certificate: bool,
}

/// Returns the options that a script exports, merged with those of the configuration, the variables and the
/// flags.
pub(crate) fn merge(
    exported: Map<String, Value>,
    args: &RunArgs,
    warn: &dyn Fn(String),
) -> Result<(Value, Origins), Failure> {
    layers::merge(exported, args, VARIABLE_OPTIONS.split(' ').chain(UNSUPPORTED_OPTIONS.split(' ')), warn)
}

/// Whether the flags are invalid on their own, without the script, the variables and the configuration.
pub(crate) fn has_invalid_flags(args: &RunArgs, sources: &Sources) -> bool {
    let origins = Origins::new();
    let root = Field::root(layers::flags_only(args), &origins, sources, &|_| {});
    Options::read(root, &["default".to_owned()], args, &mut Metrics::new()).is_err()
}

impl Options {
    /// Reads the merged options of a script that exports these functions. Adds the series of the thresholds
    /// to `metrics`.
    pub(crate) fn read(
        mut root: Field,
        functions: &[String],
        args: &RunArgs,
        metrics: &mut Metrics,
    ) -> Result<Self, Failure> {
        let mut json = root.value.clone();
        let from_outside = root.origins.iter().filter(|(_, origin)| !matches!(origin, Origin::Script));
        let from_outside = from_outside.map(|(name, _)| name.clone()).collect();

        let is_exported = |name: &str| functions.iter().any(|function| function == name);
        let scenarios = scenario::read_all(&mut root, &is_exported)?;
        json["scenarios"] =
            scenarios.iter().map(|scenario| (&scenario.name, scenario.json.clone())).collect();

        let system_tags = read_system_tags(&mut root)?;
        if system_tags.iter().any(|tag| tag == "expected_response") {
            // This submetric exists even without a threshold on it.
            let expected = vec![("expected_response".to_owned(), "true".to_owned())];
            metrics.all[BuiltIn::RequestDuration as usize]
                .select("http_req_duration{expected_response:true}", expected);
        }

        let summary_timeout =
            root.take("handleSummaryTimeout", Field::duration)?.unwrap_or(Duration::from_secs(120));
        let setup_timeout = read_phase_timeout(&mut root, "noSetup", "setupTimeout")?;
        let teardown_timeout = read_phase_timeout(&mut root, "noTeardown", "teardownTimeout")?;

        let options = Self {
            json,
            from_outside,
            scenarios,
            setup_timeout: setup_timeout.filter(|_| is_exported("setup")),
            teardown_timeout: teardown_timeout.filter(|_| is_exported("teardown")),
            summary_timeout: is_exported("handleSummary").then_some(summary_timeout),
            thresholds: threshold::read_all(&mut root, args, &system_tags, metrics)?,
            outputs: read_outputs(&mut root, args, &system_tags)?,
            system_tags,
            tags: root.take("tags", Field::pairs)?.unwrap_or_default(),
            min_iteration_duration: root.take("minIterationDuration", Field::duration)?.unwrap_or_default(),
            trend_stats: read_trend_stats(&mut root)?,
            time_unit: root.take("summaryTimeUnit", time_unit)?.unwrap_or_default(),
            http: HttpOptions::read(&mut root)?,
        };

        reject_unsupported(&mut root)?;
        root.warn_about_unknown()?;
        Ok(options)
    }

    /// Whether `systemTags` enables this tag.
    pub(crate) fn has_tag(&self, name: &str) -> bool {
        self.system_tags.iter().any(|tag| tag == name)
    }
}

impl HttpOptions {
    fn read(root: &mut Field) -> Result<Self, Failure> {
        let or_unlimited = |count: u64| if count == 0 { usize::MAX } else { count as usize };
        let rps = root.take("rps", Field::count)?.filter(|&rps| rps > 0);
        Ok(Self {
            user_agent: root.take("userAgent", Field::text)?.unwrap_or_else(|| DEFAULT_USER_AGENT.to_owned()),
            max_redirects: root.take("maxRedirects", Field::count)?.unwrap_or(10),
            batch: root.take("batch", Field::count)?.map_or(20, or_unlimited),
            batch_per_host: root.take("batchPerHost", Field::count)?.map_or(6, or_unlimited),
            request_interval: rps.map(|rps| Duration::from_secs_f64(1.0 / rps as f64)),
            throws: root.take("throw", Field::flag)?.unwrap_or(false),
            discards_bodies: root.take("discardResponseBodies", Field::flag)?.unwrap_or(false),
            keeps_cookies: root.take("noCookiesReset", Field::flag)?.unwrap_or(false),
            closes_connections: root.take("noConnectionReuse", Field::flag)?.unwrap_or(false),
            closes_connections_after_iteration: root
                .take("noVUConnectionReuse", Field::flag)?
                .unwrap_or(false),
            accepts_any_certificate: root.take("insecureSkipTLSVerify", Field::flag)?.unwrap_or(false),
        })
    }
}

/// Fails if an unsupported option is set to anything but `false` or an empty string.
fn reject_unsupported(root: &mut Field) -> Result<(), Failure> {
    for name in UNSUPPORTED_OPTIONS.split(' ') {
        let Some(option) = root.take(name, Ok)? else { continue };
        let is_enabled = option.value != false && option.value != "";
        if is_enabled {
            return Err(option.invalid("this option is not supported"));
        }
    }
    Ok(())
}

/// Reads the timeout of `setup` or `teardown`. Returns `None` if the option `skip_option` is true.
fn read_phase_timeout(
    root: &mut Field,
    skip_option: &str,
    timeout_option: &str,
) -> Result<Option<Duration>, Failure> {
    let is_skipped = root.take(skip_option, Field::flag)?.unwrap_or(false);
    let timeout = root.take(timeout_option, Field::duration)?.unwrap_or(Duration::from_secs(60));
    Ok((!is_skipped).then_some(timeout))
}

fn read_system_tags(root: &mut Field) -> Result<Vec<String>, Failure> {
    match root.take("systemTags", Field::items)? {
        Some(tags) => tags.into_iter().map(Field::text).collect(),
        None => Ok(DEFAULT_TAGS.map(str::to_owned).into()),
    }
}

fn read_outputs(root: &mut Field, args: &RunArgs, system_tags: &[String]) -> Result<Vec<Spec>, Failure> {
    let Some(out) = root.take("out", Ok)? else { return Ok(Vec::new()) };
    let is_in_script =
        root.origins.iter().any(|(name, origin)| name == out.name() && matches!(origin, Origin::Script));
    if is_in_script {
        out.warn("this option has no effect in a script, as in k6: use --out");
        return Ok(Vec::new());
    }

    for tag in system_tags.iter().filter(|tag| OPTIONAL_TAGS.contains(&tag.as_str())) {
        (root.on_warning)(format!(
            "the tag `{tag}` of `systemTags` is not supported, so the outputs lack it"
        ));
    }
    let specs = out
        .items()?
        .into_iter()
        .map(|text| Spec::parse(&text.text()?, args).map_err(|why| Exit::Other.because(why)));
    specs.collect()
}

fn read_trend_stats(root: &mut Field) -> Result<Vec<(String, Stat)>, Failure> {
    let stat = |name: &str| {
        let stat = Stat::parse(name).filter(|stat| !matches!(stat, Stat::Rate | Stat::Value))?;
        Some((name.to_owned(), stat))
    };
    let Some(names) = root.take("summaryTrendStats", Field::items)? else {
        return Ok(DEFAULT_TREND_STATS.into_iter().filter_map(stat).collect());
    };
    let unknown =
        |name: &Field| Exit::Other.because(name.invalid("use avg, min, med, max, count or p(N)").message);
    names.iter().map(|name| name.value.as_str().and_then(stat).ok_or_else(|| unknown(name))).collect()
}

fn time_unit(unit: Field) -> Result<String, Failure> {
    match unit.value.as_str() {
        Some("" | "s" | "ms" | "us") => unit.text(),
        _ => Err(unit.invalid("use s, ms or us")),
    }
}

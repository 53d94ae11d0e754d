//! The options of a test, checked before anything is sent.
//!
//! An unsupported k6 option is an error. A name that k6 does not know either gets a warning, as in k6.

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
use crate::threshold::{self, OPTIONAL_TAGS, Threshold};

/// The options that a `K6_…` variable can set.
const VARIABLES: &str = "vus duration iterations stages setupTimeout teardownTimeout noSetup noTeardown rps \
    maxRedirects userAgent batch batchPerHost insecureSkipTLSVerify throw noConnectionReuse noCookiesReset \
    noVUConnectionReuse minIterationDuration discardResponseBodies summaryTrendStats summaryTimeUnit \
    systemTags handleSummaryTimeout";
const UNSUPPORTED: &str = "blacklistIPs blockHostnames consoleOutput dns executionSegment \
    executionSegmentSequence hosts httpDebug linger localIPs paused tlsAuth tlsCipherSuites tlsVersion";
const TREND_STATS: [&str; 6] = ["avg", "min", "med", "max", "p(90)", "p(95)"];

pub(crate) struct Options {
    /// All options as the script can read them.
    pub(crate) json: Value,
    /// The names of the options that do not come from the script.
    pub(crate) from_outside: Vec<String>,
    pub(crate) scenarios: Vec<Scenario>,
    pub(crate) thresholds: Vec<Threshold>,
    pub(crate) tags: Vec<(String, String)>,
    /// The timeout of `setup`, if it is to run.
    pub(crate) setup: Option<Duration>,
    /// The timeout of `teardown`, if it is to run.
    pub(crate) teardown: Option<Duration>,
    /// The timeout of `handleSummary`, if the script has that function.
    pub(crate) handle_summary: Option<Duration>,
    /// The tags that k6 adds to samples.
    pub(crate) system_tags: Vec<String>,
    pub(crate) outputs: Vec<Spec>,
    pub(crate) min_iteration_duration: Duration,
    pub(crate) trend_stats: Vec<(String, Stat)>,
    pub(crate) time_unit: String,
    pub(crate) http: HttpOptions,
}

pub(crate) struct HttpOptions {
    pub(crate) user_agent: String,
    pub(crate) max_redirects: u64,
    pub(crate) batch: usize,
    pub(crate) batch_per_host: usize,
    /// The minimum interval between requests across all VUs, from the `rps` option.
    pub(crate) spacing: Option<Duration>,
    pub(crate) throws: bool,
    pub(crate) discards_bodies: bool,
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
    layers::merge(exported, args, VARIABLES.split(' ').chain(UNSUPPORTED.split(' ')), warn)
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
        let exports = |name: &str| functions.iter().any(|function| function == name);
        let scenarios = scenario::read_all(&mut root, &exports)?;
        json["scenarios"] =
            scenarios.iter().map(|scenario| (&scenario.name, scenario.json.clone())).collect();
        let system_tags =
            root.take("systemTags", |tags| tags.items()?.into_iter().map(Field::text).collect())?;
        let system_tags: Vec<_> = system_tags.unwrap_or_else(|| DEFAULT_TAGS.map(str::to_owned).into());
        if system_tags.iter().any(|tag| tag == "expected_response") {
            let expected = vec![("expected_response".to_owned(), "true".to_owned())];
            metrics.all[BuiltIn::RequestDuration as usize]
                .select("http_req_duration{expected_response:true}", expected);
        }
        let summary_timeout =
            root.take("handleSummaryTimeout", Field::duration)?.unwrap_or(Duration::from_secs(120));
        let mut timeout_of = |function: &str| {
            let is_off = root.take(&format!("no{function}"), Field::flag)?.unwrap_or(false);
            let timeout = root.take(&format!("{function}Timeout"), Field::duration)?;
            Ok((exports(function) && !is_off).then(|| timeout.unwrap_or(Duration::from_secs(60))))
        };
        let options = Self {
            json,
            from_outside,
            scenarios,
            setup: timeout_of("setup")?,
            teardown: timeout_of("teardown")?,
            handle_summary: exports("handleSummary").then_some(summary_timeout),
            thresholds: threshold::read_all(&mut root, args, &system_tags, metrics)?,
            outputs: outputs(&mut root, args, &system_tags)?,
            system_tags,
            tags: root.take("tags", Field::pairs)?.unwrap_or_default(),
            min_iteration_duration: root.take("minIterationDuration", Field::duration)?.unwrap_or_default(),
            trend_stats: trend_stats(&mut root)?,
            time_unit: root.take("summaryTimeUnit", time_unit)?.unwrap_or_default(),
            http: HttpOptions::read(&mut root)?,
        };
        for name in UNSUPPORTED.split(' ') {
            if let Some(option) =
                root.take(name, Ok)?.filter(|option| option.value != false && option.value != "")
            {
                return Err(option.invalid("this option is not supported"));
            }
        }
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
        let agent = concat!("goose-k6/", env!("CARGO_PKG_VERSION"));
        let per_s = root.take("rps", Field::count)?.filter(|&per_s| per_s > 0);
        Ok(Self {
            user_agent: root.take("userAgent", Field::text)?.unwrap_or_else(|| agent.to_owned()),
            max_redirects: root.take("maxRedirects", Field::count)?.unwrap_or(10),
            batch: root.take("batch", Field::count)?.map_or(20, or_unlimited),
            batch_per_host: root.take("batchPerHost", Field::count)?.map_or(6, or_unlimited),
            spacing: per_s.map(|per_s| Duration::from_secs_f64(1.0 / per_s as f64)),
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

fn outputs(root: &mut Field, args: &RunArgs, system_tags: &[String]) -> Result<Vec<Spec>, Failure> {
    let Some(out) = root.take("out", Ok)? else { return Ok(Vec::new()) };
    let is_in_script =
        root.origins.iter().any(|(name, it)| name == out.name() && matches!(it, Origin::Script));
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

fn trend_stats(root: &mut Field) -> Result<Vec<(String, Stat)>, Failure> {
    let stat = |name: &str| {
        let stat = Stat::parse(name).filter(|stat| !matches!(stat, Stat::Rate | Stat::Value))?;
        Some((name.to_owned(), stat))
    };
    let Some(names) = root.take("summaryTrendStats", Field::items)? else {
        return Ok(TREND_STATS.into_iter().filter_map(stat).collect());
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

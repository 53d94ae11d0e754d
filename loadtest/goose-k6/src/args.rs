//! The command-line flags of the k6 runner, named as in k6. `options` merges them with the options that the
//! script exports.

mod option_flags;
mod switch;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use clap::ArgAction;
use clap::builder::{BoolishValueParser, OsStringValueParser, TypedValueParser as _};

use self::option_flags::OptionFlags;
use crate::field::parse_duration;

/// A script, and the flags that replace its options.
#[derive(Debug, Clone, clap::Parser)]
#[command(args_override_self = true, mut_args = switch::with_optional_value)]
pub struct RunArgs {
    // This field must come first: it inspects `--insecure-skip-tls-verify`, which clap removes from the
    // matches when it fills that flag's own field.
    #[command(flatten)]
    pub(crate) options: OptionFlags,

    /// The k6 script, or - for standard input
    pub script: PathBuf,

    /// Add a variable to __ENV; repeatable
    #[arg(short, long, env = "LOADTEST_ENV", hide_env_values = true, value_name = "NAME=VALUE")]
    pub env: Vec<String>,

    /// JSON file with options, which the script can override [default: ~/.config/k6/config.json, if it
    /// exists]
    #[arg(
        short,
        long,
        env = "K6_CONFIG",
        value_name = "FILE",
        value_parser = OsStringValueParser::new().map(PathBuf::from)
    )]
    pub config: Option<PathBuf>,

    /// Number of virtual users (VUs)
    #[arg(short = 'u', long, env = "LOADTEST_VUS", value_name = "N", visible_alias = "users")]
    pub vus: Option<u64>,

    /// Test duration, such as 30s or 1m30s
    #[arg(
        short,
        long,
        env = "LOADTEST_DURATION",
        value_parser = parse_duration_flag,
        visible_alias = "run-time"
    )]
    pub duration: Option<Duration>,

    /// Total iterations, shared by all VUs
    #[arg(short, long, env = "LOADTEST_ITERATIONS", value_name = "N")]
    pub iterations: Option<u64>,

    /// Add a stage, such as 10s:50; repeatable
    #[arg(short, long, env = "LOADTEST_STAGES", value_name = "DURATION:VUS")]
    pub stage: Vec<String>,

    /// Add a tag to all samples; repeatable
    #[arg(long, env = "LOADTEST_TAG", value_name = "NAME=VALUE")]
    pub tag: Vec<String>,

    /// Write each sample to a file: json=FILE or csv=FILE, compressed if it ends in .gz; repeatable
    #[arg(short, long, env = "K6_OUT", hide_env_values = true, value_name = "KIND=FILE")]
    pub out: Vec<String>,

    /// Level of detail in the summary
    #[arg(long, env = "K6_SUMMARY_MODE", value_name = "MODE", default_value = "compact", ignore_case = true)]
    pub(crate) summary_mode: SummaryMode,

    /// Write the summary to this file, as JSON
    #[arg(long, env = "K6_SUMMARY_EXPORT", value_name = "FILE")]
    pub summary_export: Option<PathBuf>,

    /// Statistics to show for trend metrics, such as avg,p(99),count
    #[arg(long, env = "LOADTEST_SUMMARY_TREND_STATS", value_name = "LIST")]
    pub summary_trend_stats: Option<String>,

    /// Write a report to this file: .html, .md or .json; repeatable
    #[arg(long, env = "LOADTEST_REPORT_FILE", value_name = "FILE")]
    pub report_file: Vec<String>,

    /// For callers of the library: return a recording even without a report file.
    #[arg(skip)]
    pub records: bool,

    /// The files that the caller writes itself. Like any output, they must not be the script.
    #[arg(skip)]
    pub other_outputs: Vec<PathBuf>,

    /// Serve goose's live dashboard on 127.0.0.1
    #[arg(long, env = "LOADTEST_DASHBOARD")]
    pub dashboard: bool,

    /// Dashboard port
    #[arg(
        long,
        env = "LOADTEST_DASHBOARD_AT",
        value_name = "PORT",
        default_value_t = 5118,
        value_parser = clap::value_parser!(u16).range(1..)
    )]
    pub dashboard_port: u16,

    /// Hide the test description and the progress
    #[arg(short, long, env = "LOADTEST_QUIET")]
    pub quiet: bool,

    /// Ignore the thresholds
    #[arg(long, env = "K6_NO_THRESHOLDS")]
    pub no_thresholds: bool,

    /// Skip the summary, its export and handleSummary
    #[arg(long, env = "K6_NO_SUMMARY")]
    pub no_summary: bool,

    /// Pass the shell's environment variables to __ENV
    #[arg(
        long,
        env = "K6_INCLUDE_SYSTEM_ENV_VARS",
        value_name = "BOOL",
        value_parser = BoolishValueParser::new()
    )]
    #[arg(
        action = ArgAction::Set,
        num_args = 0..=1,
        require_equals = true,
        default_value = "true",
        default_missing_value = "true"
    )]
    pub include_system_env_vars: bool,

    /// Skip TLS certificate verification
    #[arg(long, env = "LOADTEST_INSECURE_SKIP_TLS_VERIFY", visible_alias = "insecure")]
    pub insecure_skip_tls_verify: bool,

    /// Stop the test if a VU computes for this long without a request or a sleep
    #[arg(
        long,
        env = "LOADTEST_BUSY_LIMIT",
        value_name = "TIME",
        default_value = "20s",
        value_parser = parse_duration_flag
    )]
    pub busy_limit: Duration,

    /// How long a request tagged `together` waits for the other VUs
    #[arg(
        long,
        env = "LOADTEST_TOGETHER_LIMIT",
        value_name = "TIME",
        default_value = "10s",
        value_parser = parse_duration_flag
    )]
    pub together_limit: Duration,

    /// Stop the test if the process uses more memory than this (measured on Linux)
    #[arg(
        long,
        env = "LOADTEST_MEMORY_LIMIT_MIB",
        value_name = "MIB",
        default_value_t = 4096,
        value_parser = clap::value_parser!(u32).range(64..)
    )]
    pub memory_limit_mib: u32,

    /// Accepted for k6 compatibility; the output has no colour
    #[arg(long, env = "K6_NO_COLOR")]
    no_color: bool,

    /// Accepted for k6 compatibility; no usage report is ever sent
    #[arg(long, env = "K6_NO_USAGE_REPORT")]
    no_usage_report: bool,
}

/// The values of `--summary-mode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum SummaryMode {
    /// The main metrics
    #[value(alias = "")]
    Compact,
    /// All metrics
    Full,
    /// All metrics, in one list
    Legacy,
    /// The same as --no-summary
    Disabled,
}

impl RunArgs {
    /// Whether the test ends with a summary.
    pub fn has_summary(&self) -> bool {
        !self.no_summary && self.summary_mode != SummaryMode::Disabled
    }

    /// Returns the values of `--out`. As in k6, `K6_OUT` may hold a comma-separated list.
    pub(crate) fn outputs(&self) -> Vec<String> {
        // clap copies the variable into `out` as a single value.
        if let [output] = &self.out[..]
            && std::env::var("K6_OUT").is_ok_and(|variable| variable == *output)
        {
            return split_outputs(output);
        }
        self.out.iter().filter(|output| !output.is_empty()).cloned().collect()
    }

    /// Uses `-e K6_OUT=…` as the outputs. As in k6, it replaces the variable, but not `--out`.
    pub(crate) fn take_outputs_from_env_flag(&mut self) {
        let variable = std::env::var("K6_OUT").ok();
        let is_from_variable = self.out == variable.as_slice();
        let has_flag = !self.out.is_empty() && !is_from_variable;
        if let Some(outputs) = self.variables().get("K6_OUT")
            && !has_flag
        {
            self.out = split_outputs(outputs);
        }
    }

    /// Returns the environment variables that can set options and outputs. As in k6, `-e` values are included
    /// unless `--include-system-env-vars` is false.
    pub(crate) fn variables(&self) -> BTreeMap<String, String> {
        let mut variables = BTreeMap::new();
        for (name, text) in std::env::vars_os() {
            variables.insert(name.to_string_lossy().into_owned(), text.to_string_lossy().into_owned());
        }
        if self.include_system_env_vars {
            variables.extend(pairs(&self.env));
        }
        variables
    }

    /// Whether goose must also record each request, which costs CPU time.
    pub(crate) fn needs_goose_metrics(&self) -> bool {
        self.dashboard || !self.report_file.is_empty()
    }
}

/// Splits the value of `K6_OUT` at its commas, and skips empty entries.
fn split_outputs(variable: &str) -> Vec<String> {
    variable.split(',').map(str::trim).filter(|output| !output.is_empty()).map(str::to_owned).collect()
}

/// Splits each `NAME=VALUE`. A name alone has an empty value.
pub(crate) fn pairs(flags: &[String]) -> impl Iterator<Item = (String, String)> {
    let pairs = flags.iter().map(|flag| flag.split_once('=').unwrap_or((flag, "")));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned()))
}

/// Parses a duration with a unit. A script's bare number means milliseconds, which would be surprising in a
/// flag.
fn parse_duration_flag(text: &str) -> Result<Duration, String> {
    match text.trim().parse::<f64>() {
        Ok(_) => Err(format!("add a unit, as in {text}s")),
        Err(_) => parse_duration(text),
    }
}

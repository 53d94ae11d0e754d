//! Writes logs to stderr: as text on a terminal, as JSON lines otherwise. stdout has only the program's own
//! output, such as `ready http://…`. [`kit_output`] keeps a closed or stalled log from affecting the program.

mod args;
mod filter;
mod format;
mod rate_limit;

use std::sync::{Arc, OnceLock};
use std::thread;

use kit_text::input::with_scheme;
use service_core::log_rules::{CONTEXT, LogRules};
use tracing::{Level, Subscriber};
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};
use tracing_subscriber::{
    Layer, fmt, layer::SubscriberExt as _, registry::LookupSpan, util::SubscriberInitExt as _,
};

pub use self::args::{LogFormat, TelemetryArgs};
use self::format::LineFormat;
use self::rate_limit::RateLimiter;
use crate::observing::traces;

/// A service's log filter if `RUST_LOG` is not set. It hides noise from libraries, in particular:
///
/// - openraft's thirty warnings per second that a member is down, which the lock node logs once;
/// - openraft's messages about rejected and abandoned requests, and about a write that ends during shutdown;
/// - raft_log's `info` line for each flush.
pub const DEFAULT_FILTER: &str = "info,openraft=warn,openraft::core=error,openraft::replication=error,\
    openraft::engine::handler::replication_handler=error,openraft::raft::api::management=off,\
    openraft::raft=error,chunked_wal=warn,raft_log=warn,sqlx=warn,hyper=warn,goose=warn";
/// The default filter for command-line tools. It hides goose's warnings about failed requests and missed
/// thresholds, because the load test's result reports both. Targets match by prefix, so `goose::` covers the
/// crate's submodules, but not its root.
pub const QUIET_FILTER: &str = "warn,openraft=off,goose=off,goose::=warn,goose::goose=error";

/// The rate limiter for per-request lines. It is set when logging starts.
static LIMITER: OnceLock<Arc<RateLimiter>> = OnceLock::new();

/// Starts logging, and the export of [`traces`]. `RUST_LOG` can change `default_filter`. Does nothing if
/// logging was started before.
pub fn init(args: &TelemetryArgs, default_filter: &str, rules: LogRules) {
    let rust_log = std::env::var_os("RUST_LOG").unwrap_or_default();
    let filter::LogFilter { filter, warning } =
        filter::build(&rust_log.to_string_lossy(), default_filter, DEFAULT_FILTER);
    // The spans that identify a request stay enabled, whatever `RUST_LOG` says.
    let filter = filter.with_target(CONTEXT, Level::ERROR);
    let limiter = Arc::new(RateLimiter::new(filter.clone(), rules));
    let filter = rate_limit::with_counts(filter);

    let registry = tracing_subscriber::registry();
    let result = match traces_url(&args.otlp_endpoint, env_or_empty) {
        None => registry.with(filter).with(log_layer(args.log_format, &limiter, rules)).try_init(),
        // Each layer has its own filter: the export needs spans that are not in the logs.
        Some(url) => registry
            .with(log_layer(args.log_format, &limiter, rules).with_filter(filter))
            .with(traces::layer(url, rules.exported))
            .try_init(),
    };
    if result.is_err() {
        tracing::debug!("logging was started before");
        return;
    }

    if let Some(warning) = warning {
        tracing::warn!("{warning}");
    }
    let limiter = LIMITER.get_or_init(|| limiter);
    thread::spawn(|| limiter.report_forever());
}

/// Logs how many lines were omitted since the last report. Call it when the services have stopped.
pub fn report_omitted() {
    if let Some(limiter) = LIMITER.get() {
        limiter.report();
    }
}

/// Prints the error that ends the program, whatever `RUST_LOG` says. It is a JSON line only if that format
/// was requested, because people also read the output of a redirected or containerized program.
pub fn report_fatal(format: LogFormat, error: &anyhow::Error, hint: Option<&str>) {
    if format != LogFormat::Json {
        kit_output::errln!("Error: {error:?}");
        if let Some(hint) = hint {
            kit_output::errln!("\n{hint}");
        }
        return;
    }

    let mut timestamp = String::new();
    _ = SystemTime.format_time(&mut fmt::format::Writer::new(&mut timestamp));
    let line = serde_json::json!({
        "timestamp": timestamp,
        "level": "ERROR",
        "target": module_path!(),
        "message": "fatal error",
        "error": format!("{error:#}"),
        "hint": hint,
    });
    kit_output::errln!("{line}");
}

/// Returns the trace export URL, based on the flag and OpenTelemetry's standard variables.
fn traces_url(collector: &str, read_env: impl Fn(&str) -> String) -> Option<String> {
    let exporters = read_env("OTEL_TRACES_EXPORTER").to_lowercase();
    let uses_otlp = exporters.split(',').any(|exporter| matches!(exporter.trim(), "" | "otlp"));
    let is_disabled = read_env("OTEL_SDK_DISABLED").trim().eq_ignore_ascii_case("true");
    if is_disabled || !uses_otlp {
        return None;
    }

    // This variable has a complete URL, and takes precedence over the collector's base URL.
    let traces_endpoint = read_env("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT");
    if !traces_endpoint.trim().is_empty() {
        return Some(with_scheme("http", traces_endpoint.trim()));
    }

    let collector = collector.trim();
    if collector.is_empty() {
        return None;
    }
    Some(with_scheme("http", collector.trim_end_matches('/')) + "/v1/traces")
}

/// Builds the layer that writes log lines to stderr.
fn log_layer<S>(
    format: LogFormat,
    limiter: &Arc<RateLimiter>,
    rules: LogRules,
) -> Box<dyn Layer<S> + Send + Sync>
where
    S: Subscriber + for<'span> LookupSpan<'span>,
{
    let is_terminal = kit_output::stderr().is_terminal();
    let is_text = match format {
        LogFormat::Auto => is_terminal,
        LogFormat::Human => true,
        LogFormat::Json => false,
    };
    if !is_text {
        kit_output::report_drops_as_json();
    }

    let has_colors = is_text && is_terminal && allows_colors(env_or_empty);
    fmt::layer()
        .with_writer(kit_output::stderr)
        .with_ansi(has_colors)
        .fmt_fields(fmt::format::JsonFields::new())
        .event_format(LineFormat { is_json: !is_text, limiter: limiter.clone(), detached: rules.detached })
        .boxed()
}

/// Honours `NO_COLOR` (<https://no-color.org>) and `TERM=dumb`.
fn allows_colors(read_env: impl Fn(&str) -> String) -> bool {
    read_env("NO_COLOR").is_empty() && read_env("TERM") != "dumb"
}

fn env_or_empty(name: &str) -> String {
    std::env::var(name).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::filter::Targets;

    use super::*;

    #[test]
    fn a_terminal_gets_colors_unless_a_variable_forbids_them() {
        for (name, value, has_colors) in [
            ("TERM", "xterm", true),
            ("NO_COLOR", "", true),
            ("NO_COLOR", "1", false),
            ("TERM", "dumb", false),
        ] {
            let read_env = |key: &str| if key == name { value.to_owned() } else { String::new() };
            assert_eq!(allows_colors(read_env), has_colors, "{name}={value}");
        }
    }

    #[test]
    fn the_variables_of_opentelemetry_decide_where_traces_go() {
        for (name, value, url) in [
            ("OTEL_TRACES_EXPORTER", "otlp", Some("http://localhost:4318/v1/traces")),
            ("OTEL_TRACES_EXPORTER", "none", None),
            ("OTEL_SDK_DISABLED", "TRUE", None),
            (
                "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT",
                "http://localhost:1/spans",
                Some("http://localhost:1/spans"),
            ),
        ] {
            let read_env = |key: &str| if key == name { value.to_owned() } else { String::new() };
            assert_eq!(traces_url("localhost:4318/", read_env).as_deref(), url, "{name}={value}");
        }
    }

    #[test]
    fn a_service_logs_no_line_for_a_flush_of_the_raft_log() {
        let filter: Targets = DEFAULT_FILTER.parse().expect("the default filter is valid");
        for target in
            ["raft_log::raft_log::state_machine::payload_cache", "chunked_wal::wal", "openraft::engine"]
        {
            assert!(!filter.would_enable(target, &tracing::Level::INFO), "{target}");
        }
        assert!(filter.would_enable("lock_node", &tracing::Level::INFO));
    }

    #[test]
    fn the_filters_can_be_read() {
        for filter in [DEFAULT_FILTER, QUIET_FILTER] {
            assert!(filter.parse::<Targets>().is_ok(), "{filter}");
        }
    }
}

//! Writes an event as one line of JSON or compact text, unless the rate limiter omits it.
//!
//! ```text
//! 09:03:51.836Z INFO  billing-2    payment authorized  buyer=ana amount="49.00 EUR"
//! ```

use std::fmt::{self, Debug, Write as _};
use std::sync::Arc;
use std::time::Instant;

use clap::builder::styling::{AnsiColor, Style};
use serde_json::{Map, Value};
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::{JsonFields, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormattedFields};
use tracing_subscriber::registry::LookupSpan;
use unicode_normalization::char::is_combining_mark;

use super::rate_limit::{Kind, RateLimiter, Source};

const INSTANCE: &str = "service.instance";
const TRACE_ID: &str = "trace.id";
/// The span fields that a JSON line has at its top level. A detached line inherits only these.
const IDENTIFYING_FIELDS: [&str; 2] = [INSTANCE, TRACE_ID];
/// The span fields that a text line inherits. At `debug` and `trace`, it inherits all of them.
const INHERITED_FIELDS: [&str; 3] = [INSTANCE, TRACE_ID, "http.route"];
/// PostgreSQL's warning about the precautionary rollback that follows a cancelled statement, as at shutdown.
/// A filter by target would also hide the server's other warnings.
const HARMLESS_ROLLBACK: &str = "there is no transaction in progress";

/// The event formatter of the log layer.
pub(super) struct LineFormat {
    pub(super) is_json: bool,
    pub(super) limiter: Arc<RateLimiter>,
    /// See [`LogRules::detached`](service_core::log_rules::LogRules::detached).
    pub(super) detached: &'static [&'static str],
}

impl<S: Subscriber + for<'span> LookupSpan<'span>> FormatEvent<S, JsonFields> for LineFormat {
    fn format_event(
        &self,
        context: &FmtContext<'_, S, JsonFields>,
        writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let line = Line { event, context, is_detached: self.detached.contains(&event.metadata().target()) };
        if let Some(kind) = self.limiter.kind_of(event.metadata()) {
            let instance = line.find(INSTANCE);
            let message = if kind == Kind::Warning { line.find("message") } else { None };
            if message.as_deref() == Some(HARMLESS_ROLLBACK) {
                return Ok(());
            }
            let job = if kind == Kind::Warning { line.find("job") } else { None };
            let level = *event.metadata().level();
            if !self.limiter.allows(kind, Source { instance, message, job, level }, Instant::now()) {
                return Ok(());
            }
        }

        if self.is_json {
            write_json(writer, &line)
        } else {
            write_text(writer, *event.metadata().level(), line.fields(None))
        }
    }
}

/// Writes the library's JSON, and adds the [`IDENTIFYING_FIELDS`] that only a span has to its top level.
fn write_json<S>(mut writer: Writer<'_>, line: &Line<'_, S>) -> fmt::Result
where
    S: Subscriber + for<'span> LookupSpan<'span>,
{
    let Line { event, context, .. } = *line;
    // The library would add the current span even to an event with `parent: None`.
    let has_spans = !event.is_root();
    let json = tracing_subscriber::fmt::format().json().flatten_event(true);
    let json = json.with_current_span(has_spans).with_span_list(has_spans);
    let mut text = String::new();
    json.format_event(context, Writer::new(&mut text), event)?;

    writer.write_str(text.trim_end().strip_suffix('}').ok_or(fmt::Error)?)?;
    for name in IDENTIFYING_FIELDS {
        if event.metadata().fields().field(name).is_none()
            && let Some(value) = line.find(name)
        {
            write!(writer, r#","{name}":{}"#, Value::from(value))?;
        }
    }
    writeln!(writer, "}}")
}

/// An event with its spans.
struct Line<'a, S> {
    event: &'a Event<'a>,
    context: &'a FmtContext<'a, S, JsonFields>,
    is_detached: bool,
}

impl<S: Subscriber + for<'span> LookupSpan<'span>> Line<'_, S> {
    /// Returns one field of the event or its spans.
    fn find(&self, name: &'static str) -> Option<String> {
        self.fields(Some(name)).take(name)
    }

    fn fields(&self, only: Option<&'static str>) -> Fields {
        let Self { event, context, is_detached } = *self;
        let mut fields = Fields { only, values: Vec::new() };
        event.record(&mut fields);
        if only.is_some() && !fields.values.is_empty() {
            return fields;
        }

        let (spans, inherited) = if is_detached {
            (context.lookup_current().map(|span| span.scope()), &IDENTIFYING_FIELDS[..])
        } else {
            (context.event_scope(), &INHERITED_FIELDS[..])
        };
        let is_debug = matches!(*event.metadata().level(), Level::DEBUG | Level::TRACE);
        for span in spans.into_iter().flatten() {
            let extensions = span.extensions();
            let Some(json) = extensions.get::<FormattedFields<JsonFields>>() else { continue };
            for (name, value) in serde_json::from_str::<Map<_, _>>(json).unwrap_or_default() {
                if is_debug || inherited.contains(&name.as_str()) {
                    match value {
                        Value::String(text) => fields.add(&name, text),
                        other => fields.add(&name, other),
                    }
                }
            }
        }
        fields
    }
}

/// The fields of an event, followed by some of its spans' fields.
struct Fields {
    /// If set, all other fields are skipped without being formatted.
    only: Option<&'static str>,
    values: Vec<(String, String)>,
}

impl Fields {
    /// Adds a field. The first value of a name wins, so an event's own field hides that of a span.
    fn add(&mut self, name: &str, value: impl fmt::Display) {
        let is_included = match self.only {
            Some(only) => name == only,
            // The bridge from the `log` crate adds each line's source location in these fields.
            None => !name.starts_with("log."),
        };
        if is_included && self.position(name).is_none() {
            self.values.push((name.to_owned(), value.to_string()));
        }
    }

    fn take(&mut self, name: &str) -> Option<String> {
        let index = self.position(name)?;
        let (_, value) = self.values.remove(index);
        Some(value)
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.values.iter().position(|(field_name, _)| field_name == name)
    }
}

impl Visit for Fields {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field.name(), value);
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.add(field.name(), format_args!("{value:?}"));
    }
}

/// Writes the time, level, instance and message as columns, and then the other fields as `name=value`.
fn write_text(mut writer: Writer<'_>, level: Level, mut fields: Fields) -> fmt::Result {
    // UTC, like the timestamps in JSON.
    let (hour, minute, second, milli) = time::UtcDateTime::now().as_hms_milli();
    let style = if writer.has_ansi_escapes() { color(level).on_default() } else { Style::new() };
    let mut line = format!("{hour:02}:{minute:02}:{second:02}.{milli:03}Z {style}{level:<5}{style:#}");
    if let Some(instance) = fields.take(INSTANCE) {
        write!(line, " {:<12}", quote(&instance))?;
    }
    let message = fields.take("message").unwrap_or_default();
    write!(line, " {:<19}", escape_controls(&message))?;

    // The trace id moves to the end of the line, and `info` lines omit it.
    if let Some(trace_id) = fields.take(TRACE_ID)
        && level != Level::INFO
    {
        fields.values.push((TRACE_ID.to_owned(), trace_id));
    }
    for (name, value) in &fields.values {
        write!(line, " {name}={}", quote(value))?;
    }
    writeln!(writer, "{}", line.trim_end())
}

fn color(level: Level) -> AnsiColor {
    match level {
        Level::ERROR => AnsiColor::Red,
        Level::WARN => AnsiColor::Yellow,
        Level::INFO => AnsiColor::Green,
        _ => AnsiColor::Blue,
    }
}

/// Quotes and escapes all but simple values, so that a user's text cannot forge a field or a line.
fn quote(value: &str) -> String {
    // Only ASCII is simple, because some other letters look like a space or an equals sign.
    let is_simple = |c: char| c.is_ascii_alphanumeric() || "-_.,:/{}".contains(c);
    if !value.is_empty() && value.chars().all(is_simple) {
        return value.to_owned();
    }
    // Unlike `{:?}`, this keeps combining marks, which scripts such as Devanagari need. An apostrophe needs
    // no escape inside double quotes.
    let mut quoted = String::from('"');
    for c in value.chars() {
        if c == '\'' || is_combining_mark(c) { quoted.push(c) } else { quoted.extend(c.escape_debug()) }
    }
    quoted + "\""
}

/// Escapes control characters, so that a message stays on one line.
fn escape_controls(message: &str) -> String {
    let escape = |c: char| if c.is_control() { c.escape_debug().to_string() } else { c.to_string() };
    message.chars().map(escape).collect()
}

#[cfg(test)]
mod tests {
    use std::future::{Ready, ready};

    use service_core::log_at;
    use service_core::log_rules::{Flood, LogRules, Omitted, Quota};
    use tokio_util::sync::CancellationToken;
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;
    use crate::observing::telemetry::LogFormat;
    use crate::observing::telemetry::rate_limit::with_counts;

    const STEPS: &str = "demo::steps";
    const OUTAGES: &str = "demo::outages";
    const CHANGES: &str = "demo::changes";
    const RULES: LogRules = LogRules {
        quotas: &[
            Quota {
                target: STEPS,
                covers: |target, level| level == Level::INFO && [STEPS, "app::retries"].contains(&target),
                flood: Flood::Traffic,
                report: |lines| tracing::info!(target: STEPS, omitted = lines.count, "steps omitted"),
            },
            Quota {
                target: OUTAGES,
                covers: |target, _| target == OUTAGES,
                flood: Flood::Outage,
                report: |Omitted { count: omitted, level, .. }| log_at!(level, omitted, "outages omitted"),
            },
        ],
        unlimited: &[STEPS, CHANGES],
        detached: &[STEPS],
        exported: &[],
    };

    macro_rules! log_step {
        ($level:ident, $($line:tt)+) => {
            tracing::event!(target: STEPS, parent: None, Level::$level, $($line)+)
        };
    }

    /// Returns the lines that `log` writes during a request.
    fn capture_log(format: LogFormat, filter: &str, log: impl FnOnce()) -> Vec<String> {
        capture_limited_log(format, Arc::new(RateLimiter::new(filter.parse().unwrap(), RULES)), log)
    }

    fn capture_limited_log(format: LogFormat, limiter: Arc<RateLimiter>, log: impl FnOnce()) -> Vec<String> {
        let is_json = format == LogFormat::Json;
        let file = tempfile::NamedTempFile::new().unwrap();
        let format = LineFormat { is_json, limiter, detached: RULES.detached };
        let layer = tracing_subscriber::fmt::layer().with_ansi(false).with_writer(file.reopen().unwrap());
        let layer = layer.fmt_fields(JsonFields::new()).event_format(format);
        tracing::subscriber::with_default(tracing_subscriber::registry().with(layer), || {
            tracing::error_span!("request", service.instance = "a-1", trace.id = "t", purchase.id = "secret")
                .in_scope(log);
        });
        std::fs::read_to_string(file).unwrap().lines().map(str::to_owned).collect()
    }

    #[test]
    fn text_is_compact_and_a_name_cannot_forge_a_field_or_a_line() {
        let lines = capture_log(LogFormat::Human, "info", || {
            // The last name has a quote, a newline, the "clear screen" escape sequence, a Unicode line
            // separator and a right-to-left override.
            for buyer in ["ana", "d'नमस्ते", "x read=9", "x\" y\n\u{1b}[2J\u{2028}\u{202e}"] {
                log_step!(INFO, service.instance = "b-2", trace.id = "t", buyer, read = 1, "seats held");
            }
            tracing::warn!("two\nlines");
            tracing::debug!("all fields");
        });

        let without_time: Vec<_> = lines.iter().map(|line| &line["09:03:51.812Z ".len()..]).collect();
        let expected = [
            "INFO  b-2          seats held          buyer=ana read=1",
            r#"INFO  b-2          seats held          buyer="d'नमस्ते" read=1"#,
            r#"INFO  b-2          seats held          buyer="x read=9" read=1"#,
            r#"INFO  b-2          seats held          buyer="x\" y\n\u{1b}[2J\u{2028}\u{202e}" read=1"#,
            r"WARN  a-1          two\nlines          trace.id=t",
            "DEBUG a-1          all fields          purchase.id=secret trace.id=t",
        ];
        assert_eq!(without_time, expected);
    }

    #[test]
    fn json_has_the_span_of_a_warning_but_not_of_a_detached_line() {
        let lines = capture_log(LogFormat::Json, "info", || {
            log_step!(INFO, service.instance = "a-1", trace.id = "t", "seats held");
            tracing::warn!("trouble");
            log_step!(INFO, "seats released");
        });

        assert!(!lines[0].contains("secret"), "{lines:?}");
        assert!(!lines[2].contains("secret"), "{lines:?}");
        assert_eq!(lines[0].matches(TRACE_ID).count(), 1, "{lines:?}");
        for line in &lines {
            let line: Value = serde_json::from_str(line).unwrap();
            assert_eq!(line[TRACE_ID], "t", "{line}");
            assert_eq!(line[INSTANCE], "a-1", "{line}");
        }
        let warning: Value = serde_json::from_str(&lines[1]).unwrap();
        assert_eq!(warning["span"]["trace.id"], "t");
        assert_eq!(warning["spans"][0]["name"], "request");
    }

    #[test]
    fn a_count_has_the_level_of_its_omitted_lines() {
        let limiter = Arc::new(RateLimiter::new("info".parse().unwrap(), RULES));
        let lines = capture_limited_log(LogFormat::Json, limiter.clone(), || {
            for _ in 0..100 {
                tracing::error!("trouble");
                tracing::warn!("trouble");
                tracing::error!(target: OUTAGES, "outage");
            }
            limiter.report();
        });

        for (level, message) in
            [("ERROR", "warnings omitted"), ("WARN", "warnings omitted"), ("ERROR", "outages omitted")]
        {
            let counts = lines.iter().filter(|line| line.contains(level) && line.contains(message));
            assert_eq!(counts.count(), 1, "{level} {message}: {lines:#?}");
        }
    }

    #[test]
    fn a_count_passes_any_filter_that_its_lines_pass() {
        let targets: tracing_subscriber::filter::Targets = "off,app=info".parse().unwrap();
        let limiter = Arc::new(RateLimiter::new(targets.clone(), RULES));
        let file = tempfile::NamedTempFile::new().unwrap();
        let layer = tracing_subscriber::fmt::layer().with_writer(file.reopen().unwrap());
        let format = LineFormat { is_json: true, limiter: limiter.clone(), detached: RULES.detached };
        let layer = layer.fmt_fields(JsonFields::new()).event_format(format);
        let subscriber = tracing_subscriber::registry().with(with_counts(targets)).with(layer);
        tracing::subscriber::with_default(subscriber, || {
            for _ in 0..100 {
                tracing::warn!(target: "app::http", "trouble");
                tracing::info!(target: "app::retries", "retrying");
                tracing::warn!(target: "other::http", "unwanted");
            }
            limiter.report();
        });

        let log = std::fs::read_to_string(file).unwrap();
        assert!(log.contains("warnings omitted") && log.contains("steps omitted"), "{log}");
        assert!(!log.contains("unwanted"), "{log}");
    }

    #[test]
    fn one_failing_background_job_does_not_hide_another() {
        const PERIOD: std::time::Duration = std::time::Duration::from_millis(1);
        fn fail_once(stop: &CancellationToken, error: &'static str) -> Ready<Result<(), &'static str>> {
            stop.cancel();
            ready(Err(error))
        }
        async fn frequent(stop: CancellationToken) {
            crate::serving::tasks::repeat(PERIOD, stop.clone(), || fail_once(&stop, "the first error")).await;
        }
        async fn rare(stop: CancellationToken) {
            crate::serving::tasks::repeat(PERIOD, stop.clone(), || fail_once(&stop, "the second error"))
                .await;
        }

        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let lines = capture_log(LogFormat::Json, "info", || {
            for _ in 0..20 {
                runtime.block_on(frequent(CancellationToken::new()));
            }
            runtime.block_on(rare(CancellationToken::new()));
        });
        assert!(lines.len() < 20, "{lines:#?}");
        assert!(lines.last().unwrap().contains("the second error"), "{lines:#?}");
    }

    #[test]
    fn a_quota_is_limited_unless_its_level_is_debug() {
        // (filter, whether all lines are written for [steps, outages, warnings about steps])
        let cases = [
            ("info", [false, false, true]),
            ("info,demo::steps=debug", [true, false, true]),
            ("debug", [true, true, true]),
        ];
        for (filter, expected) in cases {
            let lines = capture_log(LogFormat::Json, filter, || {
                for _ in 0..200 {
                    log_step!(INFO, service.instance = "a-1", trace.id = "t", "sold");
                    tracing::warn!(target: OUTAGES, "outage");
                    log_step!(WARN, service.instance = "a-1", trace.id = "t", "stale");
                }
            });

            let is_complete = |word| lines.iter().filter(|line| line.contains(word)).count() == 200;
            assert_eq!(["sold", "outage", "stale"].map(is_complete), expected, "{filter}");
        }
    }

    #[test]
    fn a_repeated_warning_hides_neither_another_one_nor_a_change_of_state() {
        let lines = capture_log(LogFormat::Json, "info", || {
            for _ in 0..200 {
                tracing::warn!("flood");
                tracing::info!(target: "app::retries", "retry");
                tracing::warn!(target: CHANGES, "change");
            }
            tracing::warn!("rare");
            tracing::warn!("there is no transaction in progress");
        });

        let count = |word| lines.iter().filter(|line| line.contains(word)).count();
        assert!(count("flood") < 20, "{lines:?}");
        assert!(count("retry") < 200, "{lines:?}");
        assert_eq!(count("change"), 200);
        assert_eq!(count("rare"), 1);
        assert_eq!(count("transaction"), 0);
    }
}

//! Content negotiation between the two text formats of `/metrics`.
//!
//! Prometheus asks for OpenMetrics, which `prometheus_client` writes. Browsers and `promtool` read only the
//! older format. Both have the same series.

use std::collections::HashSet;

use http::{HeaderMap, header};
use mime::Mime;

/// A format of `/metrics`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    OpenMetrics,
    /// The older Prometheus text format, version 0.0.4.
    Plain,
}

impl Format {
    /// Returns OpenMetrics if the client names it, and does not prefer plain text.
    pub(crate) fn accepted_by(headers: &HeaderMap) -> Self {
        let open_metrics = accept_weight(headers, "application/openmetrics-text");
        let plain = accept_weight(headers, "text/plain");
        if open_metrics > 0.0 && open_metrics >= plain { Self::OpenMetrics } else { Self::Plain }
    }

    pub(crate) fn content_type(self) -> &'static str {
        match self {
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
            Self::Plain => "text/plain; version=0.0.4; charset=utf-8",
        }
    }

    /// Converts OpenMetrics text into this format.
    pub(crate) fn convert(self, open_metrics: String) -> String {
        match self {
            Self::OpenMetrics => open_metrics,
            Self::Plain => to_plain(&open_metrics),
        }
    }
}

/// Returns the highest weight (`q`) that `Accept` gives this media type, or 0. Wildcards do not count.
fn accept_weight(headers: &HeaderMap, media_type: &str) -> f32 {
    let lists = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    // HTTP allows whitespace around a semicolon, but the parser does not.
    let parse = |range: &str| range.replace([' ', '\t'], "").parse::<Mime>().ok();
    let ranges = lists.flat_map(|list| list.split(',')).filter_map(parse);
    let weight = |range: Mime| range.get_param("q").and_then(|q| q.as_str().parse().ok()).unwrap_or(1.0);
    ranges.filter(|range| range.essence_str() == media_type).map(weight).fold(0.0, f32::max)
}

/// Converts to the older format, which has no `# EOF` line, and includes `_total` in a counter's `HELP` and
/// `TYPE` lines.
fn to_plain(open_metrics: &str) -> String {
    let counters: HashSet<_> = open_metrics
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.strip_suffix(" counter"))
        .collect();

    let convert_line = |line: &str| {
        let words: Vec<_> = line.splitn(4, ' ').collect();
        match words[..] {
            ["#", kind, name, rest] if counters.contains(name) => format!("# {kind} {name}_total {rest}\n"),
            _ => format!("{line}\n"),
        }
    };
    open_metrics.lines().filter(|line| *line != "# EOF").map(convert_line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_client_that_prefers_open_metrics_gets_it() {
        let prometheus = "application/openmetrics-text;version=1.0.0,\
            application/openmetrics-text;version=0.0.1;q=0.75,text/plain;version=0.0.4;q=0.5,*/*;q=0.1";
        for (accept, format) in [
            (prometheus, Format::OpenMetrics),
            ("Application/OpenMetrics-Text", Format::OpenMetrics),
            ("text/plain; q=0.9, application/openmetrics-text; q=0.5", Format::Plain),
            ("application/openmetrics-text ;\tversion=1.0.0", Format::OpenMetrics),
            ("application/openmetrics-text;q=0", Format::Plain),
            ("text/html,application/xhtml+xml,*/*;q=0.8", Format::Plain),
            ("*/*", Format::Plain),
        ] {
            let headers = HeaderMap::from_iter([(header::ACCEPT, accept.parse().expect("a header"))]);
            assert_eq!(Format::accepted_by(&headers), format, "{accept}");
        }
        assert_eq!(Format::accepted_by(&HeaderMap::new()), Format::Plain);
    }

    #[test]
    fn plain_text_has_the_same_series_and_describes_a_counter_by_its_whole_name() {
        let gauge = "# HELP sales_open Sales now.\n# TYPE sales_open gauge\nsales_open 2\n";
        let open = format!("# HELP sales All sales.\n# TYPE sales counter\nsales_total 7\n{gauge}# EOF\n");
        let plain =
            format!("# HELP sales_total All sales.\n# TYPE sales_total counter\nsales_total 7\n{gauge}");
        assert_eq!(Format::Plain.convert(open), plain);
    }
}

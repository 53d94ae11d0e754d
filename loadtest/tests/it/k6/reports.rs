//! Each report of a k6 script has the checks and custom metrics of its summary.

use std::path::Path;

use serde_json::Value;

use super::write_script;
use crate::{exit, has_phrase, loadtest, read_report};

pub(super) const REPORT_FLAGS: &str =
    "--summary-export report.json --report-file r.json --report-file r.md --report-file r.html";

/// The name prefixes of k6's built-in metrics.
const BUILT_IN: [&str; 7] = ["checks", "data_", "dropped_", "group_", "http_req", "iteration", "vus"];

fn read(dir: &Path, name: &str) -> String {
    std::fs::read_to_string(dir.join(name)).unwrap()
}

/// Returns a table row for each check in a group of the exported summary.
fn exported_checks(group: &Value) -> Vec<[String; 3]> {
    let own = group["checks"].as_object().unwrap().values().map(|check| {
        let label = check["path"].as_str().unwrap().trim_start_matches("::").replace("::", " › ");
        [label, check["passes"].to_string(), check["fails"].to_string()]
    });
    own.chain(group["groups"].as_object().unwrap().values().flat_map(exported_checks)).collect()
}

/// Compares the files of [`REPORT_FLAGS`] with each other, and with the terminal's `output`.
pub(super) fn assert_reports_match_summary(dir: &Path, output: &str) {
    let export = read_report(dir);
    let json: Value = serde_json::from_str(&read(dir, "r.json")).unwrap();
    let checks: Vec<goose_k6::CheckResult> =
        serde_json::from_value(json["figures"]["script_checks"].clone()).unwrap();
    let metrics: Vec<goose_k6::CustomMetric> =
        serde_json::from_value(json["figures"]["custom_metrics"].clone()).unwrap();

    let mut rows = exported_checks(&export["root_group"]);
    assert_eq!(checks.len(), rows.len());
    for check in checks {
        assert!(
            rows.contains(&[check.label(), check.passes.to_string(), check.fails.to_string()]),
            "{check:?}"
        );
    }

    let mut names: Vec<_> = export["metrics"].as_object().unwrap().keys().collect();
    names.retain(|name| !BUILT_IN.iter().any(|prefix| name.starts_with(prefix)));
    assert_eq!(Vec::from_iter(metrics.iter().map(|metric| &metric.name)), names);
    for metric in metrics {
        assert_eq!(metric.values["count"], export["metrics"][&metric.name]["count"], "{metric:?}");
        // A script's `handleSummary` replaces the terminal's summary.
        if output.contains("TOTAL RESULTS") {
            assert!(has_phrase(output, &metric.text.replace(',', "")), "{metric:?}");
        }
        rows.push([metric.name, metric.kind, metric.text]);
    }

    let markdown = read(dir, "r.md").replace('\\', "");
    let mut html = read(dir, "r.html").replace(r#" class="bad""#, "");
    for character in ['"', '\'', '<', '>', '&'] {
        html = html.replace(&format!("&#{};", u32::from(character)), &character.to_string());
    }
    for row in rows {
        assert!(markdown.contains(&format!("\n| {} |\n", row.join(" | "))), "{row:?} in {markdown}");
        assert!(html.contains(&format!("<tr><td>{}</tr>", row.join("<td>"))), "{row:?} in the HTML");
    }
}

#[tokio::test]
async fn a_passing_run_reports_its_failed_checks_and_their_names_stay_text() {
    let folder = write_script(
        "import { check, group } from 'k6';
        import { Counter, Gauge, Rate, Trend } from 'k6/metrics';
        const metrics = [new Counter('tickets'), new Gauge('left'), new Rate('sold'), new Trend('wait', true)];
        export const options = { iterations: 5, thresholds: { 'tickets{row:<q>}': ['count==5'] } };
        export default () => {
          metrics.forEach((metric) => metric.add(1, { row: '<q>' }));
          check(409, { 'got a ticket': (status) => status === 201 });
          group('<q>', () => group('pay', () => check(__ITER, { 'got a ticket': true, '<q> | *': (n) => n < 3 })));
        };",
    );
    let (status, output) = loadtest(&format!("run s.js {REPORT_FLAGS}"), folder.path()).await;

    assert_eq!(status, Some(exit::OK));
    assert_reports_match_summary(folder.path(), &output);
    for name in ["r.json", "r.md", "r.html"] {
        let report = read(folder.path(), name);
        assert!(report.contains("7 of 15 checks failed. 1 threshold: 1 passed."), "{name}");
        assert_eq!(report.contains("<q>"), name == "r.json", "{name}");
    }
}

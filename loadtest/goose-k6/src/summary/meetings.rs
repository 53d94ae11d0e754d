//! Reports the meeting points' overlap statistics: as data for `handleSummary`, as text, and as warnings.
//!
//! A meeting point collects the requests with the same `together` tag, and sends them at once to provoke a
//! race.

use serde_json::{Value, json};

use crate::metrics::ms;
use crate::test::Test;

const PROVES_NOTHING: &str = "this run proves nothing about a race";

/// Returns one JSON object per meeting point. The other functions read them back from the summary data.
pub(super) fn data(test: &Test) -> Vec<Value> {
    test.meetings.describe(|scenario, name, stats| {
        json!({
            "name": name,
            "scenario": scenario.map(|index| &test.options().scenarios[index].name),
            "groups": stats.groups,
            "incomplete_groups": stats.incomplete_groups,
            "overlapping_groups": stats.overlapping_groups,
            "requests": stats.requests,
            "sent": stats.sent,
            "within_ms": ms(stats.spread),
            "open_at_once": stats.peak_in_flight,
        })
    })
}

/// Returns the section of the summary, which is empty without a meeting point.
pub(super) fn text(data: &Value) -> String {
    let lines =
        points(data).map(|point| format!("\n    {}\n    {}\n", title(point), describe_overlap(data, point)));
    let lines: String = lines.collect();
    if lines.is_empty() { lines } else { format!("\n  █ MEETING POINTS\n{lines}") }
}

/// Returns the warnings about groups that timed out or did not overlap. They go to the log, so that they also
/// appear if the script has its own summary.
pub(super) fn warnings(data: &Value) -> Vec<String> {
    let mut warnings = Vec::new();
    for point in points(data) {
        let title = title(point);
        if count(point, "incomplete_groups") > 0 {
            warnings.push(format!(
                "meeting point {title}: {} of {} groups left before all VUs arrived (--together-limit)",
                point["incomplete_groups"], point["groups"]
            ));
        }
        if proves_nothing(data, point) {
            warnings.push(format!("meeting point {title}: no requests overlapped, so {PROVES_NOTHING}"));
        }
    }
    warnings
}

/// Whether the lack of overlapping requests means that no race was tested.
///
/// An overlap anywhere in the same scenario is enough: if an earlier step takes the seat, only the winner
/// reaches the next meeting point. A point outside the scenarios, as in `setup`, has only one virtual user,
/// so an overlap anywhere in the test is enough for it.
fn proves_nothing(data: &Value, point: &Value) -> bool {
    let scenario = &point["scenario"];
    !points(data).any(|other| has_overlap(other) && (scenario.is_null() || other["scenario"] == *scenario))
}

/// Returns a line such as `✓ 5 requests left within 0.12 ms; 5 were open at once`.
fn describe_overlap(data: &Value, point: &Value) -> String {
    let groups = count(point, "groups");
    let requests = count(point, "requests");
    let sent = count(point, "sent");
    let open = count(point, "open_at_once");

    let sent_text = if sent == requests { sent.to_string() } else { format!("{sent} of {requests}") };
    let noun = if requests == 1 { "request" } else { "requests" };
    let spread_ms = point["within_ms"].as_f64().unwrap_or_default();
    let timing = match groups {
        _ if sent == 0 => String::new(),
        1 => format!(" within {spread_ms:.2} ms"),
        _ => format!(" in {groups} groups, each within {spread_ms:.2} ms"),
    };
    let caveat = match count(point, "overlapping_groups") {
        overlapping if overlapping < groups => format!(", but only {overlapping} of the groups overlapped"),
        _ => String::new(),
    };

    if has_overlap(point) {
        format!("✓ {sent_text} {noun} left{timing}; {open} were open at once{caveat}")
    } else if proves_nothing(data, point) {
        format!("! {sent_text} {noun} left{timing}; none overlapped, so {PROVES_NOTHING}")
    } else {
        format!("  {sent_text} {noun} left{timing}")
    }
}

fn title(point: &Value) -> String {
    let name = &point["name"];
    match point["scenario"].as_str() {
        Some(scenario) => format!("{name} of scenario {scenario}"),
        None => name.to_string(),
    }
}

fn has_overlap(point: &Value) -> bool {
    count(point, "open_at_once") > 1
}

fn count(point: &Value, member: &str) -> u64 {
    point[member].as_u64().unwrap_or_default()
}

fn points(data: &Value) -> impl Iterator<Item = &Value> {
    data["meeting_points"].as_array().into_iter().flatten()
}

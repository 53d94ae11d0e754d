//! Renders the runs of `loadtest compare --script` as a table, and as `script.json`.

use buyers::Verdict;
use buyers::judge::{Check, Kind, round_names};
use serde::Serialize;
use ticketing_types::Strategy;
use ticketing_types::audit::{self, AuditReport};

use super::wrap::wrap;
use crate::cli::CompareArgs;
use crate::explain::conclusion::Conclusion;
use crate::explain::script::notes;
use crate::measurements::script_run::ScriptRun;

pub(crate) const FILE_NAME: &str = "script.json";

/// One run: a row of the table, and an element of `script.json`.
#[derive(Serialize)]
pub(crate) struct Row<'a> {
    strategy: Strategy,
    #[serde(serialize_with = "round_names")]
    verdict: Verdict,
    audits: Vec<&'a AuditReport>,
    /// The audits of the events that existed before the run.
    audits_before: Vec<&'a AuditReport>,
    /// What the run added to the audits' counts. `None` if nothing was audited, or an audit was inconclusive.
    added: Option<Added>,
    /// Whether the script met its own thresholds and did not mark itself as failed.
    script_passed: bool,
    notes: Vec<String>,
    checks: &'a [Check],
    /// The conclusion of all runs together, without their checks.
    result: Conclusion,
}

/// How much a run increased its events' audit counts.
#[derive(Clone, Copy, Serialize)]
struct Added {
    /// Includes tickets that were cancelled later.
    sold: i64,
    oversold: i64,
    double_charged: i64,
}

pub(crate) fn rows<'a>(runs: &'a [ScriptRun], conclusion: &'a Conclusion) -> Vec<Row<'a>> {
    // Each run's checks end with its audit.
    let checks_by_run = conclusion.checks.split_inclusive(|check| check.kind == Kind::Audit);
    let rows = runs.iter().zip(checks_by_run).map(|(run, checks)| {
        let ScriptRun { side, events, failure } = run;
        let is_counted =
            !events.is_empty() && events.iter().all(|event| event.after.verdict != audit::Verdict::Unknown);
        let round = side.rounds.first().filter(|_| is_counted);
        Row {
            strategy: side.name,
            verdict: side.verdict,
            audits: events.iter().map(|event| &event.after).collect(),
            audits_before: events.iter().filter_map(|event| event.audit_before()).collect(),
            added: round.map(|it| Added {
                sold: it.sold,
                oversold: it.oversold,
                double_charged: it.double_charged,
            }),
            script_passed: failure.is_none() && !side.rounds.is_empty(),
            notes: notes(run),
            checks,
            result: Conclusion { checks: Vec::new(), ..conclusion.clone() },
        }
    });
    rows.collect()
}

/// Formats one row per run, followed by the findings of their audits and their other notes.
pub(crate) fn table(runs: &[Row<'_>], args: &CompareArgs) -> String {
    let headers = ["verdict", "strategy", "seats", "sold", "oversold", "extra charges", "thresholds"];
    let text_columns = 2;
    let mut table = kit_text::table_of_numbers(headers, text_columns);
    let mut notes = String::new();
    for run in runs {
        let mut row = vec![run.verdict.name().to_owned(), run.strategy.to_string()];
        if run.verdict != Verdict::Skipped {
            let seats = run.audits.iter().map(|audit| audit.capacity).sum();
            match run.added {
                Some(added) => {
                    let counts = [seats, added.sold, added.oversold, added.double_charged];
                    row.extend(counts.map(|count| count.to_string()));
                }
                None => row.extend(["?"; 4].map(str::to_owned)),
            }
            let verdicts = run.checks.iter().filter(|it| it.kind == Kind::Threshold).map(|it| it.verdict);
            let thresholds = match verdicts.max_by_key(|&verdict| (verdict != Verdict::Pass, verdict)) {
                None => "none",
                Some(Verdict::Pass) => "met",
                Some(Verdict::Untested) => "untested",
                Some(_) => "missed",
            };
            row.push(thresholds.to_owned());
        }
        table.add_row(row);

        for note in &run.notes {
            notes += &wrap(&format!("{}: {note}", run.strategy), 2);
        }
    }

    let charge_note = match args.charge_strategy {
        Some(strategy) => format!("All runs have the charge strategy {strategy}."),
        None => {
            "Each strategy also brings its own charge strategy, unless the script names one. To change only \
                 inventory's lock, add --charge-strategy unique."
                .to_owned()
        }
    };
    format!("{}\n\n{notes}{}", table.trim_fmt(), wrap(&charge_note, 0))
}

//! [`ScriptRun`]: one run of `loadtest compare --script`, with its verdict and its notes.

use buyers::judge::{Check, Part, Threshold, round_names};
use buyers::{AuditedEvent, SideReport, Verdict};
use serde::Serialize;
use ticketing_types::Strategy;
use ticketing_types::audit::{self, AuditReport};

use crate::explain::conclusion::Conclusion;

/// What one run of the script left behind, besides its round.
#[derive(Default)]
pub(crate) struct Observed {
    pub(crate) events: Vec<AuditedEvent>,
    pub(crate) thresholds: Vec<Threshold>,
    /// Why the script failed, if it missed a threshold or marked itself as failed.
    pub(crate) failure: Option<String>,
}

/// One judged run of the script: a row of the table, and an element of `script.json`.
#[derive(Serialize)]
pub(crate) struct ScriptRun {
    pub(crate) strategy: Strategy,
    #[serde(serialize_with = "round_names")]
    pub(crate) verdict: Verdict,
    pub(crate) audits: Vec<AuditReport>,
    /// The audits of the events that existed before the run.
    pub(crate) audits_before: Vec<AuditReport>,
    /// What the run added to the audits' counts. `None` if nothing was audited, or an audit was inconclusive.
    pub(crate) added: Option<Added>,
    /// Whether the script met its own thresholds and did not mark itself as failed.
    pub(crate) script_passed: bool,
    pub(crate) notes: Vec<String>,
    pub(crate) checks: Vec<Check>,
    /// The conclusion of all runs together, without their checks.
    pub(crate) result: Option<Conclusion>,
    #[serde(skip)]
    pub(crate) side: SideReport,
    #[serde(skip)]
    pub(crate) events: Vec<AuditedEvent>,
    #[serde(skip)]
    pub(crate) thresholds: Vec<Threshold>,
}

/// How much a run increased its events' audit counts.
#[derive(Clone, Copy, Serialize)]
pub(crate) struct Added {
    /// Includes tickets that were cancelled later.
    pub(crate) sold: i64,
    pub(crate) oversold: i64,
    pub(crate) double_charged: i64,
}

impl ScriptRun {
    pub(crate) fn new(side: SideReport, observed: Observed) -> Self {
        let Observed { events, thresholds, failure } = observed;
        let is_counted =
            !events.is_empty() && events.iter().all(|event| event.after.verdict != audit::Verdict::Unknown);
        let round = side.rounds.first().filter(|_| is_counted);
        let mut run = Self {
            strategy: side.name,
            verdict: side.verdict,
            audits: events.iter().map(|event| event.after.clone()).collect(),
            audits_before: events.iter().filter_map(|event| event.audit_before().cloned()).collect(),
            added: round.map(|it| Added {
                sold: it.sold,
                oversold: it.oversold,
                double_charged: it.double_charged,
            }),
            script_passed: failure.is_none() && !side.rounds.is_empty(),
            notes: Vec::new(),
            checks: Vec::new(),
            result: None,
            side,
            events,
            thresholds,
        };
        run.notes = super::notes(&run).into_iter().chain(failure).collect();
        run
    }

    /// Returns this run as the judge needs it, with the strategy after each check's name.
    pub(crate) fn part(&self) -> Part<'_> {
        let label = |name: &str| format!("{name} ({})", self.strategy);
        let labelled = |it: &Threshold| Threshold { rule: label(&it.rule), ..it.clone() };
        Part {
            name: label("audit"),
            summary: self.notes.first().map_or(self.verdict.round_name(), String::as_str).to_owned(),
            sides: std::slice::from_ref(&self.side),
            thresholds: self.thresholds.iter().map(labelled).collect(),
        }
    }
}

//! `loadtest compare --script`: runs a k6 script with each strategy, and audits the events that it created or
//! bought from.
//!
//! Without `--target` each run gets a new shop, so a script may use fixed ids and keys. The counts come from
//! the audit, not from the script. `request_watcher` intercepts the requests and feeds `events` and
//! `responses`. `verdict` evaluates their findings, and `explanation` describes them in prose.
//!
//! In `script.json`, each run has its own `checks`, and a copy of the command's overall `result`.

mod damage;
mod events;
mod explanation;
mod request_watcher;
mod responses;
mod verdict;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use anyhow::{bail, ensure};
use buyers::judge::Promises;
use buyers::{Plan, RunId, Shop, ShopError, StrategyReport, StrategyVerdict, judge};
use clap::Parser as _;
use goose_k6::{Exit, Outcome, RunArgs};
use kit_output::{errln, out, outln};
use serde::Serialize;
use ticketing_types::Strategy;
use ticketing_types::audit::{AuditReport, Verdict};
use ticketing_types::plural;

use self::events::AuditedEvent;
use self::explanation::RunVerdict;
use self::request_watcher::{Observations, RequestWatcher};
use self::verdict::AuditDelta;
use crate::cli::CompareArgs;
use crate::commands::health_probe;
use crate::drive_goose::output_filter::OutputFilter;
use crate::evaluation::conclusion::{Check, Conclusion, EXIT_INCOMPLETE, Kind, State};
use crate::evaluation::k6_outcome;
use crate::measurements::surroundings::Surroundings;
use crate::report;
use crate::report::reserved_files::{Format, ReportFile, ReservedFiles};
use crate::target::Target;

const UNSAFE_CHARGES_NOTE: &str = "purchases had fresh payment keys or an unsafe charge strategy, which can \
    charge twice regardless of inventory's lock";
const CARTS_NOTE: &str = "the table counts a cart's extra charge once for each of its events";
const NO_OVERLAP_NOTE: &str =
    "no two purchases of one event overlapped, so this run did not test the lock: give each event more VUs";

/// One run of the script: a row of the table, and an element of `script.json`.
#[derive(Serialize)]
struct Run {
    strategy: Strategy,
    verdict: StrategyVerdict,
    audits: Vec<AuditReport>,
    /// The audits of the events that existed before the run.
    audits_before: Vec<AuditReport>,
    /// What the run added to the audits' counts. `None` if nothing was audited, or an audit was inconclusive.
    added: Option<AuditDelta>,
    /// Whether the script met its own thresholds and did not mark itself as failed.
    script_passed: bool,
    notes: Vec<String>,
    checks: Vec<Check>,
    /// The conclusion of all runs together, without their checks.
    result: Option<Conclusion>,
    #[serde(skip)]
    events: Vec<AuditedEvent>,
    #[serde(skip)]
    has_multi_event_cart: bool,
}

impl Run {
    /// Returns the entry for a strategy that the shop does not support.
    fn skipped(strategy: Strategy, reason: String) -> Self {
        Self {
            strategy,
            verdict: StrategyVerdict::Skipped,
            audits: Vec::new(),
            audits_before: Vec::new(),
            added: None,
            script_passed: false,
            checks: vec![Check::audit(format!("audit ({strategy})"), State::Skipped, reason.clone())],
            notes: vec![reason],
            result: None,
            events: Vec::new(),
            has_multi_event_cart: false,
        }
    }

    /// Returns the verdict to display. It comes from the audit, which is always the last check.
    fn state(&self) -> State {
        self.checks.last().map_or(self.verdict.into(), |audit| audit.verdict)
    }
}

/// Runs the comparison, writes `script.json`, and returns the exit status.
pub(super) async fn run(args: &CompareArgs, script: &Path) -> anyhow::Result<u8> {
    ensure!(script.is_file(), "cannot read {}: the script must be an existing file", script.display());
    ensure!(
        script.extension().is_none_or(|extension| extension != "toml"),
        "a TOML script is for `loadtest sale --script`"
    );

    let file = args.out.join("script.json");
    let mut reserved = ReservedFiles::reserve(vec![ReportFile::new(&file, Format::Json)], EXIT_INCOMPLETE)?;
    let status = compare(args, script, &file, &mut reserved).await;
    reserved.record_error(status)
}

/// Runs all rounds, prints the summary, and writes the runs to `file`, which is already `reserved`.
async fn compare(
    args: &CompareArgs,
    script: &Path,
    file: &Path,
    reserved: &mut ReservedFiles,
) -> anyhow::Result<u8> {
    let mut runs = Vec::new();
    let mut surroundings = Surroundings::default();
    let mut strategies = args.strategies.clone();
    for round in 1..=args.rounds {
        for &strategy in &strategies {
            errln!("round {round}/{} {strategy}", args.rounds);
            let target = Target::open(&args.shop).await?;
            let run = async |_: &_| run_and_audit(args, &target, script, strategy).await;
            runs.push(health_probe::watch(&target, &mut surroundings, run).await?);
        }
        // Each round starts with a different strategy.
        strategies.rotate_left(1);
    }
    runs.sort_by_key(|run| args.strategies.iter().position(|&strategy| strategy == run.strategy));

    let charge_note = match args.charge_strategy {
        Some(strategy) => format!("All runs have the charge strategy {strategy}."),
        None => {
            "Each strategy also brings its own charge strategy, unless the script names one. To change only \
                 inventory's lock, add --charge-strategy raft."
                .to_owned()
        }
    };
    let conclusion = conclude(args, &runs, surroundings);
    out!("\n{}\n{}{}", conclusion.explanation_text(), table(&runs), report::wrap(&charge_note, 0));

    let result = Conclusion { checks: Vec::new(), ..conclusion.clone() };
    for run in &mut runs {
        run.result = Some(result.clone());
    }
    reserved.write(&conclusion, [Some(serde_json::to_string_pretty(&runs)?)])?;
    outln!("The audits are in {}.", report::host_path(file).display());
    out!("\n{}", conclusion.text());
    Ok(conclusion.status())
}

/// Combines the runs into the command's verdict and its explanation.
fn conclude(args: &CompareArgs, runs: &[Run], surroundings: Surroundings) -> Conclusion {
    let reports: Vec<_> = runs
        .iter()
        .map(|run| StrategyReport { verdict: run.verdict, ..judge::strategy(run.strategy, Vec::new()) })
        .collect();
    let checks = runs.iter().flat_map(|run| run.checks.clone()).collect();
    let conclusion = Conclusion::of_shop(&reports, checks);

    let verdicts: Vec<_> = runs
        .iter()
        .map(|run| RunVerdict {
            strategy: run.strategy,
            state: run.state(),
            events: &run.events,
            has_multi_event_cart: run.has_multi_event_cart,
        })
        .collect();
    let caveats = explanation::caveats(&verdicts, surroundings);
    let command_line = args.command_line().with_reports_in(&args.out);
    let explanation = explanation::explanation(&verdicts, &caveats, command_line);
    conclusion.with_explanation(explanation, &caveats)
}

/// Runs the script once with `strategy`, and judges the audits of its events.
async fn run_and_audit(
    args: &CompareArgs,
    target: &Target,
    script: &Path,
    strategy: Strategy,
) -> anyhow::Result<Run> {
    let plan = Plan {
        charge_strategy: args.charge_strategy,
        payment_key: args.payment_key,
        fault: args.widening_fault(),
        ..Plan::new(RunId::fresh(), strategy)
    };
    match target.shop.probe(&plan).await {
        Err(ShopError::StrategyUnavailable { detail }) => return Ok(Run::skipped(strategy, detail)),
        result => result?,
    }

    let (outcome, watcher) = run_script(args, script, &target.shop, &plan).await?;
    let (events, incomplete_reason) = watcher.events.audit().await;
    let observations = watcher.observations();
    let added = AuditDelta::sum_over(&events);
    let is_counted = !events.is_empty() && events.iter().all(|event| event.after.verdict != Verdict::Unknown);

    let mut notes = Vec::from_iter(incomplete_reason);
    notes.extend(evidence_gaps(&observations, &outcome, is_counted.then_some(added.sold)));
    let lacks_evidence = !notes.is_empty();
    let charges_once = plan.charge_strategy().never_charges_twice() && !observations.allows_double_charge;
    let promises =
        Promises { seats: strategy.never_oversells(), purchases: charges_once, charges: charges_once };
    let (verdict, notes_on_events) = verdict::judge(&events, promises, lacks_evidence);

    notes.extend(notes_on_events);
    if added.double_charged > 0 && observations.allows_double_charge {
        notes.push(UNSAFE_CHARGES_NOTE.to_owned());
    }
    if added.double_charged > 0 && observations.has_multi_event_cart {
        notes.push(CARTS_NOTE.to_owned());
    }
    let is_untested = added.sold > 0 && !observations.responses.has_overlap;
    if is_untested {
        notes.push(NO_OVERLAP_NOTE.to_owned());
    }

    let state =
        if verdict == StrategyVerdict::Pass && is_untested { State::Untested } else { verdict.into() };
    let observed = notes.first().map_or(verdict.name(), String::as_str);
    let checks = checks(strategy, &outcome, Check::audit("audit".to_owned(), state, observed.to_owned()));
    let script_passed = outcome.failure.is_none();
    notes.extend(outcome.failure.map(|failure| failure.message));
    Ok(Run {
        strategy,
        verdict,
        audits: events.iter().map(|event| event.after.clone()).collect(),
        audits_before: events.iter().filter_map(|event| event.audit_before().cloned()).collect(),
        added: is_counted.then_some(added),
        script_passed,
        notes,
        checks,
        result: None,
        events,
        has_multi_event_cart: observations.has_multi_event_cart,
    })
}

/// Returns the reasons why a clean audit would prove nothing. `sold` is the number of new tickets, if known.
fn evidence_gaps(observations: &Observations, outcome: &Outcome, sold: Option<i64>) -> Vec<String> {
    let mut gaps = observations.responses.evidence_gaps(sold);
    if observations.purchases_elsewhere > 0 {
        let purchases = plural(observations.purchases_elsewhere, "purchase");
        gaps.push(format!(
            "{purchases} went to an address other than BASE_URL, and only that shop is audited"
        ));
    }
    if outcome.broken_iterations > 0 {
        gaps.push(format!("{} did not finish", plural(outcome.broken_iterations, "iteration")));
    }
    gaps
}

/// Returns the script's checks followed by `audit`, each labelled with the strategy.
fn checks(strategy: Strategy, outcome: &Outcome, audit: Check) -> Vec<Check> {
    // If the audit found expected damage, a missed threshold (such as one on oversold seats) is expected too.
    let missed = if audit.verdict == State::Damage { State::Damage } else { State::Fail };
    let mut checks = k6_outcome::checks(outcome);
    for check in &mut checks {
        if check.verdict == State::Fail {
            check.verdict = missed;
        }
    }
    checks.push(audit);
    for check in &mut checks {
        check.rule += &format!(" ({strategy})");
    }
    checks
}

/// Runs the script. Fails if it does not finish, or sends a header that conflicts with the plan.
async fn run_script(
    args: &CompareArgs,
    script: &Path,
    shop: &Shop,
    plan: &Plan,
) -> anyhow::Result<(Outcome, Arc<RequestWatcher>)> {
    // Parse, so that the environment variables of `loadtest run`, such as its limits, apply here too.
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let mut run_args = RunArgs::try_parse_from([Path::new("run"), Path::new("--"), script])?;
    // Each run would overwrite these files, and none of them would have the audit.
    run_args.report_file = Vec::new();
    run_args.summary_export = None;
    run_args.out = Vec::new();
    let token = args.shop.presenter.presenter_token.as_ref().map_or("", |token| token.expose());
    let variables =
        [("BASE_URL", shop.base()), ("STRATEGY", plan.strategy.name()), ("PRESENTER_TOKEN", token)];
    run_args.env = args.env.clone();
    run_args.env.extend(variables.map(|(name, value)| format!("{name}={value}")));

    let watcher = Arc::new(RequestWatcher::new(shop, plan)?);
    let hook = Arc::clone(&watcher);
    let (outcome_tx, outcome_rx) = tokio::sync::oneshot::channel();
    let _filter = OutputFilter::hide_all()?;
    // Not `spawn_blocking`: after Ctrl-C, the runtime would wait for it.
    std::thread::spawn(move || {
        let outcome = goose_k6::run(run_args, Some(hook), &AtomicBool::new(false));
        let _ = outcome_tx.send(outcome);
    });
    let outcome = outcome_rx.await?;

    if let Some(failure) = &outcome.failure
        && !matches!(failure.exit, Exit::Thresholds | Exit::MarkedFailed)
    {
        let message = &failure.message;
        ensure!(
            !shop.is_silent().await,
            "the shop stopped responding, and the script did not finish: {message}"
        );
        bail!("{message}");
    }
    if let Some(header) = &watcher.observations().conflict {
        bail!("the script sends {header}: leave this header out");
    }
    Ok((outcome, watcher))
}

/// Formats one row per run, followed by the findings of their audits and their other notes.
fn table(runs: &[Run]) -> String {
    let headers = ["verdict", "strategy", "seats", "sold", "oversold", "extra charges", "thresholds"];
    let text_columns = 2;
    let mut table = service_kit::table_of_numbers(headers, text_columns);
    let mut notes = String::new();
    for run in runs {
        let mut row = vec![run.state().name().to_owned(), run.strategy.to_string()];
        if run.verdict != StrategyVerdict::Skipped {
            let seats = run.audits.iter().map(|audit| audit.capacity).sum();
            match run.added {
                Some(added) => {
                    let counts = [seats, added.sold, added.oversold, added.double_charged];
                    row.extend(counts.map(|count| count.to_string()));
                }
                None => row.extend(["?"; 4].map(str::to_owned)),
            }
            let has_thresholds = run.checks.iter().any(|check| check.kind == Kind::Threshold);
            let thresholds = match (run.script_passed, has_thresholds) {
                (false, _) => "missed",
                (true, true) => "met",
                (true, false) => "none",
            };
            row.push(thresholds.to_owned());
        }
        table.add_row(row);

        let findings = verdict::findings(&run.events);
        let other_notes = run.notes.iter().filter(|note| !findings.contains(note));
        for note in findings.iter().chain(other_notes) {
            notes += &report::wrap(&format!("{}: {note}", run.strategy), 2);
        }
    }
    format!("{}\n\n{notes}", table.trim_fmt())
}

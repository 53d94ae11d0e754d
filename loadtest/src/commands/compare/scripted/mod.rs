//! `loadtest compare --script`: runs a k6 script with each strategy, and audits the events that it created or
//! bought from.
//!
//! Without `--target` each run gets a new shop, so a script may use fixed ids and keys. The counts come from
//! the audit, not from the script. `request_watcher` and `events` collect the evidence for the judge, and
//! `explain::script` describes its verdicts in prose.
//!
//! In `script.json`, each run has its own `checks`, and a copy of the command's overall `result`.

mod events;
mod request_watcher;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use anyhow::{bail, ensure};
use buyers::judge::{self, Control, Kind, Side};
use buyers::{Plan, RunId, Shop, Verdict};
use clap::Parser as _;
use goose_k6::{Exit, Outcome, RunArgs};
use kit_output::{errln, out, outln};
use ticketing_types::{Strategy, plural};

use self::request_watcher::RequestWatcher;
use crate::cli::CompareArgs;
use crate::commands::health_probe;
use crate::explain::conclusion::Conclusion;
use crate::explain::k6_outcome;
use crate::explain::script::{self, Observed, ScriptRun};
use crate::measurements::surroundings::Surroundings;
use crate::report;
use crate::report::reserved_files::{Format, ReportFile, ReservedFiles};
use crate::send::output_filter::OutputFilter;
use crate::target::Target;

const REPORT_NAME: &str = "script.json";

/// Returns the report's file, unless `script` is not a k6 script.
pub(super) fn report_file(args: &CompareArgs, script: &Path) -> anyhow::Result<ReportFile> {
    ensure!(script.is_file(), "cannot read {}: the script must be an existing file", script.display());
    ensure!(
        script.extension().is_none_or(|extension| extension != "toml"),
        "a TOML script is for `loadtest sale --script`"
    );

    Ok(ReportFile::new(args.out.join(REPORT_NAME), Format::Json))
}

/// Runs all rounds, prints the summary, and writes the runs to the `reserved` file.
pub(super) async fn compare(
    args: &CompareArgs,
    script: &Path,
    reserved: &mut ReservedFiles,
) -> anyhow::Result<Conclusion> {
    let mut runs = Vec::new();
    let mut surroundings = Surroundings::default();
    let mut strategies = args.strategies.clone();
    for round in 1..=args.rounds {
        let mut results = Vec::new();
        for &strategy in &strategies {
            errln!("round {round}/{} {strategy}", args.rounds);
            let target = Target::open(&args.shop).await?;
            let run = run_and_audit(args, &target.shop, script, strategy);
            let (side, observed) = health_probe::watch(&target, &mut surroundings, run).await?;
            target.close(side.rounds.first().map_or(Verdict::Skipped, |round| round.verdict)).await;
            results.push((side, observed));
        }
        let (sides, observed): (_, Vec<_>) = results.into_iter().unzip();
        let sides = judge::sides(sides, Some(Control::ANY_DAMAGE)).into_iter();
        runs.extend(sides.zip(observed).map(|(side, observed)| ScriptRun::new(side, observed)));

        // Each round starts with a different strategy.
        strategies.rotate_left(1);
    }
    runs.sort_by_key(|run| args.strategies.iter().position(|&strategy| strategy == run.strategy));

    let charge_note = match args.charge_strategy {
        Some(strategy) => format!("All runs have the charge strategy {strategy}."),
        None => {
            "Each strategy also brings its own charge strategy, unless the script names one. To change only \
                 inventory's lock, add --charge-strategy unique."
                .to_owned()
        }
    };
    let parts = runs.iter().map(ScriptRun::part).collect();
    let verdict = judge::run(judge::Run { parts, shares_thresholds: true, ..judge::Run::default() });
    let caveats = script::caveats(&runs, surroundings);
    let explanation = script::explanation(&runs, &caveats, args.command_line().with_reports_in(&args.out));
    let conclusion = Conclusion::explained(verdict, explanation, &caveats);

    // Each run's checks end with its audit.
    let checks_by_run = conclusion.checks.split_inclusive(|check| check.kind == Kind::Audit);
    for (run, checks) in runs.iter_mut().zip(checks_by_run) {
        run.checks = checks.to_vec();
        run.result = Some(Conclusion { checks: Vec::new(), ..conclusion.clone() });
    }
    out!("\n{}\n{}{}", conclusion.explanation_text(), table(&runs), report::wrap(&charge_note, 0));
    reserved.write(&conclusion, [Some(serde_json::to_string_pretty(&runs)?)])?;
    outln!("The audits are in {}.", report::host_path(&args.out.join(REPORT_NAME)).display());
    out!("\n{}", conclusion.text());
    Ok(conclusion)
}

/// Runs the script once with `strategy`, audits its events, and has the judge assess that round.
async fn run_and_audit(
    args: &CompareArgs,
    shop: &Shop,
    script: &Path,
    strategy: Strategy,
) -> anyhow::Result<(Side, Observed)> {
    let plan = Plan {
        charge_strategy: args.charge_strategy,
        payment_key: args.payment_key,
        fault: args.widening_fault(),
        storm: None,
        ..Plan::new(RunId::fresh(), strategy)
    };
    if let Err(error) = shop.probe(&plan).await {
        let unavailable = Some(error.into_skip_reason()?);
        let side = Side { setting: strategy.name(), strategy, rounds: Vec::new(), unavailable };
        return Ok((side, Observed::default()));
    }

    let counters_before = shop.lock_counters().await;
    let (outcome, watcher) = run_script(args, script, shop, &plan).await?;
    let mut evidence = watcher.evidence(&plan).await;
    evidence.check_holders(shop, &counters_before).await;
    if outcome.broken_iterations > 0 {
        evidence.gaps.push(format!("{} did not finish", plural(outcome.broken_iterations, "iteration")));
    }

    let side = Side::of_round(judge::round(&evidence));
    let thresholds = k6_outcome::thresholds(&outcome);
    let failure = outcome.failure.map(|failure| failure.message);
    Ok((side, Observed { events: evidence.events.unwrap_or_default(), thresholds, failure }))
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
fn table(runs: &[ScriptRun]) -> String {
    let headers = ["verdict", "strategy", "seats", "sold", "oversold", "extra charges", "thresholds"];
    let text_columns = 2;
    let mut table = service_kit::table_of_numbers(headers, text_columns);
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
            notes += &report::wrap(&format!("{}: {note}", run.strategy), 2);
        }
    }
    format!("{}\n\n{notes}", table.trim_fmt())
}

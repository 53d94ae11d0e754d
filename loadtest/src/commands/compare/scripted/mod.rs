//! `loadtest compare --script`: runs a k6 script with each strategy, and audits the events that it created or
//! bought from.
//!
//! Without `--target` each run gets a new shop, so a script may use fixed ids and keys. The counts come from
//! the audit, not from the script. `request_watcher` and `events` collect the evidence for the judge.

mod events;
mod request_watcher;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use anyhow::{bail, ensure};
use buyers::judge::{self, Control, Part, Side, Threshold};
use buyers::{AuditedEvent, Plan, RunId, Shop, Verdict};
use clap::Parser as _;
use goose_k6::{Exit, Outcome, RunArgs};
use kit_output::errln;
use ticketing_types::{Strategy, plural};

use self::request_watcher::RequestWatcher;
use crate::cli::CompareArgs;
use crate::commands::load_test::LoadTest;
use crate::commands::results::{Figures, Results};
use crate::measurements::script_run::ScriptRun;
use crate::measurements::threshold;
use crate::report::reserved_files::{Format, ReportFile};
use crate::report::script::FILE_NAME;
use crate::send::output_filter::OutputFilter;

/// What one run of the script left behind, besides its round.
#[derive(Default)]
struct Observed {
    events: Vec<AuditedEvent>,
    thresholds: Vec<Threshold>,
    failure: Option<String>,
}

/// Returns the report's file, unless `script` is not a k6 script.
pub(super) fn report_file(args: &CompareArgs, script: &Path) -> anyhow::Result<ReportFile> {
    ensure!(script.is_file(), "cannot read {}: the script must be an existing file", script.display());
    ensure!(
        script.extension().is_none_or(|extension| extension != "toml"),
        "a TOML script is for `loadtest sale --script`"
    );

    Ok(ReportFile::new(args.out.join(FILE_NAME), Format::Json))
}

/// Runs the script with each strategy, in each round.
pub(super) async fn send<'a>(
    test: &mut LoadTest,
    args: &'a CompareArgs,
    script: &Path,
) -> anyhow::Result<Results<'a>> {
    let mut rounds = Vec::new();
    let conditions = test.send(async |venue| {
        let mut strategies = args.strategies.clone();
        for round in 1..=args.rounds {
            let results = rounds.push_mut(Vec::new());
            for &strategy in &strategies {
                errln!("round {round}/{} {strategy}", args.rounds);
                let shop = venue.open(&args.shop).await?;
                let (side, _) = results.push_mut(run_and_audit(args, &shop, script, strategy).await?);
                venue.probe().await;
                venue.close(side.rounds.first().map_or(Verdict::Skipped, |round| round.verdict)).await;
            }
            // Each round starts with a different strategy.
            strategies.rotate_left(1);
        }
        Ok(())
    });
    let conditions = conditions.await?;

    let mut runs = Vec::new();
    for results in rounds {
        let (sides, observed): (_, Vec<_>) = results.into_iter().unzip();
        runs.extend(judge::sides(sides, Some(Control::ANY_DAMAGE)).into_iter().zip(observed));
    }
    runs.sort_by_key(|(side, _)| args.strategies.iter().position(|&strategy| strategy == side.name));
    let runs = runs.into_iter().map(|(side, Observed { events, thresholds, failure })| {
        let part = Part::of_strategy(side.clone(), thresholds, args.given.named_strategies);
        (part, ScriptRun { side, events, failure })
    });
    let (parts, runs) = runs.unzip();
    Ok(Results { parts, conditions, figures: Figures::Script { args, runs } })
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
        return Ok((Side::new(strategy, Some(error.into_skip_reason()?)), Observed::default()));
    }

    let counters_before = shop.lock_counters().await;
    let (outcome, watcher) = run_script(args, script, shop, &plan).await?;
    let mut evidence = watcher.evidence(&plan).await;
    evidence.check_holders(shop, &counters_before).await;
    if outcome.broken_iterations > 0 {
        evidence.gaps.push(format!("{} did not finish", plural(outcome.broken_iterations, "iteration")));
    }

    let side = Side::of_round(judge::round(&evidence));
    let thresholds = threshold::compare::of_script(&outcome);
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
    let token = args.shop.presenter.presenter_token.as_ref().map_or_default(|token| token.expose());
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

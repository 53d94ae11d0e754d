//! `loadtest compare --script`: runs a k6 script with each strategy, and audits the events that it has created.
//!
//! Each run gets a new shop, so a script may use fixed ids and keys. The counts come from the audit, not from the script.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use buyers::{Plan, RunId, Shop, ShopError, StrategyReport, StrategyVerdict, judge};
use clap::Parser as _;
use goose_k6::{Exit, Outcome, RunArgs};
use serde::Serialize;
use ticketing_types::Strategy;
use ticketing_types::audit::{AuditReport, Verdict};

use super::traffic::{Seen, Traffic};
use crate::cli::CompareArgs;
use crate::report;
use crate::target::Target;

/// How long the audit waits for purchases that continue in the background.
const AUDIT_WAIT: Duration = Duration::from_secs(60);

/// One run of the script: a row of the table, and an element of `script.json`.
#[derive(Serialize)]
struct Run {
    strategy: Strategy,
    verdict: StrategyVerdict,
    audits: Vec<AuditReport>,
    /// Whether the script has passed its own thresholds.
    script_passed: bool,
    notes: Vec<String>,
}

#[allow(clippy::print_stdout, clippy::print_stderr)]
pub(super) async fn run(args: &CompareArgs, script: &Path) -> anyhow::Result<u8> {
    ensure!(script.is_file(), "cannot read {}: a script is a file", script.display());
    ensure!(
        script.extension().is_none_or(|kind| kind != "toml"),
        "a TOML script is for `loadtest sale --script`"
    );
    let (mut runs, mut strategies) = (Vec::new(), args.strategies.clone());
    for round in 1..=args.rounds {
        for &strategy in &strategies {
            eprintln!("round {round}/{} {strategy}", args.rounds);
            runs.push(one_run(args, script, strategy).await?);
        }
        strategies.rotate_left(1);
    }
    runs.sort_by_key(|run| args.strategies.iter().position(|&strategy| strategy == run.strategy));
    print!("\n{}", table(&runs));
    let money = match args.charge_strategy {
        Some(strategy) => format!("All runs have the charge strategy {strategy}."),
        None => {
            "Each strategy also brings its own charge strategy, unless the script names one. To change only \
                 inventory's lock, add --charge-strategy raft."
                .to_owned()
        }
    };
    print!("{}", report::wrap(&money, 0));
    let file = args.out.join("script.json");
    std::fs::write(&file, serde_json::to_vec_pretty(&runs)?)
        .with_context(|| format!("cannot write {}", file.display()))?;
    println!("The audits are in {}.", file.display());

    let side =
        |run: &Run| StrategyReport { verdict: run.verdict, ..judge::strategy(run.strategy, Vec::new()) };
    // A run that promises nothing is expected to miss a threshold on oversold seats.
    let missed = runs.iter().any(|run| run.verdict == StrategyVerdict::Pass && !run.script_passed);
    Ok(judge::exit_status(&runs.iter().map(side).collect::<Vec<_>>(), missed))
}

async fn one_run(args: &CompareArgs, script: &Path, strategy: Strategy) -> anyhow::Result<Run> {
    let target = Target::open(&args.shop).await?;
    let plan = Plan {
        charge_strategy: args.charge_strategy,
        payment_key: args.payment_key,
        fault: args.widening(),
        ..Plan::new(RunId::fresh(), strategy)
    };
    match target.shop.probe(&plan).await {
        Err(ShopError::StrategyUnavailable { detail }) => {
            let verdict = StrategyVerdict::Skipped;
            return Ok(Run {
                strategy,
                verdict,
                audits: Vec::new(),
                script_passed: false,
                notes: vec![detail],
            });
        }
        probed => probed?,
    }
    let (outcome, seen) = play(args, script, &target.shop, &plan).await?;
    let events = Vec::from_iter(seen.new_events);
    let (audits, is_at_rest) = target.shop.audit_at_rest(&events, AUDIT_WAIT).await;
    let audits = audits.unwrap_or_default();

    let doubts = [
        (!is_at_rest, "the audit is incomplete, or purchases have not ended".to_owned()),
        (seen.served == 0, "no purchase got a ticket or a refusal".to_owned()),
        (seen.unanswered > 0, format!("{} purchases got no answer", seen.unanswered)),
        (
            outcome.broken_iterations > 0,
            format!("{} iterations did not reach their end", outcome.broken_iterations),
        ),
    ];
    let mut notes: Vec<_> =
        doubts.into_iter().filter_map(|(applies, doubt)| applies.then_some(doubt)).collect();
    let promises_money = plan.charge_strategy().promises() && !seen.risks_money;
    let verdict = verdict(&audits, strategy.promises(), promises_money, !notes.is_empty());
    let script_passed = outcome.failure.is_none();
    notes.extend(outcome.failure.map(|failure| failure.message));
    Ok(Run { strategy, verdict, audits, script_passed, notes })
}

/// Runs the script. Fails unless it has run to its end, and has left something to audit.
async fn play(
    args: &CompareArgs,
    script: &Path,
    shop: &Shop,
    plan: &Plan,
) -> anyhow::Result<(Outcome, Seen)> {
    // The variables of `loadtest run`, such as its limits, apply here too.
    let mut run = RunArgs::try_parse_from([Path::new("run"), Path::new("--"), script])?;
    let token = args.shop.presenter.presenter_token.as_ref().map_or("", |token| token.expose());
    let own = [("BASE_URL", shop.base()), ("STRATEGY", plan.strategy.name()), ("PRESENTER_TOKEN", token)];
    run.env = args.env.iter().cloned().chain(own.map(|(name, value)| format!("{name}={value}"))).collect();

    let traffic = Arc::new(Traffic::new(shop.base(), plan)?);
    let (hook, (done, outcome)) = (Arc::clone(&traffic), tokio::sync::oneshot::channel());
    // Not `spawn_blocking`: after Ctrl-C, the runtime would wait for it.
    std::thread::spawn(move || done.send(goose_k6::run(run, Some(hook), &AtomicBool::new(false))));
    let outcome = outcome.await?;
    let seen = std::mem::take(&mut *traffic.seen());
    if let Some(failure) = &outcome.failure {
        ensure!(matches!(failure.exit, Exit::Thresholds | Exit::MarkedFailed), "{}", failure.message);
    }
    if let Some(header) = &seen.conflict {
        bail!("the script sends {header}: leave this header out");
    }
    ensure!(
        !seen.new_events.is_empty(),
        "the script has created no event, so there is nothing to audit: let it POST an event with a new id to \
         `${{__ENV.BASE_URL}}/v1/events`"
    );
    Ok((outcome, seen))
}

/// Judges the audits by what the settings promise about seats and about money.
fn verdict(audits: &[AuditReport], seats: bool, money: bool, is_in_doubt: bool) -> StrategyVerdict {
    let of_audit = |audit: &AuditReport| match audit.verdict {
        _ if (seats && audit.oversold > 0) || (money && audit.double_charged > 0) => StrategyVerdict::Fail,
        Verdict::Fail if seats && money => StrategyVerdict::Fail,
        Verdict::Fail => StrategyVerdict::RaceReproduced,
        Verdict::Pass if !is_in_doubt && seats && money => StrategyVerdict::Pass,
        Verdict::Pass if !is_in_doubt => StrategyVerdict::RaceNotReproduced,
        _ => StrategyVerdict::Unknown,
    };
    audits.iter().map(of_audit).max().unwrap_or(StrategyVerdict::Unknown)
}

fn table(runs: &[Run]) -> String {
    let mut table = service_kit::table_of_numbers(
        ["verdict", "strategy", "seats", "sold", "oversold", "charged twice", "script"],
        2,
    );
    let mut notes = String::new();
    for run in runs {
        let mut row = vec![run.verdict.name().to_owned(), run.strategy.to_string()];
        if !run.audits.is_empty() {
            let sum = |of: fn(&AuditReport) -> i64| run.audits.iter().map(of).sum::<i64>().to_string();
            row.extend([
                sum(|a| a.capacity),
                sum(|a| a.sold),
                sum(|a| a.oversold),
                sum(|a| a.double_charged),
            ]);
            row.push(if run.script_passed { "passed" } else { "failed" }.to_owned());
        }
        table.add_row(row);
        notes.extend(run.notes.iter().map(|note| report::wrap(&format!("{}: {note}", run.strategy), 2)));
    }
    format!("{}\n\n{notes}", table.trim_fmt())
}

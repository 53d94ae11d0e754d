//! `loadtest sale`: buyers who arrive steadily and buy tickets of many events, sent by [goose](https://book.goose.rs).
//!
//! The schedule, the logs and the reports are options of goose. Each goose user buys a ticket, waits for about a second, and comes back as another buyer.
//! After goose's metrics come the audit of all events and the conclusion. The reports are written last, so that they have both.

mod schedule;
mod signals;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use buyers::{Plan, Progress, RunId, judge, round};
use goose::config::GooseConfiguration;
use goose::prelude::*;
use goose::test_plan::TestPlanStepAction;
use kit_output::{errln, out, outln};
use service_kit::input::without_password;
use ticketing_types::plural;

use self::signals::Signals;
use crate::attack::{self, Purchases};
use crate::claim::Claim;
use crate::cli::SaleArgs;
use crate::conclusion::{Check, Conclusion, EXIT_INCOMPLETE, State};
use crate::goose_report::GooseReports;
use crate::quiet::Quiet;
use crate::report::Profiles;
use crate::script::Script;
use crate::target::Target;
use crate::threshold::Threshold;
use crate::{parse, report};

/// Between the purchases of a user.
const PAUSE: [Duration; 2] = [Duration::from_millis(500), Duration::from_millis(1500)];

const CUT_SHORT: &str = "the sale was stopped before its end";

/// The checked flags and script of a sale.
struct Settings {
    config: GooseConfiguration,
    plan: Plan,
    thresholds: Vec<Threshold>,
}

/// What all users share.
struct Sale {
    plan: Plan,
    next_buyer: Arc<AtomicU32>,
    purchases: Purchases,
}

impl Sale {
    async fn buy(self: Arc<Self>, user: &mut GooseUser) -> TransactionResult {
        let buyer = self.next_buyer.fetch_add(1, Ordering::Relaxed);
        if buyer == 0 {
            errln!("the sale has begun; Ctrl-C ends it early");
        }
        let order = self.plan.burst_order(buyer);
        self.purchases.send(user, &order, 0).await.map(drop)
    }
}

/// Runs the sale and the audit, and returns the exit status.
pub async fn run(args: SaleArgs) -> anyhow::Result<u8> {
    let signals = Signals::watch().context("cannot watch for signals")?;
    let next_buyer = Arc::new(AtomicU32::new(0));
    // Dropping the sale stops the shop that it started.
    tokio::select! {
        biased;
        () = signals.interruption(&next_buyer) => bail!("interrupted"),
        status = check_and_sell(args, Arc::clone(&next_buyer)) => status,
    }
}

async fn check_and_sell(args: SaleArgs, next_buyer: Arc<AtomicU32>) -> anyhow::Result<u8> {
    let goose = &args.goose;
    // With these options goose sends no buyer, so it needs no shop.
    if goose.list || goose.scenarios_list || goose.version {
        let nothing = Transaction::new(Arc::new(|_| Box::pin(async { Ok(()) })));
        return attack::run(args.goose, buyer(nothing)).await.map(|_| 0);
    }
    if let Some(source) = &goose.render_report {
        return GooseReports::render_again(goose.clone(), Path::new(source)).await.map(|()| 0);
    }
    // A wrong flag changes no report, and neither does the name of a script that does not exist. An error in a script does.
    let (script, readable) = match args.script.as_deref().map(Script::read).transpose() {
        Err(error) if args.script.as_deref().is_some_and(Path::exists) => (None, Err(error)),
        script => (script?, Ok(())),
    };
    let mut settings = settings(&args, script)?;
    let reports = GooseReports::take_over(&mut settings.config).await?;
    let mut claim = Claim::begin(reports.files.clone(), EXIT_INCOMPLETE)?;
    claim.settle_error(readable)?;
    let status = async {
        let conclusion = sell_and_audit(args, settings, next_buyer).await?;
        claim.write(&conclusion, reports.render(&conclusion).await?)?;
        reports.files.iter().for_each(|file| errln!("wrote {}", file.path.display()));
        out!("\n{}", conclusion.text());
        ensure!(conclusion.verdict != State::Incomplete, CUT_SHORT);
        Ok(conclusion.status())
    }
    .await;
    claim.settle_error(status)
}

fn settings(args: &SaleArgs, script: Option<Script>) -> anyhow::Result<Settings> {
    let mut config = schedule::apply(args.goose.clone(), script.as_ref())?;
    // A missed threshold does not end the sale, so that the audit sees all of it.
    config.no_threshold_abort = true;
    let mut plan = Plan {
        charge_strategy: args.charge_strategy.or(script.as_ref().and_then(|script| script.charge_strategy)),
        events: args.events,
        capacity: args.capacity,
        storm: None,
        ..Plan::new(RunId::fresh(), args.strategy)
    };
    if let Some(time) = config.timeout.take() {
        plan.request_timeout = parse::seconds(&time).map_err(|why| anyhow!("--timeout {time}: {why}"))?;
        ensure!(!plan.request_timeout.is_zero(), "--timeout must be longer than 0 seconds");
    }
    let mut thresholds = script.map(|script| script.thresholds).unwrap_or_default();
    for rule in config.threshold {
        thresholds.push(Threshold::try_from(rule).map_err(anyhow::Error::msg)?);
    }
    config.threshold = thresholds.iter().filter_map(Threshold::rule_of_goose).collect();
    Ok(Settings { config, plan, thresholds })
}

/// Sends the buyers, and prints the metrics and the audit.
async fn sell_and_audit(
    mut args: SaleArgs,
    Settings { mut config, plan, thresholds }: Settings,
    next_buyer: Arc<AtomicU32>,
) -> anyhow::Result<Conclusion> {
    args.shop.target = args.shop.target.or(config.host.take());
    let target = Target::open(&args.shop).await?;
    let profiles = Profiles::with_shop(target.profile().await);
    config.host = Some(without_password(target.shop.base()));
    let planned_buyers =
        config.iterations.filter(|&n| n > 0).zip(config.users).map(|(n, users)| n.saturating_mul(users));

    let purchases = Purchases::new(&target.shop, plan.request_timeout);
    let sale = Arc::new(Sale { plan: plan.clone(), next_buyer, purchases });
    let shared = Arc::clone(&sale);
    let buy = Transaction::new(Arc::new(move |user| Box::pin(Arc::clone(&shared).buy(user))));
    let mut metrics = GooseMetrics::default();
    let send_buyers = async || {
        metrics = run_and_print_metrics(config, buyer(buy)).await?;
        let burst = sale.purchases.finish();
        ensure!(!burst.records.is_empty(), "no buyer has got an answer");
        Ok(burst)
    };
    let report = judge::round(&round::play(&target.shop, &plan, &Progress::default(), send_buyers).await?);

    let mut checks: Vec<_> = thresholds.iter().map(|it| it.check(&metrics.thresholds, &report)).collect();
    let is_cut_short = is_cut_short(&metrics, planned_buyers, report.buyers as usize);
    let money = report.charge_strategy.unwrap_or(plan.charge_strategy());
    let strategies = [judge::strategy(args.strategy, vec![report])];
    outln!("\n{}", report::table(&strategies));
    outln!(
        "{} with {} each, charge strategy {money}, {}.",
        plural(args.events, "event"),
        plural(args.capacity, "seat"),
        target.name
    );
    outln!("{profiles}");
    let [side] = &strategies;
    checks.push(Check::audit(format!("audit ({})", side.name), side.verdict.into(), side.reason.clone()));
    checks.extend(is_cut_short.then(|| Check::end(State::Incomplete, CUT_SHORT)));
    Ok(Conclusion::of_shop(&strategies, checks))
}

/// Runs goose, and prints its metrics at the end. It prints them itself only if an option asks for them earlier.
async fn run_and_print_metrics(
    config: GooseConfiguration,
    scenario: Scenario,
) -> anyhow::Result<GooseMetrics> {
    if config.running_metrics.is_some() || config.no_autostart {
        let _quiet = Quiet::except(|line| !line.contains("users launched"))?;
        return attack::run(config, scenario).await;
    }
    let is_wanted = !config.no_metrics && !config.no_print_metrics;
    let quiet = Quiet::begin()?;
    let mut metrics = attack::run(config, scenario).await?;
    drop(quiet);
    // goose knows only some of the thresholds. The conclusion shows all of them.
    let thresholds = std::mem::take(&mut metrics.thresholds);
    if is_wanted {
        out!("{metrics}");
    }
    metrics.thresholds = thresholds;
    Ok(metrics)
}

/// Whether Ctrl-C or a controller has stopped the sale. With `--iterations`, goose calls the regular end "canceling", too.
fn is_cut_short(metrics: &GooseMetrics, planned_buyers: Option<usize>, buyers: usize) -> bool {
    let is_canceled = metrics.history.iter().any(|step| matches!(step.action, TestPlanStepAction::Canceling));
    goose::is_killswitch_triggered() || planned_buyers.map_or(is_canceled, |planned| buyers < planned)
}

fn buyer(buy: Transaction) -> Scenario {
    let scenario = scenario!("buyer").register_transaction(buy.set_name("buy a ticket"));
    scenario.set_wait_time(PAUSE[0], PAUSE[1]).expect("the shorter pause comes first")
}

//! `loadtest sale`: buyers who arrive steadily and buy tickets of many events, sent by [goose](https://book.goose.rs).
//!
//! All options of goose work here. Each goose user buys a ticket, waits for about a second, and comes back as another buyer.
//! After goose's metrics come the audit of all events and the verdict, as in `loadtest compare`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use buyers::{Plan, Progress, RunId, judge, round};
use goose::config::GooseConfiguration;
use goose::prelude::*;
use serde_json::json;

use crate::attack::{self, Purchases};
use crate::cli::SaleArgs;
use crate::report;
use crate::script::{Script, USERS_MAX};
use crate::target::Target;

/// Between the purchases of a user.
const PAUSE: [Duration; 2] = [Duration::from_millis(500), Duration::from_millis(1500)];

/// What all users share.
struct Sale {
    plan: Plan,
    next_buyer: AtomicU32,
    purchases: Purchases,
}

impl Sale {
    async fn buy(self: Arc<Self>, user: &mut GooseUser) -> TransactionResult {
        let order = self.plan.burst_order(self.next_buyer.fetch_add(1, Ordering::Relaxed));
        self.purchases.send(user, &order, 0).await.map(drop)
    }
}

/// Runs the sale and the audit, and returns the exit status.
#[allow(clippy::print_stdout)]
pub async fn run(mut args: SaleArgs) -> anyhow::Result<u8> {
    let script = args.script.as_deref().map(Script::read).transpose()?;
    let thresholds = script.as_ref().map_or(&[][..], |script| &script.thresholds);
    let mut config = with_users(args.goose, script.as_ref())?;
    config
        .threshold
        .extend(thresholds.iter().filter_map(|threshold| Some(threshold.rule_of_goose()?.to_owned())));
    // A missed threshold does not end the sale, so that the audit sees all of it.
    config.no_threshold_abort = true;
    let mut plan = Plan {
        charge_strategy: args.charge_strategy.or(script.as_ref().and_then(|script| script.charge_strategy)),
        events: args.events,
        capacity: args.capacity,
        storm: None,
        ..Plan::new(RunId::fresh(), args.strategy)
    };
    if let Some(seconds) = &config.timeout {
        let timeout = seconds.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        plan.request_timeout = timeout.context("--timeout is a number of seconds")?;
    }
    args.shop.target = args.shop.target.or(config.host.take());
    let target = Target::open(&args.shop).await?;
    config.host = Some(target.shop.base().to_owned());

    let purchases = Purchases::new(&target.shop, plan.request_timeout);
    let sale = Arc::new(Sale { plan: plan.clone(), next_buyer: AtomicU32::new(0), purchases });
    let shared = Arc::clone(&sale);
    let buy = Transaction::new(Arc::new(move |user| Box::pin(Arc::clone(&shared).buy(user))));
    let mut metrics = GooseMetrics::default();
    let send_buyers = async || {
        metrics = attack::run(config, buyer(buy)).await?;
        let burst = sale.purchases.finish();
        ensure!(!burst.records.is_empty(), "no buyer has got an answer");
        Ok(burst)
    };
    let report = judge::round(&round::play(&target.shop, &plan, &Progress::default(), send_buyers).await?);

    let failed = metrics.thresholds.iter().filter(|rule| !rule.passed);
    let mut missed: Vec<_> = failed.map(|rule| format!("{}, it was {}", rule.rule, rule.observed)).collect();
    missed.extend(thresholds.iter().filter_map(|threshold| threshold.missed_by(&report)));
    let money = report.charge_strategy.unwrap_or(plan.charge_strategy());
    let strategies = [judge::strategy(args.strategy, vec![report])];
    println!("\n{}", report::table(&strategies));
    println!(
        "{} events with {} seats each, charge strategy {money}, {}.",
        args.events, args.capacity, target.name
    );
    for threshold in &missed {
        println!("threshold missed: {threshold}");
    }
    Ok(judge::exit_status(&strategies, !missed.is_empty()))
}

fn buyer(buy: Transaction) -> Scenario {
    let scenario = scenario!("buyer").register_transaction(buy.set_name("buy a ticket"));
    scenario.set_wait_time(PAUSE[0], PAUSE[1]).expect("the shorter pause comes first")
}

/// Sets how many users buy, and when. Without a script or goose's own options, 50 users buy for 30 seconds.
fn with_users(config: GooseConfiguration, script: Option<&Script>) -> anyhow::Result<GooseConfiguration> {
    // The test plan is a private field of goose.
    let mut fields = serde_json::to_value(config)?;
    if let Some(script) = script
        && fields["test_plan"].is_null()
    {
        fields["test_plan"] = json!({ "steps": script.steps(), "current": 0 });
    }
    let steps: Option<Vec<(usize, u64)>> = serde_json::from_value(fields["test_plan"]["steps"].clone())?;
    let mut config: GooseConfiguration = serde_json::from_value(fields)?;
    let users = steps.iter().flatten().map(|(users, _)| *users).chain(config.users).max().unwrap_or(0);
    ensure!(users <= USERS_MAX as usize, "{users} users are too many: at most {USERS_MAX}");
    if steps.is_none() {
        config.users.get_or_insert(50);
        if config.iterations.is_none() {
            config.run_time.get_or_insert_with(|| "30s".to_owned());
            // Otherwise the thresholds would not see the errors that happen while the users arrive.
            config.no_reset_metrics = true;
        }
        if config.increase_time.is_none() {
            config.increase_rate.get_or_insert_with(|| "10".to_owned());
        }
    }
    Ok(config)
}

//! Plans `loadtest sale` from its flags and its script.
//!
//! `toml_script` parses `--script`, and `schedule` plans the number of users over time. `arrivals` generates
//! the buyers for `--rate`. `forecast` warns if the load cannot sell out, and `advice` suggests other sizes.

pub(crate) mod advice;
pub(crate) mod arrivals;
mod defaults;
pub(crate) mod forecast;
pub(crate) mod schedule;
pub(crate) mod toml_script;

use anyhow::{anyhow, bail, ensure};
use buyers::{Plan, RunId};
use goose::config::GooseConfiguration;
use ticketing_types::{ChargeStrategy, Strategy, plural};

use self::advice::Load;
use self::defaults::Defaults;
use self::schedule::Schedule;
use self::toml_script::{Count, Percent, Script, Seats};
use crate::cli::{Carts, SaleArgs, parse};
use crate::measurements::threshold::Threshold;

const DEFAULT_ROUNDS: u32 = 3;

/// A sale's validated settings, merged from its flags and script.
pub(crate) struct Settings {
    pub(crate) config: GooseConfiguration,
    pub(crate) schedule: Schedule,
    pub(crate) plan: Plan,
    pub(crate) load: Load,
    pub(crate) thresholds: Vec<Threshold>,
    /// The strategies to compare, and the rounds for each. Empty for a single sale.
    pub(crate) strategies: Vec<Strategy>,
    pub(crate) rounds: u32,
    /// Whether the user listed the strategies, and did not ask for `all`.
    pub(crate) are_strategies_named: bool,
}

/// Merges the flags with the script, and validates the result.
pub(crate) fn merge_settings(args: &SaleArgs, script: Option<Script>) -> anyhow::Result<Settings> {
    // Precedence: an explicit flag, then the script, then the default.
    let rate = args.rate.or(script.as_ref().and_then(|script| script.rate).map(|Count(rate)| rate));
    let has_stages = script.as_ref().is_some_and(|script| script.rate.is_none());
    let (mut config, schedule) = match rate {
        Some(_) if has_stages => {
            anyhow::bail!("the script's stages contradict --rate: leave one of them out")
        }
        Some(rate) => schedule::open_loop(args, rate)?,
        None => {
            let config = schedule::apply(args, script.as_ref())?;
            let schedule = Schedule::from_config(&config)?;
            (config, schedule)
        }
    };
    // Do not abort on a missed threshold, so that the audit covers a complete sale.
    config.no_threshold_abort = true;

    let script = script.unwrap_or_default();
    let defaults = Defaults::of(args);
    let events = script.events.filter(|_| !args.given.events).map_or(args.events, |Count(events)| events);
    let capacity = script.capacity.map_or(defaults.capacity, |Count(capacity)| capacity);
    let strategies = choose_strategies(args, script.strategies)?;
    // Otherwise each strategy would bring its own charge strategy, and the sides would differ twice.
    let shared_charge_strategy = (!strategies.is_empty()).then_some(ChargeStrategy::Unique);
    let mut plan = Plan {
        charge_strategy: args.charge_strategy.or(script.charge_strategy).or(shared_charge_strategy),
        events,
        capacity: if args.given.capacity { args.capacity } else { capacity },
        buyers: 0,
        storm: None,
        ..Plan::new(RunId::fresh(), args.strategy)
    };
    if let Some(time) = config.timeout.take() {
        plan.request_timeout = parse::seconds(&time).map_err(|why| anyhow!("--timeout {time}: {why}"))?;
        ensure!(!plan.request_timeout.is_zero(), "--timeout must be longer than 0 seconds");
    }

    let mut thresholds = script.thresholds;
    for rule in config.threshold {
        thresholds.push(Threshold::try_from(rule).map_err(anyhow::Error::msg)?);
    }
    config.threshold = thresholds.iter().filter_map(Threshold::goose_rule).collect();

    let double_clicks = args.double_clicks.or(script.double_clicks.map(|Percent(percent)| percent));
    let carts = args.quantity.or(script.quantity.map(|Seats(carts)| carts)).unwrap_or(Carts::ONE_SEAT);
    ensure!(
        carts.min <= plan.capacity,
        "no cart of {carts} seats fits into an event with {}: raise --capacity",
        plural(plan.capacity, "seat")
    );
    let load = Load {
        users_max: schedule.users_max,
        rate,
        double_clicks: double_clicks.unwrap_or(defaults.double_clicks),
        is_throttled: schedule.throttle_per_s.is_some(),
        carts,
    };
    let rounds = args.rounds.or(script.rounds.map(|Count(rounds)| rounds)).unwrap_or(DEFAULT_ROUNDS);
    let are_strategies_named = args.given.named_strategies || !args.given.strategies;
    Ok(Settings { config, schedule, plan, load, thresholds, strategies, rounds, are_strategies_named })
}

/// Returns the strategies to compare, each once. Fails if a flag does not go with that choice.
fn choose_strategies(args: &SaleArgs, in_script: Option<Vec<Strategy>>) -> anyhow::Result<Vec<Strategy>> {
    let in_script = in_script.filter(|_| !args.given.strategy);
    let Some(mut strategies) = args.strategies.clone().or(in_script) else {
        ensure!(!args.command_line().has("rounds"), "--rounds needs --strategies");
        return Ok(Vec::new());
    };

    let goose = &args.goose;
    let logs = [
        &goose.goose_log,
        &goose.request_log,
        &goose.transaction_log,
        &goose.scenario_log,
        &goose.error_log,
        &goose.debug_log,
    ];
    let single_sale_flags = [
        ("--strategy", args.given.strategy),
        ("--baseline-file", goose.baseline_file.is_some()),
        ("--dashboard", goose.dashboard),
        ("--no-autostart", goose.no_autostart),
        ("a log of goose", logs.iter().any(|log| log.is_some())),
    ];
    if let Some((flag, _)) = single_sale_flags.iter().find(|(_, is_set)| *is_set) {
        bail!("{flag} is for a single sale: leave out either that or --strategies");
    }

    let mut seen = std::collections::BTreeSet::new();
    strategies.retain(|&strategy| seen.insert(strategy));
    Ok(strategies)
}

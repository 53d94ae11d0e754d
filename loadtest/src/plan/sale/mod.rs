//! Plans `loadtest sale` from its flags and its script.
//!
//! `toml_script` parses `--script`, and `schedule` plans the number of users over time. `forecast` warns if
//! the load cannot sell out, and `advice` suggests a better size.

pub(crate) mod advice;
mod defaults;
pub(crate) mod forecast;
pub(crate) mod schedule;
pub(crate) mod toml_script;

use anyhow::{anyhow, ensure};
use buyers::{Plan, RunId};
use goose::config::GooseConfiguration;

use self::advice::Load;
use self::defaults::Defaults;
use self::schedule::Schedule;
use self::toml_script::{Count, Percent, Script};
use crate::cli::{SaleArgs, parse};
use crate::measurements::threshold::Threshold;

/// A sale's validated settings, merged from its flags and script.
pub(crate) struct Settings {
    pub(crate) config: GooseConfiguration,
    pub(crate) schedule: Schedule,
    pub(crate) plan: Plan,
    pub(crate) load: Load,
    pub(crate) thresholds: Vec<Threshold>,
}

/// Merges the flags with the script, and validates the result.
pub(crate) fn merge_settings(args: &SaleArgs, script: Option<Script>) -> anyhow::Result<Settings> {
    let mut config = schedule::apply(args, script.as_ref())?;
    // Do not abort on a missed threshold, so that the audit covers a complete sale.
    config.no_threshold_abort = true;

    // Precedence: an explicit flag, then the script, then the default.
    let defaults = Defaults::of(args);
    let events = match script.as_ref().and_then(|script| script.events) {
        Some(Count(events)) if !args.given.events => events,
        _ => args.events,
    };
    let script_capacity = script.as_ref().and_then(|script| script.capacity).map(|Count(capacity)| capacity);
    let capacity =
        if args.given.capacity { args.capacity } else { script_capacity.unwrap_or(defaults.capacity) };
    let mut plan = Plan {
        charge_strategy: args.charge_strategy.or(script.as_ref().and_then(|script| script.charge_strategy)),
        events,
        capacity,
        storm: None,
        ..Plan::new(RunId::fresh(), args.strategy)
    };
    if let Some(time) = config.timeout.take() {
        plan.request_timeout = parse::seconds(&time).map_err(|why| anyhow!("--timeout {time}: {why}"))?;
        ensure!(!plan.request_timeout.is_zero(), "--timeout must be longer than 0 seconds");
    }
    let script_double_clicks =
        script.as_ref().and_then(|script| script.double_clicks).map(|Percent(percent)| percent);
    let double_clicks = args.double_clicks.or(script_double_clicks).unwrap_or(defaults.double_clicks);

    let mut thresholds = script.map(|script| script.thresholds).unwrap_or_default();
    for rule in config.threshold {
        thresholds.push(Threshold::try_from(rule).map_err(anyhow::Error::msg)?);
    }
    config.threshold = thresholds.iter().filter_map(Threshold::goose_rule).collect();

    let schedule = Schedule::from_config(&config)?;
    let load = Load {
        users_max: schedule.users_max,
        double_clicks,
        is_throttled: schedule.throttle_per_s.is_some(),
    };
    Ok(Settings { config, schedule, plan, load, thresholds })
}

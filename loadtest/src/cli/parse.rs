//! Lenient parsers for values in flags and scripts. Errors name the accepted forms or limits.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use clap::ValueEnum;
use goose::test_plan::TestPlan;
use kit_text::input;
use ticketing_types::{Invalid, Strategy};

use crate::experiment::Experiment;

const DURATION_MAX: Duration = Duration::from_hours(30 * 24);
const MEASURING_TIME_MAX: Duration = Duration::from_secs(600);
/// The highest arrival rate, in buyers per second.
const RATE_MAX: u32 = 1000;
const RATE_COUNT_MAX: usize = 10;

/// Whether a list is the word `all`.
pub(super) fn is_all(text: &str) -> bool {
    text.trim().eq_ignore_ascii_case("all")
}

/// Parses comma-separated names, or `all`.
pub(crate) fn list<T: ValueEnum>(text: &str) -> Result<Vec<T>, String> {
    if is_all(text) {
        return Ok(T::value_variants().to_vec());
    }

    let ignore_case = true;
    let values: Result<_, _> = text.split(',').map(|name| T::from_str(name.trim(), ignore_case)).collect();
    values.map_err(|_| {
        let known = T::value_variants().iter().filter_map(T::to_possible_value);
        let known: Vec<_> = known.map(|value| value.get_name().to_owned()).collect();
        format!("known names are {}", known.join(", "))
    })
}

/// Returns the help text of a [`list`] flag: `intro`, then one line for each value.
pub(crate) fn list_help<T: ValueEnum>(intro: &str) -> String {
    let mut help = format!("{intro}\n");
    for value in T::value_variants().iter().filter_map(T::to_possible_value) {
        help += &format!("  {:15}  {}\n", value.get_name(), value.get_help().unwrap_or_default());
    }
    // The space puts what clap appends, such as `[default: all]`, on a line of its own.
    help + " "
}

/// Parses comma-separated experiments. `all` stands for those that run by default.
pub(crate) fn experiments(text: &str) -> Result<Vec<Experiment>, String> {
    let mut experiments = Vec::new();
    for name in text.split(',') {
        let mut selected = list::<Experiment>(name)?;
        let is_all = selected.len() > 1;
        if is_all {
            selected.retain(|experiment| *experiment != Experiment::Traffic);
        }
        experiments.extend(selected);
    }
    Ok(experiments)
}

/// Parses comma-separated arrival rates in buyers per second, then sorts and deduplicates them.
pub(crate) fn rates(text: &str) -> Result<Vec<u32>, String> {
    let parse_rate = |text: &str| rate(text).ok().filter(|&rate| rate <= RATE_MAX);
    let rates: Option<BTreeSet<u32>> = text.split(',').map(parse_rate).collect();
    match rates {
        Some(rates) if rates.len() <= RATE_COUNT_MAX => Ok(rates.into_iter().collect()),
        _ => Err("expected up to 10 whole numbers from 1 to 1000, such as 1,10,1000".to_owned()),
    }
}

/// Returns a parser for a whole number in this range.
pub(super) fn whole(range: RangeInclusive<u32>) -> impl Fn(&str) -> Result<u32, String> + Clone {
    move |text| {
        let number = text.trim().parse().ok().filter(|number| range.contains(number));
        number.ok_or_else(|| format!("expected a whole number from {} to {}", range.start(), range.end()))
    }
}

/// Parses a sale's buyers per second, such as `40` or `40/s`.
pub(super) fn rate(text: &str) -> Result<u32, String> {
    whole(1..=10_000)(text.trim().trim_end_matches("/s")).map_err(|why| why + " (buyers per second)")
}

/// Parses a whole percentage, with or without `%`.
pub(crate) fn percent(text: &str) -> Result<u32, String> {
    let number = text.trim().trim_end_matches('%').trim_end();
    match number.parse() {
        Ok(percent) if percent <= 100 => Ok(percent),
        _ => Err("expected a whole percentage from 0 to 100, such as 20".to_owned()),
    }
}

/// Parses comma-separated strategies, or `all`.
pub(crate) fn strategies(text: &str) -> Result<Vec<Strategy>, Invalid> {
    if is_all(text) {
        return Ok(Strategy::ALL.to_vec());
    }
    text.to_lowercase().split(',').map(|name| name.trim().parse()).collect()
}

/// Parses a duration. A number without a unit means seconds.
pub(crate) fn seconds(text: &str) -> Result<Duration, String> {
    duration(text, "s")
}

/// Parses a duration, and returns its milliseconds. A number without a unit means milliseconds.
pub(crate) fn milliseconds(text: &str) -> Result<f64, String> {
    Ok(duration(text, "ms")?.as_secs_f64() * 1000.0)
}

/// Parses the duration of one measurement of `loadtest throughput`.
pub(crate) fn measuring_time(text: &str) -> Result<Duration, String> {
    let time = seconds(text)?;
    if time.is_zero() || time > MEASURING_TIME_MAX {
        return Err("the duration must be above 0 and at most 10 minutes".to_owned());
    }
    Ok(time)
}

/// Parses the steps of `--test-plan`. goose's own parser accepts only whole seconds.
pub(crate) fn test_plan(text: &str) -> Result<TestPlan, String> {
    const SYNTAX_ERROR: &str = "expected USERS,DURATION steps, such as 50,10s;50,1m;0,0s";

    let mut steps = Vec::new();
    for step in text.trim().trim_end_matches(';').split(';') {
        let (users, time) = step.split_once(',').ok_or(SYNTAX_ERROR)?;
        let users = users.trim().parse().map_err(|_| SYNTAX_ERROR)?;
        let duration_ms = seconds(time)?.as_millis() as usize;
        steps.push((users, duration_ms));
    }
    Ok(TestPlan { steps, current: 0 })
}

/// Parses a duration such as `1m30s`. A bare number is in `default_unit`.
fn duration(text: &str, default_unit: &str) -> Result<Duration, String> {
    let time = input::duration_or_number(text, default_unit)?;
    if time > DURATION_MAX { Err("a duration is at most 30 days".to_owned()) } else { Ok(time) }
}

//! Plans a sale's number of virtual users over time.
//!
//! The schedule comes from `--test-plan`, from a script's stages, or from `--users` with the ramp and run
//! times. By default, 50 users buy for 30 seconds.

use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use goose::config::GooseConfiguration;
use serde_json::json;

use super::toml_script::{Script, USERS_MAX};
use crate::cli::parse;

/// Maximum user starts over all steps. goose allocates every user before the sale.
const STARTS_MAX: u64 = 50_000;

/// Each step's target number of users, and its duration in milliseconds.
type Steps = Vec<(u64, u64)>;

/// The load profile that goose's options describe.
pub(super) struct Schedule {
    pub(super) users_max: u64,
    /// The total duration, including ramps. `None` if the sale is limited by iterations, or never ends.
    pub(super) time: Option<Duration>,
    /// The initial period during which users start.
    pub(super) ramp_up: Duration,
    /// The total number of buyers, if the sale is limited by iterations.
    pub(super) buyers: Option<usize>,
    /// The ramps and plateaus, whichever flags defined them.
    pub(super) steps: Steps,
    /// The limit of `--throttle-requests`.
    pub(super) throttle_per_s: Option<usize>,
}

impl Schedule {
    /// Reads the schedule from a configuration returned by [`apply`].
    pub(super) fn of(config: &GooseConfiguration) -> anyhow::Result<Self> {
        let throttle_per_s = config.throttle_requests.filter(|&per_s| per_s > 0);
        if let Some(steps) = test_plan(config)? {
            let users_max = steps.iter().map(|&(users, _)| users).max().unwrap_or(0);
            let time = Duration::from_millis(steps.iter().map(|&(_, ms)| ms).sum());
            let ends = steps.last().is_some_and(|&(users, _)| users == 0);
            let ramp_up = match steps.first() {
                Some(&(users, ms)) if users > 0 => Duration::from_millis(ms),
                _ => Duration::ZERO,
            };
            return Ok(Self {
                users_max,
                time: ends.then_some(time),
                ramp_up,
                buyers: None,
                steps,
                throttle_per_s,
            });
        }
        let users = config.users.unwrap_or(0);
        let number = |text: &Option<String>| text.as_ref()?.parse::<f64>().ok().filter(|it| *it > 0.0);
        let ramp_s =
            |time, rate| number(time).or(number(rate).map(|rate| users as f64 / rate)).unwrap_or(0.0);
        let ramp_up_s = ramp_s(&config.increase_time, &config.increase_rate);
        let run_s = number(&config.run_time);
        let ramp_down_s = ramp_s(&config.decrease_time, &config.decrease_rate);
        let steps = [(users, ramp_up_s), (users, run_s.unwrap_or(0.0)), (0, ramp_down_s)];
        Ok(Self {
            users_max: users as u64,
            time: run_s.and_then(|run_s| Duration::try_from_secs_f64(ramp_up_s + run_s + ramp_down_s).ok()),
            ramp_up: Duration::try_from_secs_f64(ramp_up_s).unwrap_or_default(),
            buyers: config.iterations.filter(|&n| n > 0).map(|n| n.saturating_mul(users)),
            steps: steps.map(|(users, seconds)| (users as u64, (seconds * 1000.0) as u64)).into(),
            throttle_per_s,
        })
    }
}

/// Merges the script's stages and our defaults into goose's configuration, and enforces the user limits.
pub(super) fn apply(
    mut config: GooseConfiguration,
    script: Option<&Script>,
) -> anyhow::Result<GooseConfiguration> {
    ensure!(
        script.is_none() || config.users.is_none(),
        "the script's stages set the number of users: leave out --users"
    );
    let steps = match test_plan(&config)?.or(script.map(Script::steps)) {
        Some(steps) => Some(steps),
        None => ramp(&mut config)?,
    };
    let mut running = 0;
    let mut starts = 0;
    let users_of_steps = steps.iter().flatten().map(|&(users, _)| users);
    for users in users_of_steps.chain(config.users.map(|users| users as u64)) {
        ensure!(users <= USERS_MAX.into(), "{users} users are too many: at most {USERS_MAX}");
        starts += users.saturating_sub(running);
        running = users;
    }
    ensure!(starts <= STARTS_MAX, "all stages together start {starts} users: at most {STARTS_MAX}");
    let mut fields = serde_json::to_value(config)?;
    fields["test_plan"] = steps.map(|steps| json!({ "steps": steps, "current": 0 })).into();
    Ok(serde_json::from_value(fields)?)
}

/// The test plan is a private field of goose, so it is read and written as JSON.
fn test_plan(config: &GooseConfiguration) -> serde_json::Result<Option<Steps>> {
    serde_json::from_value(serde_json::to_value(config)?["test_plan"]["steps"].take())
}

/// Fills in defaults for `--users`, the ramp-up and the run time. goose accepts only whole seconds here, so
/// if any duration is fractional, returns equivalent test plan steps instead.
fn ramp(config: &mut GooseConfiguration) -> anyhow::Result<Option<Steps>> {
    let users = *config.users.get_or_insert(50) as u64;
    if config.iterations.is_none() {
        config.run_time.get_or_insert_with(|| "30s".to_owned());
    }
    if config.increase_time.is_none() {
        config.increase_rate.get_or_insert_with(|| "10".to_owned());
    }
    let take = |flag: &str, text: &mut Option<String>| {
        text.take()
            .map(|text| parse::seconds(&text).map_err(|why| anyhow!("{flag} {text}: {why}")))
            .transpose()
    };
    let increase = take("--increase-time", &mut config.increase_time)?;
    let run = take("--run-time", &mut config.run_time)?;
    let decrease = take("--decrease-time", &mut config.decrease_time)?;
    if [increase, run, decrease].iter().flatten().all(|time| time.subsec_nanos() == 0) {
        let whole_seconds = |time: Duration| time.as_secs().to_string();
        config.increase_time = increase.map(whole_seconds);
        config.run_time = run.map(whole_seconds);
        config.decrease_time = decrease.map(whole_seconds);
        // Otherwise the thresholds would miss errors during the ramp-up.
        config.no_reset_metrics |= config.iterations.is_none();
        return Ok(None);
    }
    ensure!(config.iterations.is_none(), "with --iterations, durations must be whole seconds");
    let step_ms = |time: Option<Duration>, rate: Option<String>| {
        let Some(rate) = rate else { return Ok(time.unwrap_or_default().as_millis() as u64) };
        ensure!(time.is_none(), "a ramp takes either a rate or a time, not both");
        let per_s = rate.parse::<f64>().ok().filter(|rate| *rate > 0.0);
        Ok((users as f64 * 1000.0 / per_s.context("a ramp rate must be above 0 users per second")?) as u64)
    };
    config.users = None;
    config.no_reset_metrics = false;
    Ok(Some(vec![
        (users, step_ms(increase, config.increase_rate.take())?),
        (users, step_ms(run, None)?),
        (0, step_ms(decrease, config.decrease_rate.take())?),
    ]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::SaleArgs;

    #[test]
    fn the_planned_time_includes_the_ramps() {
        for (words, users, ms) in [
            ("sale", 50, Some(35_000)),
            ("sale --users 4 --increase-time 2 --run-time 1m --decrease-rate 2", 4, Some(64_000)),
            ("sale --test-plan 9,500ms;5,1s;0,0", 9, Some(1500)),
            ("sale --test-plan 9,1s", 9, None),
            ("sale --users 3 --iterations 2", 3, None),
        ] {
            let config = apply(testkit::parse_flags::<SaleArgs>(words.split(' ')).goose, None).unwrap();
            let Schedule { users_max, time, .. } = Schedule::of(&config).unwrap();
            assert_eq!(users_max, users, "{words}");
            assert_eq!(time, ms.map(Duration::from_millis), "{words}");
        }
    }

    #[test]
    fn durations_may_be_fractional() {
        let config =
            |words: &str| apply(testkit::parse_flags::<SaleArgs>(words.split(' ')).goose, None).unwrap();
        assert_eq!(config("sale --run-time 1.5m").run_time.as_deref(), Some("90"));
        for words in ["sale --users 5 --run-time 1.5s", "sale --test-plan 5,500ms;5,1.5s;0,0"] {
            assert_eq!(test_plan(&config(words)).unwrap().unwrap(), [(5, 500), (5, 1500), (0, 0)], "{words}");
        }
    }
}

//! Plans a sale's number of virtual users over time.
//!
//! The schedule comes from `--test-plan`, from a script's stages, or from `--users` with the ramp and run
//! times. By default, 50 users buy for 30 seconds. With `--rate`, the users are only a pool that sends the
//! arriving buyers.

use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use goose::config::GooseConfiguration;
use serde_json::json;

use super::defaults::Defaults;
use super::toml_script::{Script, USERS_MAX};
use crate::cli::{SaleArgs, parse};

/// The range of a user's pause between purchases.
pub(crate) const THINK_TIME_MIN: Duration = Duration::from_millis(500);
pub(crate) const THINK_TIME_MAX: Duration = Duration::from_millis(1500);
/// Maximum user starts over all steps. goose allocates every user before the sale.
const STARTS_MAX: u64 = 50_000;

/// The users of an open-loop sale can await the responses of this many seconds. Further buyers queue.
const POOL_SECONDS: u32 = 5;
const POOL_MIN: u32 = 50;
/// Users started per second. goose keeps this option as text.
const DEFAULT_INCREASE_RATE: &str = "10";

/// Each step's target number of users, and its duration in milliseconds.
type Steps = Vec<(u64, u64)>;

/// The load profile that goose's options describe.
pub(crate) struct Schedule {
    pub(crate) users_max: u64,
    /// The total duration, including ramps. `None` if the sale is limited by iterations, or never ends.
    pub(crate) time: Option<Duration>,
    /// The initial period during which users start.
    pub(crate) ramp_up: Duration,
    /// The total number of buyers, if the sale is limited by iterations.
    pub(crate) buyers: Option<usize>,
    /// The ramps and plateaus, whichever flags defined them.
    pub(crate) steps: Steps,
    /// The limit of `--throttle-requests`.
    pub(crate) throttle_per_s: Option<usize>,
    /// Buyers per second, in an open-loop sale. `time` is then its `--run-time`.
    pub(crate) rate: Option<u32>,
}

impl Schedule {
    /// Reads the schedule from a configuration returned by [`apply`].
    pub(crate) fn from_config(config: &GooseConfiguration) -> anyhow::Result<Self> {
        let throttle_per_s = config.throttle_requests.filter(|&per_s| per_s > 0);
        Ok(match test_plan(config)? {
            Some(steps) => Self::from_steps(steps, throttle_per_s),
            None => Self::from_ramp_flags(config, throttle_per_s),
        })
    }

    fn from_steps(steps: Steps, throttle_per_s: Option<usize>) -> Self {
        let users_max = steps.iter().map(|&(users, _)| users).max().unwrap_or(0);
        let time = Duration::from_millis(steps.iter().map(|&(_, ms)| ms).sum());
        let has_end = steps.last().is_some_and(|&(users, _)| users == 0);
        let ramp_up = match steps.first() {
            Some(&(users, ms)) if users > 0 => Duration::from_millis(ms),
            _ => Duration::ZERO,
        };
        Self {
            users_max,
            time: has_end.then_some(time),
            ramp_up,
            buyers: None,
            steps,
            throttle_per_s,
            rate: None,
        }
    }

    /// Derives three steps from `--users` and the related flags: a ramp-up, a plateau and a ramp-down.
    fn from_ramp_flags(config: &GooseConfiguration, throttle_per_s: Option<usize>) -> Self {
        let users = config.users.unwrap_or(0);
        let positive_number =
            |text: &Option<String>| text.as_ref()?.parse::<f64>().ok().filter(|number| *number > 0.0);
        // A ramp is given either as a duration, or as a rate in users per second.
        let ramp_s = |time, rate| match (positive_number(time), positive_number(rate)) {
            (Some(seconds), _) => seconds,
            (None, Some(per_s)) => users as f64 / per_s,
            (None, None) => 0.0,
        };

        let ramp_up_s = ramp_s(&config.increase_time, &config.increase_rate);
        let run_s = positive_number(&config.run_time);
        let ramp_down_s = ramp_s(&config.decrease_time, &config.decrease_rate);
        let steps = [(users, ramp_up_s), (users, run_s.unwrap_or(0.0)), (0, ramp_down_s)];
        Self {
            users_max: users as u64,
            time: run_s.and_then(|run_s| Duration::try_from_secs_f64(ramp_up_s + run_s + ramp_down_s).ok()),
            ramp_up: Duration::try_from_secs_f64(ramp_up_s).unwrap_or_default(),
            buyers: config
                .iterations
                .filter(|&iterations| iterations > 0)
                .map(|iterations| iterations.saturating_mul(users)),
            steps: steps.map(|(users, seconds)| (users as u64, (seconds * 1000.0) as u64)).into(),
            throttle_per_s,
            rate: None,
        }
    }
}

/// Returns goose's configuration and the schedule for an open-loop sale.
pub(crate) fn open_loop(args: &SaleArgs, rate: u32) -> anyhow::Result<(GooseConfiguration, Schedule)> {
    let mut config = args.goose.clone();
    let other_flags = [
        ("test-plan", test_plan(&config)?.is_some()),
        ("throttle-requests", config.throttle_requests.is_some()),
        ("co-mitigation", config.co_mitigation.is_some()),
        ("no-autostart", config.no_autostart),
    ];
    let mut flags = ramp_flags(&config).into_iter().chain(other_flags);
    if let Some((flag, _)) = flags.find(|&(flag, is_set)| is_set && flag != "run-time") {
        let flag = SaleArgs::flag_as_typed(flag);
        bail!("with a rate, buyers arrive however many are waiting, so {flag} does not apply: leave it out");
    }

    let time = take_duration("--run-time", &mut config.run_time)?.filter(|time| !time.is_zero());
    let users = (rate * POOL_SECONDS).clamp(POOL_MIN, USERS_MAX);
    // Each user starts at once, and takes buyers in one long transaction until there are no more.
    config.users = Some(users as usize);
    config.increase_rate = Some("100000".to_owned());
    config.iterations = Some(1);
    let schedule = Schedule {
        users_max: users.into(),
        time,
        rate: Some(rate),
        ..Schedule::from_steps(Vec::new(), None)
    };
    Ok((config, schedule))
}

/// Merges the script's stages and our defaults into goose's configuration, and enforces the user limits.
pub(crate) fn apply(args: &SaleArgs, script: Option<&Script>) -> anyhow::Result<GooseConfiguration> {
    let mut config = args.goose.clone();
    let steps = match test_plan(&config)?.or(script.map(Script::steps)) {
        Some(mut steps) => {
            reject_ramp_flags(args)?;
            // goose would never leave a plateau of no length.
            steps.dedup_by(|&mut (users, ms), &mut (users_before, _)| ms == 0 && users == users_before);
            Some(steps)
        }
        None => normalize_ramp_flags(&mut config, &Defaults::of(args))?,
    };

    let users_of_steps = steps.iter().flatten().map(|&(users, _)| users);
    check_user_limits(users_of_steps.chain(config.users.map(|users| users as u64)))?;

    // The test plan is a private field of goose, so it is set through JSON.
    let mut fields = serde_json::to_value(config)?;
    fields["test_plan"] = steps.map(|steps| json!({ "steps": steps, "current": 0 })).into();
    Ok(serde_json::from_value(fields)?)
}

/// Fails if a flag sets a part of the schedule that the script or `--test-plan` defines. goose's own error
/// would name `--test-plan` in both cases, and never an alias.
fn reject_ramp_flags(args: &SaleArgs) -> anyhow::Result<()> {
    let goose = &args.goose;
    let Some((flag, _)) = ramp_flags(goose).into_iter().find(|&(_, is_set)| is_set) else { return Ok(()) };

    let flag = SaleArgs::flag_as_typed(flag);
    let source = match &args.script {
        Some(script) if test_plan(goose)?.is_none() => format!("the stages in {}", script.display()),
        _ => "the steps of --test-plan".to_owned(),
    };
    bail!("{source} set the number of users and the duration: leave out {flag}, or change them")
}

/// Returns each flag that shapes a closed-loop sale, and whether it is set.
fn ramp_flags(goose: &GooseConfiguration) -> [(&'static str, bool); 7] {
    // goose treats zero as unset.
    let has_time =
        |time: &Option<String>| time.as_ref().is_some_and(|time| parse::seconds(time) != Ok(Duration::ZERO));
    [
        ("users", goose.users.is_some()),
        ("run-time", has_time(&goose.run_time)),
        ("iterations", goose.iterations.is_some_and(|iterations| iterations > 0)),
        ("increase-time", has_time(&goose.increase_time)),
        ("increase-rate", goose.increase_rate.is_some()),
        ("decrease-time", has_time(&goose.decrease_time)),
        ("decrease-rate", goose.decrease_rate.is_some()),
    ]
}

/// Checks the number of concurrent users at each step, and the number of user starts over all steps.
fn check_user_limits(users_of_steps: impl Iterator<Item = u64>) -> anyhow::Result<()> {
    let mut running = 0;
    let mut starts = 0;
    for users in users_of_steps {
        ensure!(users <= USERS_MAX.into(), "{users} users are too many: at most {USERS_MAX}");
        starts += users.saturating_sub(running);
        running = users;
    }
    ensure!(starts <= STARTS_MAX, "all stages together start {starts} users: at most {STARTS_MAX}");
    Ok(())
}

/// Returns the test plan's steps. The plan is a private field of goose, so it is read through JSON.
fn test_plan(config: &GooseConfiguration) -> serde_json::Result<Option<Steps>> {
    serde_json::from_value(serde_json::to_value(config)?["test_plan"]["steps"].take())
}

/// Fills in defaults for `--users`, the ramp-up and the run time. goose accepts only whole seconds here, so
/// if any duration is fractional, returns equivalent test plan steps instead.
fn normalize_ramp_flags(
    config: &mut GooseConfiguration,
    defaults: &Defaults,
) -> anyhow::Result<Option<Steps>> {
    let users = *config.users.get_or_insert(defaults.users) as u64;
    if config.iterations.is_none() {
        config.run_time.get_or_insert_with(|| defaults.run_time.to_owned());
    }
    if config.increase_time.is_none() {
        config.increase_rate.get_or_insert_with(|| DEFAULT_INCREASE_RATE.to_owned());
    }

    let increase = take_duration("--increase-time", &mut config.increase_time)?;
    let run = take_duration("--run-time", &mut config.run_time)?;
    let decrease = take_duration("--decrease-time", &mut config.decrease_time)?;
    let are_whole_seconds = [increase, run, decrease].iter().flatten().all(|time| time.subsec_nanos() == 0);
    if are_whole_seconds {
        let whole_seconds = |time: Duration| time.as_secs().to_string();
        config.increase_time = increase.map(whole_seconds);
        config.run_time = run.map(whole_seconds);
        config.decrease_time = decrease.map(whole_seconds);
        // By default, goose resets its metrics after the ramp-up, which hides errors from the thresholds.
        config.no_reset_metrics |= config.iterations.is_none();
        return Ok(None);
    }

    ensure!(config.iterations.is_none(), "with --iterations, durations must be whole seconds");
    config.users = None;
    config.no_reset_metrics = false;
    let ramp_up_ms = ramp_ms(users, increase, config.increase_rate.take())?;
    // Round up, because goose takes a run time of 0 as unlimited.
    let run_ms = run.unwrap_or_default().as_nanos().div_ceil(1_000_000) as u64;
    let ramp_down_ms = ramp_ms(users, decrease, config.decrease_rate.take())?;
    Ok(Some(vec![(users, ramp_up_ms), (users, run_ms), (0, ramp_down_ms)]))
}

/// Takes a duration out of one of goose's options, and parses it. `flag` names the option in an error.
fn take_duration(flag: &str, option: &mut Option<String>) -> anyhow::Result<Option<Duration>> {
    let Some(text) = option.take() else { return Ok(None) };
    let duration = parse::seconds(&text).map_err(|error| anyhow!("{flag} {text}: {error}"))?;
    Ok(Some(duration))
}

/// Returns how long it takes to start or stop `users`, given either a `time` or a `rate` in users per second.
fn ramp_ms(users: u64, time: Option<Duration>, rate: Option<String>) -> anyhow::Result<u64> {
    let Some(rate) = rate else { return Ok(time.unwrap_or_default().as_millis() as u64) };
    ensure!(time.is_none(), "a ramp takes either a rate or a time, not both");
    let per_s = rate.parse::<f64>().ok().filter(|rate| *rate > 0.0);
    let per_s = per_s.context("a ramp rate must be above 0 users per second")?;
    Ok((users as f64 * 1000.0 / per_s) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_planned_time_includes_the_ramps() {
        // (command, peak users, total milliseconds). By default, 50 users start in 5 s and run for 30 s.
        let cases = [
            ("sale", 50, Some(35_000)),
            ("sale --users 4 --increase-time 2 --run-time 1m --decrease-rate 2", 4, Some(64_000)),
            ("sale --test-plan 9,500ms;5,1s;0,0", 9, Some(1500)),
            ("sale --test-plan 9,1s", 9, None),
            ("sale --quick", 20, Some(12_000)),
            ("sale --quick --users 50", 50, Some(15_000)),
            ("sale --quick --run-time 1", 20, Some(3000)),
            ("sale --quick --test-plan 9,1s", 9, None),
            ("sale --users 3 --iterations 2", 3, None),
        ];
        for (words, users, ms) in cases {
            let config = apply(&testkit::parse_flags(words.split(' ')), None).unwrap();
            let Schedule { users_max, time, .. } = Schedule::from_config(&config).unwrap();
            assert_eq!(users_max, users, "{words}");
            assert_eq!(time, ms.map(Duration::from_millis), "{words}");
        }
    }

    #[test]
    fn durations_may_be_fractional() {
        let config = |words: &str| apply(&testkit::parse_flags(words.split(' ')), None).unwrap();
        assert_eq!(config("sale --run-time 1.5m").run_time.as_deref(), Some("90"));
        assert_eq!(test_plan(&config("sale --users 5 --run-time 500us")).unwrap().unwrap()[1], (5, 1));
        for words in ["sale --users 5 --run-time 1.5s", "sale --test-plan 5,500ms;5,1.5s;0,0"] {
            assert_eq!(test_plan(&config(words)).unwrap().unwrap(), [(5, 500), (5, 1500), (0, 0)], "{words}");
        }
    }

    #[test]
    fn a_stage_of_no_length_is_skipped_unless_it_changes_the_number_of_users() {
        let words = ["sale", "--test-plan", "2,1s;2,0s;2,0s;4,0s;4,1s;0,0s;0,0s"];
        let config = apply(&testkit::parse_flags(words), None).unwrap();
        assert_eq!(test_plan(&config).unwrap().unwrap(), [(2, 1000), (4, 0), (4, 1000), (0, 0)]);
    }
}

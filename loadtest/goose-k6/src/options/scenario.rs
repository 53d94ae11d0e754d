//! Parses scenarios, and the shorthand options `vus`, `duration`, `iterations` and `stages`.
//!
//! k6's six executors map to four variants, because a constant load is a ramp that starts at its target.

use std::time::Duration;

use serde_json::{Value, json};

use crate::failure::Failure;
use crate::field::Field;
use crate::limits;

/// The default of `gracefulStop` and `gracefulRampDown`.
const DEFAULT_GRACE_PERIOD: Duration = Duration::from_secs(30);
const DEFAULT_MAX_DURATION: Duration = Duration::from_secs(600);

/// One workload of a test: the function that its virtual users (VUs) run, when, and how often.
pub(crate) struct Scenario {
    pub(crate) name: String,
    /// The scenario as written in the options, or as generated from the shorthand options.
    pub(crate) json: Value,
    pub(crate) executor_name: String,
    pub(crate) executor: Executor,
    /// The initial number of VUs.
    pub(crate) vus: usize,
    pub(crate) start: Duration,
    /// No iteration starts later than this after `start`.
    pub(crate) duration: Duration,
    /// How long running iterations may continue after `duration`.
    pub(crate) graceful_stop: Duration,
    /// The exported function that an iteration calls.
    pub(crate) exec: String,
    pub(crate) env: Vec<(String, String)>,
    pub(crate) tags: Vec<(String, String)>,
}

/// How a scenario schedules its iterations.
pub(crate) enum Executor {
    /// The VUs share this many iterations.
    SharedIterations(u64),
    /// Each VU runs this many iterations.
    PerVuIterations(u64),
    /// Each VU runs iterations back to back, and the stages set the number of VUs.
    Vus { stages: Vec<Stage>, graceful_ramp_down: Duration },
    /// Iterations start at a given rate, on whichever VU is idle.
    Arrivals(Rate),
}

/// Iterations that start at a rate, however long the earlier ones take.
pub(crate) struct Rate {
    /// The initial rate, in iterations per `unit`.
    pub(crate) start: u64,
    pub(crate) stages: Vec<Stage>,
    pub(crate) unit: Duration,
    /// A constant rate has its first iteration at the start, a ramp after one interval.
    pub(crate) is_constant: bool,
    /// How many VUs may be added when all others are busy.
    pub(crate) extra_vus: usize,
}

/// A linear change of the VUs or of the rate.
pub(crate) struct Stage {
    pub(crate) duration: Duration,
    pub(crate) target: u64,
}

/// Reads all scenarios. `is_exported` says whether the script exports a function of a given name.
pub(super) fn read_all(
    root: &mut Field,
    is_exported: &dyn Fn(&str) -> bool,
) -> Result<Vec<Scenario>, Failure> {
    let named = root.take("scenarios", Field::members)?.unwrap_or_default();
    if let Some(shorthand) = read_shorthand(root, !named.is_empty())? {
        return Ok(vec![Scenario::read("default".to_owned(), root.with_value(shorthand), is_exported)?]);
    }

    let scenarios =
        named.into_iter().map(|field| Scenario::read(field.name().to_owned(), field, is_exported));
    let scenarios = scenarios.collect::<Result<Vec<_>, _>>()?;
    let stages: usize = scenarios.iter().map(|scenario| scenario.executor.stages().len()).sum();
    if scenarios.len() > limits::SCENARIOS || stages > limits::STAGES {
        return Err(root.invalid(format!(
            "at most {} scenarios and {} stages",
            limits::SCENARIOS,
            limits::STAGES
        )));
    }
    Ok(scenarios)
}

/// Returns the scenario that the top-level shorthand options describe, or `None` if `scenarios` applies.
fn read_shorthand(root: &mut Field, has_scenarios: bool) -> Result<Option<Value>, Failure> {
    let vus_field = root.take("vus", Ok)?;
    let vus = vus_field.as_ref().map(|vus| vus.parse::<i64>("a whole number")).transpose()?;
    let mut take = |name| root.take(name, |field| Ok(field.value));
    let stages = take("stages")?.filter(|stages| *stages != json!([]));
    let iterations = take("iterations")?;
    let duration = take("duration")?;

    let scenario = match (iterations, duration, stages) {
        (Some(iterations), duration, None) if !has_scenarios => {
            json!({
                "executor": "shared-iterations",
                "vus": vus,
                "iterations": iterations,
                "maxDuration": duration
            })
        }
        (None, Some(duration), None) if !has_scenarios => {
            json!({ "executor": "constant-vus", "vus": vus, "duration": duration })
        }
        (None, None, Some(stages)) if !has_scenarios => {
            json!({ "executor": "ramping-vus", "startVUs": vus, "stages": stages })
        }
        // `vus` alone runs that many iterations, as in k6 since version 2.1.
        (None, None, None) if !has_scenarios && vus > Some(1) => {
            json!({ "executor": "shared-iterations", "vus": vus, "iterations": vus })
        }
        (None, None, None) if !has_scenarios => json!({ "executor": "per-vu-iterations" }),
        (None, None, None) => {
            if let Some(field) = vus_field
                && vus != Some(1)
            {
                field.warn(
                    "`vus` has no effect beside `scenarios`; to replace them, add `duration` or `iterations`",
                );
            }
            return Ok(None);
        }
        _ => return Err(root.invalid("use one of these: `scenarios`; `stages`; `duration` and `iterations`")),
    };
    Ok(Some(scenario))
}

impl Scenario {
    fn read(name: String, mut field: Field, is_exported: &dyn Fn(&str) -> bool) -> Result<Self, Failure> {
        if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c)) {
            return Err(field.invalid("the name of a scenario has letters, digits, _ and -"));
        }

        let json = field.value.clone();
        let kind = field.require("executor", Ok)?;
        let (executor, vus) = Executor::read(&kind, &mut field)?;
        let duration = match executor.stages() {
            [] => field.take("maxDuration", scenario_duration)?.unwrap_or(DEFAULT_MAX_DURATION),
            stages => stages.iter().map(|stage| stage.duration).sum(),
        };
        let scenario = Self {
            name,
            json,
            executor_name: kind.text()?,
            executor,
            vus: vus as usize,
            duration,
            start: field.take("startTime", Field::duration)?.unwrap_or_default(),
            graceful_stop: field.take("gracefulStop", Field::duration)?.unwrap_or(DEFAULT_GRACE_PERIOD),
            exec: field.take("exec", Field::text)?.unwrap_or_else(|| "default".to_owned()),
            env: field.take("env", Field::pairs)?.unwrap_or_default(),
            tags: field.take("tags", Field::pairs)?.unwrap_or_default(),
        };

        if !is_exported(&scenario.exec) {
            return Err(field.invalid(format!("the script exports no function `{}`", scenario.exec)));
        }
        // `take` has removed the known members.
        match field.members()?.first() {
            Some(unknown) => Err(unknown.invalid(format!("not supported by {}", scenario.executor_name))),
            None => Ok(scenario),
        }
    }

    /// Returns the total number of iterations, or `None` for a duration-based scenario.
    pub(crate) fn iterations(&self) -> Option<u64> {
        match self.executor {
            Executor::SharedIterations(total) => Some(total),
            Executor::PerVuIterations(per_vu) => Some(per_vu.saturating_mul(self.vus as u64)),
            Executor::Vus { .. } | Executor::Arrivals(_) => None,
        }
    }
}

impl Executor {
    /// Returns the executor and its initial number of VUs.
    fn read(kind: &Field, field: &mut Field) -> Result<(Self, u64), Failure> {
        let (executor, vus) = match kind.value.as_str().unwrap_or_default() {
            "shared-iterations" => {
                let vus = field.take("vus", vu_count)?.unwrap_or(1);
                let iterations = field.take("iterations", Field::positive)?.unwrap_or(1);
                if iterations < vus {
                    return Err(field.invalid(format!("{vus} VUs cannot share {iterations} iterations")));
                }
                (Self::SharedIterations(iterations), vus)
            }
            "per-vu-iterations" => {
                let iterations = field.take("iterations", Field::positive)?.unwrap_or(1);
                (Self::PerVuIterations(iterations), field.take("vus", vu_count)?.unwrap_or(1))
            }
            "constant-vus" => {
                let vus = field.take("vus", vu_count)?.unwrap_or(1);
                let stage = Stage { duration: field.require("duration", scenario_duration)?, target: vus };
                (Self::Vus { stages: vec![stage], graceful_ramp_down: DEFAULT_GRACE_PERIOD }, vus)
            }
            "ramping-vus" => {
                let stages = read_stages(field, vu_count)?;
                let graceful_ramp_down =
                    field.take("gracefulRampDown", Field::duration)?.unwrap_or(DEFAULT_GRACE_PERIOD);
                (Self::Vus { stages, graceful_ramp_down }, field.take("startVUs", vu_count)?.unwrap_or(1))
            }
            name @ ("constant-arrival-rate" | "ramping-arrival-rate") => {
                let is_constant = name == "constant-arrival-rate";
                return Self::read_arrivals(field, is_constant);
            }
            _ => {
                return Err(kind.invalid(format!(
                    "{} is not supported: use shared-iterations, per-vu-iterations, constant-vus, \
                     ramping-vus, constant-arrival-rate or ramping-arrival-rate",
                    kind.value
                )));
            }
        };
        if vus == 0 && executor.stages().iter().all(|stage| stage.target == 0) {
            return Err(field.invalid("a scenario needs at least one VU"));
        }
        Ok((executor, vus))
    }

    fn read_arrivals(field: &mut Field, is_constant: bool) -> Result<(Self, u64), Failure> {
        let (start, stages) = if is_constant {
            let rate = field.require("rate", Field::positive)?;
            (rate, vec![Stage { duration: field.require("duration", scenario_duration)?, target: rate }])
        } else {
            let start_rate = field.take("startRate", Field::count)?.unwrap_or(0);
            (start_rate, read_stages(field, Field::count)?)
        };

        let unit = field.take("timeUnit", Field::duration)?.unwrap_or(Duration::from_secs(1));
        let peak_rate = stages.iter().map(|stage| stage.target).fold(start, u64::max);
        if unit.is_zero() || peak_rate as f64 / unit.as_secs_f64() > limits::ARRIVALS_PER_S {
            return Err(field.invalid(format!("at most {} iterations per second", limits::ARRIVALS_PER_S)));
        }

        let vus = field.require("preAllocatedVUs", vu_count)?;
        let vus_max = field.take("maxVUs", Field::count)?.unwrap_or(vus);
        if vus_max < vus.max(1) {
            return Err(field.invalid("`maxVUs` is at least `preAllocatedVUs`, and at least 1"));
        }
        let extra_vus = (vus_max - vus) as usize;
        Ok((Self::Arrivals(Rate { start, stages, unit, is_constant, extra_vus }), vus))
    }

    fn stages(&self) -> &[Stage] {
        match self {
            Self::Vus { stages, .. } | Self::Arrivals(Rate { stages, .. }) => stages,
            Self::SharedIterations(_) | Self::PerVuIterations(_) => &[],
        }
    }
}

/// Reads a ramp's `stages`. `target` reads each stage's target, which is a number of VUs or a rate.
fn read_stages<'a>(
    scenario: &mut Field<'a>,
    target: fn(Field<'a>) -> Result<u64, Failure>,
) -> Result<Vec<Stage>, Failure> {
    let stages = scenario.require("stages", Field::items)?;
    if !(1..=limits::STAGES).contains(&stages.len()) {
        return Err(scenario.invalid(format!("a ramp has 1 to {} stages", limits::STAGES)));
    }
    let read = |mut stage: Field<'a>| {
        let duration = stage.require("duration", Field::duration)?;
        let target = stage.require("target", target)?;
        stage.warn_about_unknown()?;
        Ok(Stage { duration, target })
    };
    stages.into_iter().map(read).collect()
}

fn vu_count(field: Field) -> Result<u64, Failure> {
    match field.parse("a whole number of VUs")? {
        vus if vus <= limits::VUS as u64 => Ok(vus),
        vus => Err(field.invalid(format!("{vus} VUs are too many: at most {}", limits::VUS))),
    }
}

/// Reads a duration of at least one second.
fn scenario_duration(field: Field) -> Result<Duration, Failure> {
    let too_short = field.invalid("a scenario takes at least 1s; a number without a unit means milliseconds");
    let time = field.duration()?;
    if time.as_secs() >= 1 { Ok(time) } else { Err(too_short) }
}

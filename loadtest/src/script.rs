//! Script files for `loadtest sale`: TOML with the words of [k6](https://k6.io). They have stages of virtual users, and
//! thresholds. `loadtest/scripts` has examples.

use std::path::Path;

use anyhow::{Context as _, ensure};
use buyers::RoundReport;
use serde::Deserialize;
use ticketing_types::ChargeStrategy;

/// Most virtual users. Each one has its own connection.
pub(crate) const USERS_MAX: u32 = 5000;

/// The numbers of the audit that a threshold can name.
type Count = (&'static str, fn(&RoundReport) -> i64);
const COUNTS: [Count; 4] = [
    ("oversold", |report| report.oversold),
    ("undersold", |report| report.undersold),
    ("double_charged", |report| report.double_charged),
    ("sold", |report| report.sold),
];

/// A script.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Script {
    stages: Vec<Stage>,
    pub(crate) charge_strategy: Option<ChargeStrategy>,
    #[serde(default)]
    pub(crate) thresholds: Vec<Threshold>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stage {
    duration: Time,
    target: Users,
}

/// Milliseconds, written as `90s` or `2m30s`.
#[derive(Debug, Deserialize)]
#[serde(try_from = "String")]
struct Time(u64);

impl TryFrom<String> for Time {
    type Error = String;
    fn try_from(text: String) -> Result<Self, String> {
        match goose::util::parse_timespan(&text) {
            Some(seconds) => Ok(Self((seconds as u64).saturating_mul(1000))),
            None => Err(format!("`{text}` is not a duration: write `30s` or `2m30s`")),
        }
    }
}

/// The number of virtual users at the end of a stage.
#[derive(Debug, Deserialize)]
#[serde(try_from = "u64")]
struct Users(u64);

impl TryFrom<u64> for Users {
    type Error = String;
    fn try_from(users: u64) -> Result<Self, String> {
        if users > USERS_MAX.into() {
            return Err(format!("{users} virtual users are too many: at most {USERS_MAX}"));
        }
        Ok(Self(users))
    }
}

/// A condition on the result of a sale.
#[derive(Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) enum Threshold {
    /// A count of the audit must have this value.
    Count(Count, i64),
    /// A rule on latencies or errors, judged by goose.
    Goose(String),
}

impl TryFrom<String> for Threshold {
    type Error = String;
    fn try_from(text: String) -> Result<Self, String> {
        if let [name, "==", number] = text.split_whitespace().collect::<Vec<_>>()[..]
            && let Some(count) = COUNTS.into_iter().find(|count| count.0 == name)
            && let Ok(number) = number.parse()
        {
            return Ok(Self::Count(count, number));
        }
        if text.parse::<goose::threshold::Threshold>().is_ok() {
            return Ok(Self::Goose(text));
        }
        let counts = COUNTS.map(|count| count.0).join(", ");
        Err(format!(
            "`{text}` is not a threshold: write `oversold == 0` (or {counts}), `p99 < 500` (milliseconds) or `error-rate < 1` \
             (percent)"
        ))
    }
}

impl Threshold {
    /// Returns the rule if goose judges it.
    pub(crate) fn rule_of_goose(&self) -> Option<&str> {
        match self {
            Self::Goose(rule) => Some(rule),
            Self::Count(..) => None,
        }
    }

    /// Returns the threshold and the real number, if the report misses it.
    pub(crate) fn missed_by(&self, report: &RoundReport) -> Option<String> {
        match self {
            Self::Count((name, of), wanted) if of(report) != *wanted => {
                Some(format!("{name} == {wanted}, it was {}", of(report)))
            }
            _ => None,
        }
    }
}

impl Script {
    /// Reads a script file. An error names the line.
    pub(crate) fn read(path: &Path) -> anyhow::Result<Self> {
        let text =
            std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
        Self::parse(&text).with_context(|| format!("{} is not a script", path.display()))
    }

    fn parse(text: &str) -> anyhow::Result<Self> {
        let script: Self = toml::from_str(text)?;
        ensure!(script.stages.iter().any(|stage| stage.target.0 > 0), "no stage has virtual users");
        Ok(script)
    }

    /// Returns the stages as the steps of goose: users, and milliseconds.
    pub(crate) fn steps(&self) -> Vec<(u64, u64)> {
        let steps = self.stages.iter().map(|stage| (stage.target.0, stage.duration.0));
        // goose would keep the users of the last step until Ctrl-C.
        let end = self.stages.last().filter(|stage| stage.target.0 > 0).map(|_| (0, 0));
        steps.chain(end).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(text: &str) -> String {
        format!("{:#}", Script::parse(text).expect_err("a wrong script"))
    }

    #[test]
    fn the_scripts_of_this_repository_can_be_read() {
        let scripts = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts")).expect("a folder");
        let plans =
            scripts.map(|file| Script::read(&file.expect("a file").path()).expect("a script").steps());
        assert!(plans.count() >= 2);
    }

    #[test]
    fn stages_become_the_test_plan_of_goose() {
        let script = "stages = [{ duration = '10s', target = 50 }, { duration = '1m', target = 0 }]";
        assert_eq!(Script::parse(script).expect("a script").steps(), [(50, 10_000), (0, 60_000)]);
        let without_end = Script::parse("stages = [{ duration = '10s', target = 50 }]").expect("a script");
        assert_eq!(without_end.steps(), [(50, 10_000), (0, 0)]);
    }

    #[test]
    fn an_unknown_word_is_refused_with_its_line() {
        let stages = "stages = [{ duration = '10s', target = 5 }]\n";
        let error = refused(&format!("{stages}treshold = []"));
        assert!(error.contains("line 2") && error.contains("treshold"), "{error}");
        let error = refused("stages = [\n  { duration = '10s', users = 5 },\n]");
        assert!(error.contains("line 2") && error.contains("users"), "{error}");
        let error = refused(&format!("{stages}thresholds = ['p99 < 500', 'oversolt == 0']"));
        assert!(error.contains("line 2") && error.contains("`oversolt == 0` is not a threshold"), "{error}");
    }

    #[test]
    fn a_script_without_users_or_with_too_many_is_refused() {
        assert!(refused("").contains("missing field `stages`"));
        assert!(refused("stages = []").contains("no stage has virtual users"));
        let error = refused("stages = [{ duration = '10s', target = 1000000000 }]");
        assert!(error.contains("1000000000 virtual users are too many: at most 5000"), "{error}");
        assert!(refused("stages = [{ duration = 'soon', target = 1 }]").contains("`soon` is not a duration"));
    }
}

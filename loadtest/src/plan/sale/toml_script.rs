//! Parses scripts for `loadtest sale`: TOML files that use [k6](https://k6.io)'s terms. A script defines load
//! stages and thresholds, or an arrival rate. It can also set the sizes, the strategies to compare, the
//! charge strategy and the percentage of double clicks. `loadtest/scripts` has examples.

use std::path::Path;

use anyhow::{Context as _, anyhow, ensure};
use kit_text::file;
use kit_text::file::KIB;
use serde::Deserialize;
use ticketing_types::{ChargeStrategy, Strategy};
use toml::Value;

use crate::cli::{Carts, parse};
use crate::measurements::threshold::Threshold;

/// Maximum concurrent virtual users. Each one has its own connection.
pub(crate) const USERS_MAX: u32 = 5000;

const SIZE_MAX_KIB: usize = 64;

/// A parsed script. Explicit flags override its optional settings.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Script {
    #[serde(default)]
    stages: Vec<Stage>,
    pub(crate) rate: Option<Count<10_000>>,
    pub(crate) quantity: Option<Seats>,
    pub(crate) strategies: Option<Vec<Strategy>>,
    pub(crate) rounds: Option<Count<100>>,
    pub(crate) events: Option<Count<1000>>,
    pub(crate) capacity: Option<Count<1_000_000>>,
    pub(crate) double_clicks: Option<Percent>,
    pub(crate) charge_strategy: Option<ChargeStrategy>,
    #[serde(default)]
    pub(crate) thresholds: Vec<Threshold>,
}

/// A linear ramp from the previous stage's number of users to `target`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a stage such as { duration = \"10s\", target = 50 }")]
struct Stage {
    duration: Millis,
    target: Users,
}

/// Milliseconds, written as `1.5s`, `2m30s`, or a number of seconds.
#[derive(Debug, Deserialize)]
#[serde(try_from = "Value")]
struct Millis(u64);

impl TryFrom<Value> for Millis {
    type Error = String;
    fn try_from(value: Value) -> Result<Self, String> {
        let text = value_to_text(value);
        let time = parse::seconds(&text).map_err(|why| format!("`{text:.60}` is not a duration: {why}"))?;
        Ok(Self(time.as_millis() as u64))
    }
}

/// The number of virtual users at the end of a stage.
#[derive(Debug, Deserialize)]
#[serde(try_from = "Value")]
struct Users(u64);

impl TryFrom<Value> for Users {
    type Error = String;
    fn try_from(value: Value) -> Result<Self, String> {
        match value_to_text(value).trim().parse::<u64>() {
            Ok(users) if users <= USERS_MAX.into() => Ok(Self(users)),
            Ok(users) => Err(format!("{users} virtual users are too many: at most {USERS_MAX}")),
            Err(_) => Err(format!("`target` is a whole number of virtual users, from 0 to {USERS_MAX}")),
        }
    }
}

/// A number of events or seats. `MAX` matches the corresponding flag's limit.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(try_from = "Value")]
pub(crate) struct Count<const MAX: u32>(pub(crate) u32);

impl<const MAX: u32> TryFrom<Value> for Count<MAX> {
    type Error = String;
    fn try_from(value: Value) -> Result<Self, String> {
        let text = value_to_text(value);
        let count = text.trim().parse().ok().filter(|count| (1..=MAX).contains(count));
        count.map(Self).ok_or_else(|| format!("`{text:.60}` is not a whole number from 1 to {MAX}"))
    }
}

/// A percentage, written as `20` or `"20%"`.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(try_from = "Value")]
pub(crate) struct Percent(pub(crate) u32);

impl TryFrom<Value> for Percent {
    type Error = String;
    fn try_from(value: Value) -> Result<Self, String> {
        let text = value_to_text(value);
        parse::percent(&text).map(Self).map_err(|why| format!("`{text:.60}` is invalid: {why}"))
    }
}

/// The seats per purchase, written as `2` or `"1-4"`.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(try_from = "Value")]
pub(crate) struct Seats(pub(crate) Carts);

impl TryFrom<Value> for Seats {
    type Error = String;

    fn try_from(value: Value) -> Result<Self, String> {
        value_to_text(value).parse().map(Self)
    }
}

/// Converts a value to text, so that quoted and unquoted numbers parse alike.
fn value_to_text(value: Value) -> String {
    match value {
        Value::String(text) => text,
        Value::Integer(number) => number.to_string(),
        Value::Float(number) => format!("{number:?}"),
        other => other.type_str().to_owned(),
    }
}

impl Script {
    /// Reads a script file. A syntax error or an invalid value is reported with its line number.
    pub(crate) fn read(path: &Path) -> anyhow::Result<Self> {
        let name = path.display();
        ensure!(
            path.extension().is_none_or(|extension| extension != "js" && extension != "mjs"),
            "{name} is a k6 script: use `loadtest run {name}` or `loadtest compare --script {name}`"
        );

        let text = file::read_text(path, SIZE_MAX_KIB * KIB)?;
        Self::parse(&text).with_context(|| format!("{name} is not a script"))
    }

    fn parse(text: &str) -> anyhow::Result<Self> {
        // `toml`'s full error message would quote the whole line, however long.
        let script: Self = toml::from_str(text).map_err(|error| {
            let offset = error.span().map_or(0, |span| span.start);
            let line = text.bytes().take(offset).filter(|&byte| byte == b'\n').count() + 1;
            anyhow!("line {line}: {:.300}", error.message())
        })?;
        match script.rate {
            Some(_) => ensure!(script.stages.is_empty(), "it has both `stages` and a `rate`: remove one"),
            None => ensure!(
                script.stages.iter().any(|stage| stage.target.0 > 0),
                "no stage has virtual users: add `stages` or a `rate`"
            ),
        }
        ensure!(script.strategies.as_ref().is_none_or(|list| !list.is_empty()), "`strategies` is empty");
        Ok(script)
    }

    /// Converts the stages to goose test plan steps: target users, and duration in milliseconds.
    pub(crate) fn steps(&self) -> Vec<(u64, u64)> {
        let mut steps: Vec<_> = self.stages.iter().map(|stage| (stage.target.0, stage.duration.0)).collect();
        // Without a final step to zero, goose would keep running until Ctrl-C.
        if self.stages.last().is_some_and(|stage| stage.target.0 > 0) {
            steps.push((0, 0));
        }
        steps
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_error(text: &str) -> String {
        format!("{:#}", Script::parse(text).expect_err("a wrong script"))
    }

    #[test]
    fn the_scripts_of_this_repository_have_more_buyers_than_seats_and_double_clicks() {
        let scripts = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts")).expect("a folder");
        let scripts = scripts.map(|file| file.expect("a file").path());
        let scripts = scripts.filter(|path| path.extension().is_some_and(|extension| extension == "toml"));
        let scripts: Vec<_> = scripts.map(|path| Script::read(&path).expect("a script")).collect();
        assert!(scripts.len() >= 2);

        for script in scripts {
            // A user buys about once per second, so a ramp sends its mean user count times its seconds.
            let mut buyers = 0;
            for &[(users_before, _), (users_after, duration_ms)] in script.steps().array_windows() {
                buyers += (users_before + users_after) * duration_ms / 2 / 1000;
            }
            let Count(events) = script.events.expect("a number of events");
            let Count(capacity) = script.capacity.expect("a capacity");
            let seats = u64::from(events * capacity);

            // There must be at least 1.5 buyers per seat.
            assert!(2 * buyers >= 3 * seats, "{buyers} buyers, {seats} seats");
            assert!(script.double_clicks.is_some_and(|Percent(percent)| percent > 0));
        }
    }

    #[test]
    fn stages_become_the_test_plan_of_goose() {
        let script = "stages = [{ duration = '10s', target = 50 }, { duration = '1m', target = 0 }]";
        assert_eq!(Script::parse(script).expect("a script").steps(), [(50, 10_000), (0, 60_000)]);

        let without_end = Script::parse("stages = [{ duration = '10s', target = 50 }]").expect("a script");
        assert_eq!(without_end.steps(), [(50, 10_000), (0, 0)]);
    }

    #[test]
    fn a_stage_may_take_a_fraction_of_a_second() {
        let script = "stages = [{ duration = '1.5s', target = '5' }, { duration = '500ms', target = 0 }]";
        assert_eq!(Script::parse(script).expect("a script").steps(), [(5, 1500), (0, 500)]);
    }

    #[test]
    fn a_script_can_name_its_events_and_seats_within_the_limits_of_the_flags() {
        let stages = "stages = [{ duration = '1s', target = 1 }]\n";
        let script = Script::parse(&format!("{stages}events = 3\ncapacity = '1000000'")).expect("a script");
        assert_eq!(script.events.map(|Count(count)| count), Some(3));
        assert_eq!(script.capacity.map(|Count(count)| count), Some(1_000_000));

        for invalid in ["events = 0", "events = 1001", "capacity = 1.5", "capacity = -1", "capacity = [1]"] {
            let error = parse_error(&format!("{stages}{invalid}"));
            assert!(error.contains("line 2"), "{error}");
            assert!(error.contains("is not a whole number from 1 to"), "{error}");
        }
    }

    #[test]
    fn the_share_of_double_clicks_is_a_whole_percent() {
        let script = |share| format!("stages = [{{ duration = '1s', target = 1 }}]\ndouble_clicks = {share}");
        for share in ["20", "'20'", "'20%'", "' 20 % '"] {
            let parsed = Script::parse(&script(share)).expect(share);
            assert_eq!(parsed.double_clicks.map(|Percent(percent)| percent), Some(20));
        }
        for invalid in ["0.2", "101", "-1", "true"] {
            assert!(parse_error(&script(invalid)).contains("a whole percentage from 0 to 100"), "{invalid}");
        }
    }

    #[test]
    fn a_type_error_mentions_no_rust_types() {
        assert!(parse_error("stages = [5]").contains("expected a stage such as"));
        assert!(
            parse_error("stages = [{ duration = '1s', target = -1 }]").contains("`target` is a whole number")
        );
    }

    #[test]
    fn a_script_can_be_utf_16_with_a_byte_order_mark() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let text = "\u{feff}stages = [{ duration = '10s', target = 5 }]\r\n";
        std::fs::write(&file, Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes))).expect("room");
        assert_eq!(Script::read(file.path()).expect("a script").stages.len(), 1);
    }

    #[test]
    fn an_oversized_file_gets_a_short_error() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        file.as_file().set_len(21_000_000).expect("a size");
        let error = format!("{:#}", Script::read(file.path()).expect_err("too large"));
        assert!(error.ends_with("is too large: the limit is 64 KiB"));
    }

    #[test]
    fn an_unknown_name_is_rejected_with_its_line_number() {
        let stages = "stages = [{ duration = '10s', target = 5 }]\n";
        let error = parse_error(&format!("{stages}treshold = []"));
        assert!(error.contains("line 2"), "{error}");
        assert!(error.contains("treshold"), "{error}");

        let error = parse_error("stages = [\n  { duration = '10s', users = 5 },\n]");
        assert!(error.contains("line 2"), "{error}");
        assert!(error.contains("users"), "{error}");

        let error = parse_error(&format!("{stages}thresholds = ['p99 < 500', 'oversolt == 0']"));
        assert!(error.contains("line 2"), "{error}");
        assert!(error.contains("`oversolt == 0` is not a threshold"), "{error}");
    }

    #[test]
    fn a_script_without_users_or_with_too_many_is_rejected() {
        assert!(parse_error("").contains("add `stages` or a `rate`"));
        assert!(parse_error("stages = []").contains("no stage has virtual users"));
        let error = parse_error("stages = [{ duration = '10s', target = 1000000000 }]");
        assert!(error.contains("1000000000 virtual users are too many: at most 5000"), "{error}");
        assert!(
            parse_error("stages = [{ duration = 'soon', target = 1 }]").contains("`soon` is not a duration")
        );
    }
}

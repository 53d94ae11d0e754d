//! Reads options as leniently as k6: names are case-insensitive, and numbers may be quoted.
//!
//! Each value keeps its path, so that an error can name the line or the environment variable that set it.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use crate::failure::{Exit, Failure};
use crate::limits;
use crate::sources::{self, Sources};

/// Where an option was set.
#[derive(Clone)]
pub(crate) enum Origin {
    File { path: String, text: Arc<str> },
    Script,
    Variable(String),
    Flag,
}

/// The origin of each top-level option.
pub(crate) type Origins = Vec<(String, Origin)>;

/// A value in the options.
pub(crate) struct Field<'a> {
    pub(crate) value: Value,
    path: Vec<String>,
    pub(crate) origins: &'a Origins,
    sources: &'a Sources,
    pub(crate) on_warning: &'a dyn Fn(String),
}

impl<'a> Field<'a> {
    pub(crate) fn root(
        value: Value,
        origins: &'a Origins,
        sources: &'a Sources,
        on_warning: &'a dyn Fn(String),
    ) -> Self {
        Self { value, path: vec!["options".to_owned()], origins, sources, on_warning }
    }

    pub(crate) fn name(&self) -> &str {
        self.path.last().map_or("", String::as_str)
    }

    pub(crate) fn invalid(&self, why: impl Display) -> Failure {
        // The scenario generated from the shorthand options renames two of them.
        let option = match self.path.get(1).map_or("", String::as_str) {
            "maxDuration" => "duration",
            "startVUs" => "vus",
            option => option,
        };
        let origin = self.origins.iter().find(|(name, _)| name.eq_ignore_ascii_case(option));
        let location = match origin.map(|(_, origin)| origin) {
            Some(Origin::Variable(name)) => name.clone(),
            Some(Origin::Flag) => format!("the flag for `{option}`"),
            Some(Origin::File { path, text }) => {
                format!(
                    "{}: {}",
                    sources::locate_in(&[(path, text)], &self.path[1..]),
                    self.path[1..].join(".")
                )
            }
            _ => format!("{}: {}", self.sources.locate(&self.path), self.path.join(".")),
        };
        Exit::Options.because(format!("{location}: {why}"))
    }

    pub(crate) fn warn(&self, why: impl Display) {
        (self.on_warning)(self.invalid(why).message);
    }

    /// Returns another value with the same path.
    pub(crate) fn with_value(&self, value: Value) -> Self {
        self.child(None, value)
    }

    /// Removes a member of this object and reads it, so that the members that remain are the unknown ones.
    pub(crate) fn take<T>(
        &mut self,
        name: &str,
        read: impl FnOnce(Self) -> Result<T, Failure>,
    ) -> Result<Option<T>, Failure> {
        let Value::Object(members) = &mut self.value else { return Err(self.expected("an object")) };
        let key = members.keys().find(|key| key.eq_ignore_ascii_case(name)).cloned();
        let member = key.and_then(|key| members.remove_entry(&key)).filter(|(_, value)| !value.is_null());
        member.map(|(key, value)| read(self.child(Some(key), value))).transpose()
    }

    pub(crate) fn require<T>(
        &mut self,
        name: &str,
        read: impl FnOnce(Self) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        self.take(name, read)?.ok_or_else(|| self.invalid(format!("`{name}` is missing")))
    }

    /// Warns of each member that was not taken.
    pub(crate) fn warn_about_unknown(self) -> Result<(), Failure> {
        for rest in self.members()? {
            rest.warn("this option has no effect");
        }
        Ok(())
    }

    pub(crate) fn members(self) -> Result<Vec<Self>, Failure> {
        let members = self.value.as_object().ok_or_else(|| self.expected("an object"))?;
        let members = members.iter().filter(|(_, value)| !value.is_null());
        Ok(members.map(|(key, value)| self.child(Some(key.clone()), value.clone())).collect())
    }

    pub(crate) fn items(self) -> Result<Vec<Self>, Failure> {
        let items = self.value.as_array().ok_or_else(|| self.expected("a list"))?;
        Ok(items.iter().map(|value| self.child(None, value.clone())).collect())
    }

    pub(crate) fn text(self) -> Result<String, Failure> {
        self.parse("a string")
    }

    pub(crate) fn flag(self) -> Result<bool, Failure> {
        self.parse("true or false")
    }

    pub(crate) fn duration(self) -> Result<Duration, Failure> {
        parse_duration(&self.parse::<String>("a duration")?).map_err(|why| self.invalid(why))
    }

    pub(crate) fn count(self) -> Result<u64, Failure> {
        self.parse("a whole number, 0 or more")
    }

    pub(crate) fn positive(self) -> Result<u64, Failure> {
        self.parse("a whole number, 1 or more").map(std::num::NonZero::get)
    }

    pub(crate) fn pairs(self) -> Result<Vec<(String, String)>, Failure> {
        self.members()?.into_iter().map(|member| Ok((member.name().to_owned(), member.text()?))).collect()
    }

    pub(crate) fn parse<T: std::str::FromStr>(&self, expected: &str) -> Result<T, Failure> {
        let parsed = match &self.value {
            Value::String(text) => text.parse().ok(),
            Value::Number(_) | Value::Bool(_) => self.value.to_string().parse().ok(),
            _ => None,
        };
        parsed.ok_or_else(|| self.expected(expected))
    }

    fn expected(&self, what: &str) -> Failure {
        self.invalid(format!("expected {what}, found {:.60}", self.value.to_string()))
    }

    fn child(&self, key: Option<String>, value: Value) -> Self {
        Self { value, path: self.path.iter().cloned().chain(key).collect(), ..*self }
    }
}

/// Parses `1m30s`, `1.5s`, or a number of milliseconds.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, String> {
    let text = text.trim();
    let fraction =
        |(unit, seconds): (&str, f64)| Some(text.strip_suffix(unit)?.parse::<f64>().ok()? * seconds);
    // Scripts compute times such as `${10 / 3}s`, which have too many digits for `humantime`.
    let time = match [("", 0.001), ("ms", 0.001), ("s", 1.0), ("m", 60.0)].into_iter().find_map(fraction) {
        Some(seconds) => Duration::try_from_secs_f64(seconds).ok(),
        None => humantime::parse_duration(&text.to_lowercase()).ok(),
    };
    time.filter(|time| *time <= limits::DURATION)
        .ok_or_else(|| format!("`{text:.60}` is not a duration of at most 30 days, such as 500ms or 1m30s"))
}

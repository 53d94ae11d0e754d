//! [`Field`]: reads the options of a test as leniently as k6. Names are case-insensitive, and numbers may be
//! quoted.
//!
//! Each value keeps its path, so that an error can name the line, variable or flag that set it.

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

/// A top-level option as one source sets it, before the sources are merged.
pub(crate) struct Setting {
    pub(crate) name: String,
    pub(crate) value: Value,
    pub(crate) origin: Origin,
}

/// The origin of each top-level option.
pub(crate) type Origins = Vec<(String, Origin)>;

/// A value in the options.
pub(crate) struct Field<'a> {
    pub(crate) value: Value,
    /// The keys that lead to the value, starting with `options`.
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

    /// Returns the last key of the path.
    pub(crate) fn name(&self) -> &str {
        self.path.last().map_or_default(String::as_str)
    }

    /// Creates an error that says where this value was set.
    pub(crate) fn invalid(&self, why: impl Display) -> Failure {
        // The scenario generated from the shorthand options renames two of them.
        let option = match self.path.get(1).map_or_default(String::as_str) {
            "maxDuration" => "duration",
            "startVUs" => "vus",
            option => option,
        };

        let origin = self.origins.iter().find(|(name, _)| name.eq_ignore_ascii_case(option));
        let location = match origin.map(|(_, origin)| origin) {
            Some(Origin::Variable(name)) => name.clone(),
            Some(Origin::Flag) => format!("the flag for `{option}`"),
            Some(Origin::File { path, text }) => {
                // A configuration file has no `options` key around its values.
                let keys = &self.path[1..];
                format!("{}: {}", sources::locate_in(&[(path, text)], keys), keys.join("."))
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
        match key.and_then(|key| members.remove_entry(&key)) {
            Some((key, value)) if !value.is_null() => read(self.child(Some(key), value)).map(Some),
            _ => Ok(None),
        }
    }

    /// Like [`Field::take`], but a missing or `null` member is an error.
    pub(crate) fn require<T>(
        &mut self,
        name: &str,
        read: impl FnOnce(Self) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        self.take(name, read)?.ok_or_else(|| self.invalid(format!("`{name}` is missing")))
    }

    /// Warns about each member that was not taken.
    pub(crate) fn warn_about_unknown(self) -> Result<(), Failure> {
        for unknown in self.members()? {
            unknown.warn("this option has no effect");
        }
        Ok(())
    }

    /// Returns the members of this object, except those that are `null`.
    pub(crate) fn members(self) -> Result<Vec<Self>, Failure> {
        let members = self.value.as_object().ok_or_else(|| self.expected("an object"))?;
        let members = members.iter().filter(|(_, value)| !value.is_null());
        Ok(members.map(|(key, value)| self.child(Some(key.clone()), value.clone())).collect())
    }

    /// Returns the elements of this array.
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

    /// Reads an object of strings, such as `tags`, as names and values.
    pub(crate) fn pairs(self) -> Result<Vec<(String, String)>, Failure> {
        self.members()?.into_iter().map(|member| Ok((member.name().to_owned(), member.text()?))).collect()
    }

    /// Parses a string, number or boolean. `expected` describes a valid value for the error message.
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
    let seconds_per_unit = [("", 0.001), ("ms", 0.001), ("s", 1.0), ("m", 60.0)];
    let seconds = seconds_per_unit.into_iter().find_map(|(unit, factor)| {
        let number: f64 = text.strip_suffix(unit)?.parse().ok()?;
        Some(number * factor)
    });

    // Scripts compute times such as `${10 / 3}s`, which are no whole number of nanoseconds.
    let time = match seconds {
        Some(seconds) => Duration::try_from_secs_f64(seconds).ok(),
        None => kit_text::input::duration(text).ok(),
    };
    time.filter(|time| *time <= limits::DURATION)
        .ok_or_else(|| format!("`{text:.60}` is not a duration of at most 30 days, such as 500ms or 1m30s"))
}

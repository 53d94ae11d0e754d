//! Validated strings: lock names and session labels.
//!
//! A value of these types is always within its limits, even if it was deserialized from a log or a snapshot.
//! Clones are cheap, because they share the text.

use std::borrow::Borrow;
use std::fmt;
use std::sync::Arc;

use derive_more::Display;
use serde::de::{Error as _, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::limits::{LABEL_BYTES_MAX, NAME_BYTES_MAX, NAMES_PER_ACQUISITION_MAX};

/// Why a name, a list of names or a label is not valid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages explain the variants")]
pub enum NameError {
    #[error("must have {min} to {max} bytes, not {bytes}")]
    Length { min: usize, max: usize, bytes: usize },
    #[error("at least one lock name is required")]
    NoNames,
    #[error("a request can ask for at most {NAMES_PER_ACQUISITION_MAX} different locks")]
    ManyNames,
}

/// A UTF-8 string of `MIN` to `MAX` bytes.
#[derive(Clone, Debug, Display, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Text<const MIN: usize, const MAX: usize>(Arc<str>);

/// A lock name of 1 to 256 bytes. Names are not normalized: `a/../b` and `b` are different locks.
pub type LockName = Text<1, NAME_BYTES_MAX>;

/// A human-readable name for a session's client: 0 to 128 bytes.
pub type Label = Text<0, LABEL_BYTES_MAX>;

impl<const MIN: usize, const MAX: usize> Text<MIN, MAX> {
    /// Checks the length; any character is allowed.
    pub fn parse(text: &str) -> Result<Self, NameError> {
        let bytes = text.len();
        if bytes < MIN || bytes > MAX {
            return Err(NameError::Length { min: MIN, max: MAX, bytes });
        }
        Ok(Self(text.into()))
    }

    /// Returns the text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Default for Label {
    fn default() -> Self {
        Self("".into())
    }
}

// Allows a map of names to be searched with a `&str`.
impl<const MIN: usize, const MAX: usize> Borrow<str> for Text<MIN, MAX> {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl<const MIN: usize, const MAX: usize> Serialize for Text<MIN, MAX> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de, const MIN: usize, const MAX: usize> Deserialize<'de> for Text<MIN, MAX> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(TextVisitor::<MIN, MAX>)
    }
}

/// Deserializes without an intermediate `String`. Every member decodes every name, so this saves many
/// allocations.
struct TextVisitor<const MIN: usize, const MAX: usize>;

impl<const MIN: usize, const MAX: usize> Visitor<'_> for TextVisitor<MIN, MAX> {
    type Value = Text<MIN, MAX>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a string of {MIN} to {MAX} bytes")
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Self::Value, E> {
        Text::parse(text).map_err(E::custom)
    }
}

/// The names in one request: 1 to 16 different ones, in the client's order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockNames(Arc<[LockName]>);

impl LockNames {
    /// Removes duplicates and checks the number of names.
    pub fn new(names: impl IntoIterator<Item = LockName>) -> Result<Self, NameError> {
        let mut distinct: Vec<LockName> = Vec::new();
        for name in names {
            if !distinct.contains(&name) {
                distinct.push(name);
            }
            // Checked in the loop, because comparing a million names with each other would take too long.
            if distinct.len() > NAMES_PER_ACQUISITION_MAX {
                return Err(NameError::ManyNames);
            }
        }
        if distinct.is_empty() {
            return Err(NameError::NoNames);
        }
        Ok(Self(distinct.into()))
    }

    /// Parses each text, removes duplicates and checks the number of names.
    pub fn parse<T: AsRef<str>>(texts: &[T]) -> Result<Self, NameError> {
        let names: Result<Vec<_>, _> = texts.iter().map(|text| LockName::parse(text.as_ref())).collect();
        Self::new(names?)
    }

    /// Iterates in the client's order.
    pub fn iter(&self) -> std::slice::Iter<'_, LockName> {
        self.0.iter()
    }

    /// Returns the names in the client's order.
    pub fn as_slice(&self) -> &[LockName] {
        &self.0
    }

    /// Returns whether both contain the same names, in any order.
    pub(crate) fn same_set(&self, other: &Self) -> bool {
        // There are no duplicates, so it is enough to compare in one direction.
        self.0.len() == other.0.len() && self.iter().all(|name| other.0.contains(name))
    }
}

impl<'a> IntoIterator for &'a LockNames {
    type Item = &'a LockName;
    type IntoIter = std::slice::Iter<'a, LockName>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl fmt::Display for LockNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, name) in self.iter().enumerate() {
            let separator = if i == 0 { "" } else { ", " };
            write!(f, "{separator}{name}")?;
        }
        Ok(())
    }
}

impl Serialize for LockNames {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for LockNames {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let names = Vec::<LockName>::deserialize(deserializer)?;
        Self::new(names).map_err(D::Error::custom)
    }
}

//! [`Json`]: a shop's JSON, with the order of its fields and all digits of its numbers.

use indexmap::IndexMap;
use serde::Serialize;
use serde_json::value::RawValue;

/// Deeper values count as text, which keeps the recursion short.
const DEPTH_MAX: usize = 32;

#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
pub(in crate::race) enum Json {
    /// `null` is `None`.
    Flag(Option<bool>),
    /// A string or a number.
    Text(String),
    List(Vec<Json>),
    Object(IndexMap<String, Json>),
}

impl Json {
    pub(in crate::race) fn parse(text: &str) -> Option<Self> {
        Self::from_raw(serde_json::from_str(text.trim_start_matches('\u{feff}')).ok()?, 0)
    }

    fn from_raw(raw: &RawValue, depth: usize) -> Option<Self> {
        let text = raw.get();
        let child = |raw| Self::from_raw(raw, depth + 1);
        Some(match text.as_bytes()[0] {
            b'[' if depth < DEPTH_MAX => {
                let items: Vec<&RawValue> = serde_json::from_str(text).ok()?;
                Self::List(items.into_iter().map(child).collect::<Option<_>>()?)
            }
            b'{' if depth < DEPTH_MAX => {
                let members: IndexMap<String, &RawValue> = serde_json::from_str(text).ok()?;
                let members = members.into_iter().map(|(name, raw)| Some((name, child(raw)?)));
                Self::Object(members.collect::<Option<_>>()?)
            }
            b't' | b'f' | b'n' => Self::Flag(serde_json::from_str(text).ok()?),
            _ => Self::Text(serde_json::from_str(text).unwrap_or_else(|_| text.to_owned())),
        })
    }

    /// Returns a member or an item.
    pub(in crate::race) fn get(&self, name: &str) -> Option<&Self> {
        match self {
            Self::Object(members) => members.get(name),
            Self::List(items) => items.get(name.parse::<usize>().ok()?),
            Self::Flag(_) | Self::Text(_) => None,
        }
    }

    pub(in crate::race) fn as_text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    /// Returns a text as it is, and anything else as JSON.
    pub(in crate::race) fn to_text(&self) -> String {
        self.as_text().map_or_else(|| serde_json::to_string(self).unwrap_or_default(), str::to_owned)
    }

    /// Returns each plain value with its path, such as `.order.id`.
    pub(in crate::race) fn leaves(&self) -> Vec<(String, &Self)> {
        let members: Vec<(String, &Self)> = match self {
            Self::Object(members) => members.iter().map(|(name, member)| (name.clone(), member)).collect(),
            Self::List(items) => (0..).zip(items).map(|(index, item)| (index.to_string(), item)).collect(),
            Self::Flag(_) | Self::Text(_) => return vec![(String::new(), self)],
        };
        let mut leaves = Vec::new();
        for (name, member) in members {
            leaves.extend(member.leaves().into_iter().map(|(path, leaf)| (format!(".{name}{path}"), leaf)));
        }
        leaves
    }
}

//! Gives each virtual user its own copy of the result of `setup`. A large member is parsed only if that user
//! reads it, so data that is meant for `teardown` does not take memory once per user.

use std::sync::Arc;

use indexmap::IndexMap;
use rquickjs::{Result, Value};
use serde_json::value::RawValue;

use super::call::Call;

const LARGE_JSON_LEN_MIN: usize = 16 * 1024;

/// The result of `setup`, as JSON.
pub(crate) struct SetupData {
    /// It has `null` in place of each large member, which keeps their order.
    outline: String,
    large_members: Vec<(String, Arc<str>)>,
}

impl SetupData {
    pub(crate) fn new(json: &str) -> Self {
        let mut large_members = Vec::new();
        let Ok(mut members) = serde_json::from_str::<IndexMap<String, &RawValue>>(json) else {
            // Only an object has members.
            return Self { outline: json.to_owned(), large_members };
        };
        for (name, member) in &mut members {
            if member.get().len() >= LARGE_JSON_LEN_MIN {
                large_members.push((name.clone(), member.get().into()));
                *member = RawValue::NULL;
            }
        }
        Self { outline: serde_json::to_string(&members).expect("it was valid JSON"), large_members }
    }

    /// Returns this virtual user's copy.
    pub(crate) fn copy<'js>(&self, call: &Call<'js>) -> Result<Value<'js>> {
        let data = call.ctx.json_parse(&*self.outline)?;
        for (name, json) in &self.large_members {
            let json = Arc::clone(json);
            let parse = call.function(move |call| call.ctx.json_parse(&*json))?;
            let define = call.compile("lazy-member.js", include_str!("lazy-member.js"))?;
            define.call::<_, ()>((data.clone(), name, parse))?;
        }
        Ok(data)
    }
}

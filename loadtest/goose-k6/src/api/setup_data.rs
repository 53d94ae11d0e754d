//! Gives each virtual user its own copy of the result of `setup`. A large member is parsed only if that user
//! reads it, so data that is meant for `teardown` does not take memory once per user.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

use indexmap::IndexMap;
use rquickjs::{Object, Result, Value};
use serde_json::value::RawValue;

use super::call::Call;

const LARGE_JSON_LEN_MIN: usize = 16 * 1024;

/// The result of `setup`, as JSON.
pub(crate) struct SetupData {
    /// It has `null` in place of each large member, which keeps their order.
    outline: String,
    large_members: HashMap<String, Arc<str>>,
}

impl SetupData {
    pub(crate) fn new(json: &str) -> Self {
        let mut large_members = HashMap::new();
        let Ok(mut members) = serde_json::from_str::<IndexMap<String, &RawValue>>(json) else {
            // Only an object has members.
            return Self { outline: json.to_owned(), large_members };
        };
        for (name, member) in &mut members {
            if member.get().len() >= LARGE_JSON_LEN_MIN {
                large_members.insert(name.clone(), member.get().into());
                *member = RawValue::NULL;
            }
        }
        Self { outline: serde_json::to_string(&members).expect("it was valid JSON"), large_members }
    }

    /// Returns this virtual user's copy. A `Proxy` parses a large member before any operation on it.
    pub(crate) fn copy<'js>(&self, call: &Call<'js>) -> Result<Value<'js>> {
        let data = call.ctx.json_parse(&*self.outline)?;
        if self.large_members.is_empty() {
            return Ok(data);
        }

        let unparsed = Rc::new(RefCell::new(self.large_members.clone()));
        let traps = Object::new(call.ctx.clone())?;
        // An assignment calls the second and the third.
        for trap in ["get", "getOwnPropertyDescriptor", "defineProperty", "deleteProperty"] {
            let unparsed = Rc::clone(&unparsed);
            let parse_and_forward = call.function(move |call| {
                let name = call.arg(1).as_string().and_then(|name| name.to_string().ok());
                let member = name.and_then(|name| unparsed.borrow_mut().remove_entry(&name));
                if let Some((name, json)) = member {
                    call.arg(0).get::<Object>()?.set(name, call.ctx.json_parse(&*json)?)?;
                }
                call.reflect(trap)
            });
            traps.set(trap, parse_and_forward?)?;
        }
        call.proxy(data, traps)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_virtual_user_parses_only_the_small_members_at_its_start() {
        let data = SetupData::new(&format!(r#"{{"z":[1],"pages":{:?},"a":2}}"#, [7; 9000]));
        assert_eq!(data.outline, r#"{"z":[1],"pages":null,"a":2}"#);
    }
}

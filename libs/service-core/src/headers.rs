//! Reads request headers.

use std::fmt::Display;
use std::str::FromStr;

use http::HeaderMap;

use crate::problem::Problem;

/// The header by which an experiment chooses among a service's healthy instances, counted from 0.
pub const INSTANCE_INDEX: &str = "instance-index";

/// Parses a header, if the request has it. More than one value is an error.
pub fn parse_header<T: FromStr<Err: Display>>(headers: &HeaderMap, name: &str) -> Result<Option<T>, Problem> {
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else {
        return Ok(None);
    };
    if values.next().is_some() {
        return Err(Problem::invalid("", format!("the {name} header must be sent only once")));
    }
    let Ok(text) = value.to_str() else {
        return Err(Problem::invalid("", format!("the {name} header must be visible ASCII")));
    };
    text.trim()
        .parse()
        .map(Some)
        .map_err(|error| Problem::invalid("", format!("invalid {name} header: {error}")))
}

//! Encodes a request body. An object becomes a URL-encoded form, or a multipart form if it has a file.

use std::ops::Range;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rquickjs::function::This;
use rquickjs::{Function, Object, Result, Value};

use super::call::{Call, bytes, is_binary, members, non_nullish, text};

/// What k6 escapes in a form. A space becomes `+`.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~').remove(b' ');
/// Limits recursion when formatting a cyclic object.
const DEPTH_MAX: usize = 8;
/// The powers of ten for which k6 prints a float without an exponent.
const PLAIN_EXPONENTS: Range<i32> = -4..6;

/// Returns the body, and the content type of a form.
pub(super) fn encode<'js>(call: &Call<'js>, body: &Value<'js>) -> Result<(Vec<u8>, Option<String>)> {
    if body.is_string() || is_binary(body)? {
        return Ok((bytes(body)?, None));
    }
    if !body.is_object() || is_list(body)? || is_instance_of(body, "Date")? {
        return Err(call.error("a body is a string, an ArrayBuffer, or an object with the fields of a form"));
    }

    let fields = sorted_members(body)?;
    if fields.iter().any(|(_, value)| as_file(value).is_some()) {
        let boundary = uuid::Uuid::new_v4().simple().to_string();
        return Ok((
            multipart(&fields, &boundary)?,
            Some(format!("multipart/form-data; boundary={boundary}")),
        ));
    }
    Ok((url_encode(fields)?, Some("application/x-www-form-urlencoded".to_owned())))
}

/// `http.file(data, filename, contentType)`
pub(super) fn file<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    let arg_or = |index, default: &str| non_nullish(call.arg(index)).map_or_else(|| call.to_js(default), Ok);
    let file = Object::new(call.ctx.clone())?;
    file.set("data", call.arg(0))?;
    file.set("filename", arg_or(1, "file")?)?;
    file.set("content_type", arg_or(2, "application/octet-stream")?)?;
    call.to_js(file)
}

/// Returns the value as an object if it looks like a result of `http.file`.
fn as_file<'a, 'js>(value: &'a Value<'js>) -> Option<&'a Object<'js>> {
    let has = |object: &Object, key: &str| object.contains_key(key).unwrap_or(false);
    value.as_object().filter(|object| has(object, "data") && has(object, "content_type"))
}

/// Encodes a form without files. An array or a `Set` repeats its field for each element.
fn url_encode(fields: Vec<(String, Value)>) -> Result<Vec<u8>> {
    let escape = |text: &str| utf8_percent_encode(text, ESCAPED).to_string().replace(' ', "+");
    let mut pairs = Vec::new();
    for (name, value) in fields {
        let is_repeated = value.is_array() || is_instance_of(&value, "Set")?;
        let values = if is_repeated { items(&value)? } else { vec![value] };
        for value in values {
            pairs.push(format!("{}={}", escape(&name), escape(&format_field(&value, 0)?)));
        }
    }
    Ok(pairs.join("&").into_bytes())
}

fn multipart(fields: &[(String, Value)], boundary: &str) -> Result<Vec<u8>> {
    let quote = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
    let mut body = Vec::new();
    for (name, value) in fields {
        let mut head = format!("--{boundary}\r\nContent-Disposition: form-data; name={}", quote(name));
        let content = match as_file(value) {
            Some(file) => {
                let filename = text(&file.get("filename")?)?;
                let content_type = text(&file.get("content_type")?)?;
                head += &format!("; filename={}\r\nContent-Type: {content_type}", quote(&filename));
                bytes(&file.get("data")?)?
            }
            None => format_field(value, 0)?.into_bytes(),
        };
        body.extend([head.as_bytes(), b"\r\n\r\n", &content, b"\r\n"].concat());
    }
    body.extend(format!("--{boundary}--\r\n").bytes());
    Ok(body)
}

/// Formats a form field. Forms cannot nest, so k6 sends nested values in Go's default format, and we must
/// send the same bytes.
fn format_field(value: &Value, depth: usize) -> Result<String> {
    if value.is_null() || value.is_undefined() {
        return Ok("<nil>".to_owned());
    }
    if let Some(number) = value.as_float() {
        return Ok(format_number(number));
    }
    if !value.is_object() || depth == DEPTH_MAX {
        return text(value);
    }
    if is_instance_of(value, "Date")? {
        let Some(time) = call_method(value, "toJSON")?.get::<Option<String>>()? else {
            return Ok("<nil>".to_owned());
        };

        // `2024-01-02T03:04:05.600Z` becomes `2024-01-02 03:04:05.6 +0000 UTC`.
        let time = time.trim_end_matches('Z').trim_end_matches('0').trim_end_matches('.');
        return Ok(format!("{} +0000 UTC", time.replace('T', " ")));
    }

    let part = |part: &Value| format_field(part, depth + 1);
    if is_list(value)? {
        return Ok(format!("[{}]", items(value)?.iter().map(part).collect::<Result<Vec<_>>>()?.join(" ")));
    }
    let members =
        sorted_members(value)?.into_iter().map(|(key, value)| Ok(format!("{key}:{}", part(&value)?)));
    Ok(format!("map[{}]", members.collect::<Result<Vec<_>>>()?.join(" ")))
}

/// Formats a number as k6 does: an exact integer in full, and a very large or small float like `1.5e-07`.
fn format_number(number: f64) -> String {
    if number.is_infinite() {
        let text = if number > 0.0 { "+Inf" } else { "-Inf" };
        return text.to_owned();
    }

    // Up to 2^53, an `f64` represents every integer exactly.
    let is_whole = number.fract() == 0.0 && number.abs() <= 2f64.powi(53);
    if !is_whole
        && let Some((digits, exponent)) = format!("{number:e}").split_once('e')
        && let Ok(exponent) = exponent.parse::<i32>()
        && !PLAIN_EXPONENTS.contains(&exponent)
    {
        return format!("{digits}e{exponent:+03}");
    }
    number.to_string()
}

fn is_list(value: &Value) -> Result<bool> {
    let is_typed_array =
        value.as_object().map_or(Ok(false), |array| array.contains_key("BYTES_PER_ELEMENT"))?;
    Ok(value.is_array() || is_typed_array || is_instance_of(value, "Set")? || is_instance_of(value, "Map")?)
}

fn is_instance_of(value: &Value, class: &str) -> Result<bool> {
    let Some(object) = value.as_object() else { return Ok(false) };
    Ok(object.is_instance_of(value.ctx().globals().get::<_, Value>(class)?))
}

fn call_method<'js>(value: &Value<'js>, name: &str) -> Result<Value<'js>> {
    value.get::<Object>()?.get::<_, Function>(name)?.call((This(value.clone()),))
}

/// Collects the elements of an iterable with `Array.from`.
fn items<'js>(list: &Value<'js>) -> Result<Vec<Value<'js>>> {
    list.ctx().globals().get::<_, Object>("Array")?.get::<_, Function>("from")?.call((list.clone(),))
}

fn sorted_members<'js>(object: &Value<'js>) -> Result<Vec<(String, Value<'js>)>> {
    let mut members = members(object)?;
    members.sort_by(|a, b| a.0.cmp(&b.0));
    Ok(members)
}

//! Converts the JavaScript arguments of a `k6/http` request, `(url, body, params)`, to [`Params`].

use std::time::Duration;

use bytes::Bytes;
use rquickjs::{Coerced, Object, Result, Value};

use super::call::{Call, is_truthy, members, non_nullish, tags, text};
use super::{body, cookies, response};
use crate::field::parse_duration;
use crate::http::{ExpectedStatuses, RequestError};
use crate::transfer::{BodyType, Params};
use crate::vu::Vu;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

/// Reads a request's arguments. As in k6, an invalid one is reported like a failed request, so its exception
/// is caught and stored in [`Params::argument_error`].
pub(super) fn read<'js>(call: &Call<'js>, method: &str, args: [Value<'js>; 3]) -> Result<Params> {
    call.not_in_init("a request")?;
    let mut params = defaults(&call.vu, method);
    match apply_arguments(call, &mut params, args) {
        Err(error) if error.is_exception() && !call.vu.is_interrupted() => {
            params.argument_error = Some(RequestError::other(text(&call.ctx.catch())?));
        }
        result => result?,
    }
    params.read_jar();
    Ok(params)
}

/// Returns the parameters that follow from the options and the virtual user.
pub(crate) fn defaults(vu: &Vu, method: &str) -> Params {
    let options = &vu.test.options().http;
    Params {
        method: method.to_owned(),
        url: String::new(),
        body: Bytes::new(),
        headers: vec![("user-agent".to_owned(), options.user_agent.clone())],
        referer: None,
        cookies: Vec::new(),
        jar: vu.jar.borrow().clone(),
        jar_cookies: Vec::new(),
        tags: vu.tags.borrow().iter().map(|(name, value)| (name.clone(), value.clone())).collect(),
        timeout: DEFAULT_TIMEOUT,
        redirects_left: options.max_redirects,
        body_type: if options.discards_bodies { BodyType::None } else { BodyType::Text },
        expected: vu.expected.borrow().clone(),
        throws: options.throws,
        is_only_request: false,
        argument_error: None,
    }
}

/// Overrides the defaults in `params` with the script's arguments.
fn apply_arguments<'js>(
    call: &Call<'js>,
    params: &mut Params,
    [url, content, settings]: [Value<'js>; 3],
) -> Result<()> {
    params.url = match url.as_object() {
        // An object with `clean_url` comes from the `http.url` template function.
        Some(template) if template.contains_key("clean_url")? => {
            let name = response::redact_userinfo(&text(&template.get("name")?)?);
            if call.vu.test.options().has_tag("name") {
                params.tags.push(("name".to_owned(), name));
            }
            template.get("url")?
        }
        _ if url.is_string() => text(&url)?,
        _ => return Err(call.error(format!("invalid URL: expected a string, found {}", url.type_name()))),
    };
    if params.url.contains(' ') && params.url.split_once('?').is_some_and(|(_, query)| query.contains(' ')) {
        call.warn(
            "a space in the query of a URL is sent as %20. k6 sends the space, which many servers reject",
        );
    }

    if let Some(content) = non_nullish(content) {
        let (bytes, content_type) = body::encode(call, &content)?;
        params.body = bytes.into();
        params.headers.extend(content_type.map(|value| ("content-type".to_owned(), value)));
    }
    for (name, value) in members(&settings)? {
        apply_param(call, params, &name, value)?;
    }
    Ok(())
}

/// Applies one member of the request's `params` object.
fn apply_param<'js>(call: &Call<'js>, params: &mut Params, name: &str, value: Value<'js>) -> Result<()> {
    match name {
        // Only this parameter gives `null` a meaning: it disables the expected statuses.
        "responseCallback" => params.expected = read_response_callback(call, value)?,
        _ if value.is_undefined() || value.is_null() => {}
        "headers" => {
            for (name, value) in members(&value)? {
                params.headers.push((name, text(&value)?));
            }
        }
        "cookies" => {
            for (name, cookie) in members(&value)? {
                if let Some(cookie) = non_nullish(cookie) {
                    params.cookies.push(cookies::read_param(name, &cookie)?);
                }
            }
        }
        "jar" => match cookies::jar_of(call, &value)? {
            Some(jar) => params.jar = jar,
            None => call.warn("the request parameter `jar` has no effect, because it is not a CookieJar"),
        },
        "tags" => params.tags.extend(tags(&value)?),
        "timeout" => params.timeout = parse_duration(&text(&value)?).map_err(|why| call.error(why))?,
        "redirects" => params.redirects_left = value.get::<Coerced<f64>>()?.0 as u64,
        "throw" => params.throws = is_truthy(&value)?,
        "responseType" => {
            params.body_type = match text(&value)?.as_str() {
                "text" => BodyType::Text,
                "binary" => BodyType::Binary,
                "none" => BodyType::None,
                _ => return Err(call.error("responseType is text, binary or none")),
            }
        }
        "auth" | "compression" => match text(&value)?.as_str() {
            "" | "basic" => {}
            value => return Err(call.unsupported(format!("`{name}: '{value}'`"))),
        },
        _ => call.warn(format!("the request parameter `{name}` has no effect")),
    }
    Ok(())
}

/// `http.expectedStatuses(200, { min: 400, max: 409 })`
pub(super) fn expected_statuses<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    // A single status is a range of one. The result stores the bounds as `[min, max, min, max, …]`.
    let range = |argument: &Value<'js>| -> Option<[u16; 2]> {
        match argument.as_object() {
            Some(range) => Some([range.get("min").ok()?, range.get("max").ok()?]),
            None => argument.get().ok().map(|status| [status, status]),
        }
    };
    let ranges = call.args.iter().map(range).collect::<Option<Vec<_>>>().filter(|ranges| !ranges.is_empty());
    let ranges =
        ranges.ok_or_else(|| call.error("expectedStatuses() needs statuses, or ranges with min and max"))?;

    let object = Object::new(call.ctx.clone())?;
    object.set("bounds", ranges.concat())?;
    call.to_js(object)
}

/// Reads the result of [`expected_statuses`], or `null`.
pub(super) fn read_response_callback<'js>(
    call: &Call<'js>,
    callback: Value<'js>,
) -> Result<Option<ExpectedStatuses>> {
    let Some(callback) = non_nullish(callback) else { return Ok(None) };
    let bounds = callback.as_object().and_then(|callback| callback.get::<_, Vec<u16>>("bounds").ok());
    let bounds =
        bounds.ok_or_else(|| call.error("a response callback is null or comes from expectedStatuses()"))?;
    Ok(Some(bounds.as_chunks().0.iter().map(|&[min, max]| min..=max).collect()))
}

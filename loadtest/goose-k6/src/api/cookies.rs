//! The cookie API of `k6/http`: `CookieJar` objects, and the `cookies` property of a request and a response.

use std::collections::BTreeMap;
use std::time::Duration;

use cookie_store::RawCookie;
use reqwest::Url;
use reqwest::header::{COOKIE, HeaderMap};
use rquickjs::object::Property;
use rquickjs::{Coerced, Function, Object, Result, Value};
use serde_json::json;

use super::call::{Call, is_truthy, members, text};
use crate::http::Jar;
use crate::http::cookies::{parse_expires, request_cookies, response_cookies};
use crate::transfer::Cookie;

/// What k6 reports as `expires` for a cookie without that attribute: Go's zero time, after an overflow.
const NO_EXPIRES_MS: i64 = -6_795_364_578_871;

/// A hidden `CookieJar` method that puts its jar into `Vu::selected_jar`, where [`jar_of`] picks it up.
/// Storing the jar in the JavaScript object itself would require implementing an `unsafe` trait.
const SELECT_KEY: &str = "__select";

/// A method of a `CookieJar`. Its first JavaScript argument is always the URL.
type Method = for<'js> fn(&Call<'js>, &Jar, &Url) -> Result<Value<'js>>;

const METHODS: [(&str, Method); 4] = [
    ("set", set),
    ("cookiesForURL", |call, jar, url| {
        group_by_name(call, jar.get(url).into_iter().map(|(name, value)| (name, value.into())))
    }),
    ("clear", |call, jar, url| remove(call, jar, url, jar.get(url).into_iter().map(|(name, _)| name))),
    ("delete", |call, jar, url| match call.text(1)? {
        name if name.is_empty() => Err(call.error("delete() needs a URL and the name of a cookie")),
        name => remove(call, jar, url, [name]),
    }),
];

/// Wraps a jar in a JavaScript `CookieJar` object.
pub(crate) fn object<'js>(call: &Call<'js>, jar: &Jar) -> Result<Value<'js>> {
    let object = Object::new(call.ctx.clone())?;
    for (name, method) in METHODS {
        let jar = Jar::clone(jar);
        object.set(name, call.function(move |call| method(call, &jar, &read_url(call)?))?)?;
    }

    let jar = Jar::clone(jar);
    let select = call.function(move |call| {
        call.vu.selected_jar.set(Some(Jar::clone(&jar)));
        call.to_js(())
    });
    object.prop(SELECT_KEY, Property::from(select?))?;
    call.to_js(object)
}

/// Returns the jar that a value from [`object`] wraps, or `None` for any other value.
pub(super) fn jar_of<'js>(call: &Call<'js>, object: &Value<'js>) -> Result<Option<Jar>> {
    if let Some(select) = object.as_object().and_then(|object| object.get::<_, Function>(SELECT_KEY).ok()) {
        select.call::<_, ()>(())?;
    }
    Ok(call.vu.selected_jar.take())
}

/// Reads a member of a request's `cookies` parameter: a value, or `{ value, replace }`.
pub(super) fn read_param(name: String, param: &Value) -> Result<Cookie> {
    let mut cookie = Cookie { name, value: String::new(), replaces: false };
    if !param.is_object() || param.is_array() {
        return Ok(Cookie { value: text(param)?, ..cookie });
    }
    for (key, value) in members(param)? {
        match key.to_lowercase().as_str() {
            "value" => cookie.value = text(&value)?,
            "replace" => cookie.replaces = is_truthy(&value)?,
            _ => {}
        }
    }
    Ok(cookie)
}

/// Builds `response.cookies` from the `Set-Cookie` headers.
pub(super) fn of_response<'js>(call: &Call<'js>, headers: &HeaderMap) -> Result<Value<'js>> {
    let cookies = response_cookies(headers).map(|(cookie, domain)| {
        let fields = json!({
            "name": cookie.name(),
            "value": cookie.value(),
            "domain": domain,
            "path": cookie.path().unwrap_or_default(),
            "http_only": cookie.http_only().unwrap_or(false),
            "secure": cookie.secure().unwrap_or(false),
            // In k6, 0 means that the attribute is missing, and -1 that it deletes the cookie.
            "max_age": cookie.max_age().map_or(0, |age| if age.is_zero() { -1 } else { age.whole_seconds() }),
            "expires": cookie.expires_datetime().map_or(NO_EXPIRES_MS, |date| date.unix_timestamp() * 1000),
        });
        (cookie.name().to_owned(), fields)
    });
    group_by_name(call, cookies)
}

/// Builds `response.request.cookies` from the `Cookie` header.
pub(super) fn of_request<'js>(call: &Call<'js>, headers: &HeaderMap) -> Result<Value<'js>> {
    let header = String::from_utf8_lossy(headers.get(COOKIE).map_or(&[], |header| header.as_bytes()));
    let cookies = request_cookies(&header).map(|cookie| {
        let (name, value) = cookie.name_value();
        (name.to_owned(), json!({ "name": name, "value": value, "replace": false }))
    });
    group_by_name(call, cookies)
}

/// Groups cookies into an object that maps each name to an array.
fn group_by_name<'js>(
    call: &Call<'js>,
    cookies: impl Iterator<Item = (String, serde_json::Value)>,
) -> Result<Value<'js>> {
    let mut lists: BTreeMap<String, Vec<serde_json::Value>> = BTreeMap::new();
    for (name, cookie) in cookies {
        lists.entry(name).or_default().push(cookie);
    }
    call.ctx.json_parse(json!(lists).to_string())
}

/// Reads the URL of a jar's method. As in k6, one without `http://` or `https://` has no cookies.
fn read_url(call: &Call) -> Result<Url> {
    let text = call.text(0)?;
    let is_http = ["http://", "https://"].iter().any(|scheme| text.to_lowercase().starts_with(scheme));
    Url::parse(if is_http { &text } else { "about:blank" })
        .map_err(|error| call.error(format!("invalid URL: {error}")))
}

/// `jar.set(url, name, value, options)`
fn set<'js>(call: &Call<'js>, jar: &Jar, url: &Url) -> Result<Value<'js>> {
    let mut cookie = RawCookie::new(call.text(1)?, call.text(2)?);
    for (name, value) in members(&call.arg(3))? {
        match name.to_lowercase().as_str() {
            "path" => cookie.set_path(text(&value)?),
            "domain" => cookie.set_domain(text(&value)?),
            "secure" => cookie.set_secure(is_truthy(&value)?),
            "max_age" => {
                // 0 means no limit, and a negative age deletes the cookie.
                let seconds = value.get::<Coerced<f64>>()?.0 as i64;
                if seconds != 0 {
                    let age = Duration::from_secs(seconds.max(0) as u64).try_into().unwrap_or_default();
                    cookie = RawCookie::build(cookie).max_age(age).build();
                }
            }
            "expires" if !text(&value)?.is_empty() => {
                let dated = parse_expires(&text(&value)?).ok_or_else(|| {
                    call.error("`expires` must be a date such as 'Mon, 02 Jan 2006 15:04:05 GMT'")
                })?;
                cookie.set_expires(dated.expires_datetime());
            }
            // `http_only` has no effect on HTTP requests.
            _ => {}
        }
    }
    jar.set(url, &cookie);
    call.to_js(true)
}

/// Removes cookies as k6 does, by storing expired ones. So only those with the host and the default path of
/// `url` are removed, and not all that would be sent to it.
fn remove<'js>(
    call: &Call<'js>,
    jar: &Jar,
    url: &Url,
    names: impl IntoIterator<Item = String>,
) -> Result<Value<'js>> {
    for name in names {
        jar.set(url, &RawCookie::build(name).removal().build());
    }
    call.to_js(())
}

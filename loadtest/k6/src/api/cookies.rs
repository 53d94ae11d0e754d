//! The cookie API of `k6/http`: `CookieJar` objects, and the `cookies` property of a request and a response.

use std::collections::BTreeMap;
use std::rc::Rc;

use cookie_store::RawCookie;
use reqwest::Url;
use reqwest::header::{COOKIE, HeaderMap, SET_COOKIE};
use rquickjs::object::Property;
use rquickjs::{Function, Object, Result, Value};
use serde_json::json;

use super::call::{Call, is_truthy, members, text};
use crate::http::Jar;

/// A hidden `CookieJar` method that puts its jar into `Vu::selected_jar`, where [`jar_of`] picks it up.
/// Storing the jar in the JavaScript object itself would require implementing an `unsafe` trait.
const SELECT_KEY: &str = "__select";

/// A method of a `CookieJar`. Its first JavaScript argument is always the URL.
type Method = for<'js> fn(&Call<'js>, &Jar, &Url) -> Result<Value<'js>>;

const METHODS: [(&str, Method); 4] = [
    ("set", set),
    ("cookiesForURL", |call, jar, url| {
        let cookies =
            jar.borrow().get_request_values(url).map(|(name, value)| (name.into(), value.into())).collect();
        group_by_name(call, cookies)
    }),
    ("clear", |call, jar, url| remove(call, jar, url, None)),
    ("delete", |call, jar, url| remove(call, jar, url, Some(call.text(1)?))),
];

/// Wraps a jar in a JavaScript `CookieJar` object.
pub(super) fn object<'js>(call: &Call<'js>, jar: &Jar) -> Result<Value<'js>> {
    let object = Object::new(call.ctx.clone())?;
    for (name, method) in METHODS {
        let jar = Rc::clone(jar);
        let function = call.function(move |call| {
            let url =
                Url::parse(&call.text(0)?).map_err(|error| call.error(format!("invalid URL: {error}")))?;
            method(call, &jar, &url)
        });
        object.set(name, function?)?;
    }

    let jar = Rc::clone(jar);
    let select = call.function(move |call| {
        call.vu.selected_jar.set(Some(Rc::clone(&jar)));
        call.to_js(())
    });
    object.prop(SELECT_KEY, Property::from(select?))?;
    call.to_js(object)
}

/// Returns the jar that a value from [`object`] wraps.
pub(super) fn jar_of<'js>(call: &Call<'js>, object: &Value<'js>) -> Result<Jar> {
    if let Some(select) = object.as_object().and_then(|object| object.get::<_, Function>(SELECT_KEY).ok()) {
        select.call::<_, ()>(())?;
    }
    call.vu.selected_jar.take().ok_or_else(|| call.error("`jar` must be a CookieJar"))
}

/// Builds `response.cookies` from the `Set-Cookie` headers.
pub(super) fn of_response<'js>(call: &Call<'js>, headers: &HeaderMap) -> Result<Value<'js>> {
    let cookies =
        headers.get_all(SET_COOKIE).iter().filter_map(|header| RawCookie::parse(header.to_str().ok()?).ok());
    let cookies = cookies.map(|cookie| {
        let fields = json!({
            "name": cookie.name(),
            "value": cookie.value_trimmed(),
            "domain": cookie.domain().unwrap_or_default(),
            "path": cookie.path().unwrap_or_default(),
            "http_only": cookie.http_only().unwrap_or(false),
            "secure": cookie.secure().unwrap_or(false),
            "max_age": cookie.max_age().map_or(0, |age| age.whole_seconds()),
            "expires": cookie.expires_datetime().map_or(0, |date| date.unix_timestamp() * 1000),
        });
        (cookie.name().to_owned(), fields)
    });
    group_by_name(call, cookies.collect())
}

/// Builds `response.request.cookies` from the `Cookie` header.
pub(super) fn of_request<'js>(call: &Call<'js>, headers: &HeaderMap) -> Result<Value<'js>> {
    let header = headers.get(COOKIE).and_then(|header| header.to_str().ok()).unwrap_or_default();
    let cookies = RawCookie::split_parse(header).flatten().map(|cookie| {
        (
            cookie.name().to_owned(),
            json!({ "name": cookie.name(), "value": cookie.value(), "replace": false }),
        )
    });
    group_by_name(call, cookies.collect())
}

/// Groups cookies into an object that maps each name to an array.
fn group_by_name<'js>(call: &Call<'js>, cookies: Vec<(String, serde_json::Value)>) -> Result<Value<'js>> {
    let mut lists: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for (name, cookie) in cookies {
        lists.entry(name).or_default().push(call.ctx.json_parse(cookie.to_string())?);
    }
    call.to_js(lists)
}

/// `jar.set(url, name, value, options)`. The jar parses the arguments as a `Set-Cookie` header.
fn set<'js>(call: &Call<'js>, jar: &Jar, url: &Url) -> Result<Value<'js>> {
    let mut header = format!("{}={}", call.text(1)?, call.text(2)?);
    for (name, value) in members(&call.arg(3))? {
        if is_truthy(&value)? {
            // `max_age` becomes `max-age`, and `http_only` becomes `httponly`.
            let attribute = name.replace("max_age", "max-age").replace('_', "");
            header += &format!("; {attribute}={}", text(&value)?);
        }
    }
    // As in k6, a cookie that has expired or is for another domain is left out.
    let _ = jar.borrow_mut().parse(&header, url);
    call.to_js(())
}

/// Removes the cookies that match `url`: those called `name`, or all if it is `None`.
fn remove<'js>(call: &Call<'js>, jar: &Jar, url: &Url, name: Option<String>) -> Result<Value<'js>> {
    let mut jar = jar.borrow_mut();
    let cookies: Vec<_> = jar.matches(url).into_iter().cloned().collect();
    for cookie in cookies.iter().filter(|cookie| name.as_ref().is_none_or(|name| name == cookie.name())) {
        jar.remove(&String::from(&cookie.domain), &cookie.path, cookie.name());
    }
    call.to_js(())
}

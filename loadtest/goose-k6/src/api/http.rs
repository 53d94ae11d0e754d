//! The module `k6/http`: blocking, asynchronous and batched requests.
//!
//! `params` reads the arguments, a [`Transfer`] performs the request, and `response` builds the result.

use rquickjs::{Array, Object, Persistent, Result, Value};

use super::call::{Call, members, text};
use super::{batch, body, cookies, params, response};
use crate::events::AsyncRequest;
use crate::http::Jar;
use crate::transfer::{Params, Transfer};

pub(super) fn module<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    call.object(&[
        ("get", |call| request(call, "GET", args_without_body(call)?)),
        ("head", |call| request(call, "HEAD", args_without_body(call)?)),
        ("post", |call| request(call, "POST", request_args(call, 0))),
        ("put", |call| request(call, "PUT", request_args(call, 0))),
        ("patch", |call| request(call, "PATCH", request_args(call, 0))),
        ("del", |call| request(call, "DELETE", request_args(call, 0))),
        ("options", |call| request(call, "OPTIONS", request_args(call, 0))),
        ("query", |call| request(call, "QUERY", request_args(call, 0))),
        ("request", |call| request(call, &call.text(0)?, request_args(call, 1))),
        ("asyncRequest", async_request),
        ("batch", batch),
        ("redirectsOf", response::redirects_of),
        ("textOf", response::text_of),
        ("url", url),
        ("file", body::file),
        ("cookieJar", |call| {
            call.not_in_init("http.cookieJar()")?;
            cookies::object(call, &call.vu.jar.borrow())
        }),
        ("CookieJar", |call| cookies::object(call, &Jar::default())),
        ("expectedStatuses", params::expected_statuses),
        ("setResponseCallback", |call| {
            call.vu.expected.replace(params::read_response_callback(call, call.arg(0))?);
            call.to_js(())
        }),
    ])
}

/// Returns the arguments `(url, body, params)`, which start at the index `first`.
fn request_args<'js>(call: &Call<'js>, first: usize) -> [Value<'js>; 3] {
    std::array::from_fn(|index| call.arg(first + index))
}

/// Expands the arguments `(url, params)` to `(url, undefined, params)`.
fn args_without_body<'js>(call: &Call<'js>) -> Result<[Value<'js>; 3]> {
    Ok([call.arg(0), call.to_js(())?, call.arg(1)])
}

/// Sends a request, and blocks the virtual user until it has finished.
fn request<'js>(call: &Call<'js>, method: &str, args: [Value<'js>; 3]) -> Result<Value<'js>> {
    let params = params::read(call, method, args)?;
    let is_only_request = call.vu.events.borrow().requests.is_empty();
    let mut transfer = Transfer::start(&call.vu.test, &call.vu.outbox, Params { is_only_request, ..params });
    if let Err(interrupted) = call.vu.wait(None, || transfer.advance(&call.vu.test)) {
        transfer.cancel(&call.vu.test);
        return Err(interrupted.into());
    }
    response(call, transfer)
}

/// `http.asyncRequest(method, url, body, params)` returns a promise, which the event loop settles.
fn async_request<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    call.check_room_for_event()?;
    let method = call.text(0)?;
    let params = params::read(call, &method, request_args(call, 1))?;
    let transfer = Transfer::start(&call.vu.test, &call.vu.outbox, params);

    let (promise, resolve, reject) = call.ctx.promise()?;
    let resolve = Persistent::save(&call.ctx, resolve);
    let reject = Persistent::save(&call.ctx, reject);
    call.vu.events.borrow_mut().requests.push(AsyncRequest { transfer, resolve, reject });
    call.to_js(promise)
}

/// `http.batch` sends an array or object of requests concurrently. The responses have the same keys.
fn batch<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    call.not_in_init("a request")?;
    let responses = match call.arg(0) {
        requests if requests.is_array() => Array::new(call.ctx.clone())?.into_object(),
        requests if requests.is_object() => Object::new(call.ctx.clone())?,
        _ => return Err(call.error("http.batch() needs an array or an object of requests")),
    };
    let mut requests = Vec::new();
    for (key, request) in members(&call.arg(0))? {
        // Insert the key now, so that the result keeps the order of the requests.
        responses.set(&key, ())?;
        requests.push((key, batch_item(call, request)?));
    }

    for (key, transfer) in batch::run(&call.vu, requests)? {
        responses.set(key, response(call, transfer)?)?;
    }
    call.to_js(responses)
}

/// Reads a URL, `[method, url, body, params]`, or an object with these four members.
pub(crate) fn batch_item<'js>(call: &Call<'js>, item: Value<'js>) -> Result<Params> {
    // An object with `clean_url` is a URL from `http.url`.
    let parts = match item.as_object() {
        Some(parts) if !parts.contains_key("clean_url")? => parts,
        _ => return params::read(call, "GET", [item, call.to_js(())?, call.to_js(())?]),
    };

    let keys = if item.is_array() { ["0", "1", "2", "3"] } else { ["method", "url", "body", "params"] };
    let [method, url, body, settings] = keys.map(|key| parts.get::<_, Value>(key));
    let mut method = method?.get::<Option<String>>()?.unwrap_or_else(|| "GET".to_owned());
    // k6 uppercases the method only in the object form.
    if !item.is_array() {
        method.make_ascii_uppercase();
    }
    params::read(call, &method, [url?, body?, settings?])
}

/// `http.url`, a tagged template function. All URLs from one template share a name in the metrics.
fn url<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    let parts: Vec<String> = call.arg(0).get()?;
    let mut url = String::new();
    for (index, part) in parts.iter().enumerate() {
        url += part;
        if let Some(value) = call.args.get(index + 1) {
            url += &text(value)?;
        }
    }

    let object = Object::new(call.ctx.clone())?;
    object.set("name", parts.join("${}"))?;
    object.set("url", &url)?;
    object.set("clean_url", response::redact_userinfo(&url))?;
    call.to_js(object)
}

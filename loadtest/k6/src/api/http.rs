//! The module `k6/http`.

use std::collections::VecDeque;

use rquickjs::{Array, Object, Persistent, Result, Value};

use super::call::{Call, members, text};
use super::{body, cookies, params, response};
use crate::events::AsyncRequest;
use crate::http::Jar;
use crate::limits;
use crate::transfer::{Params, Transfer};

pub(super) fn module<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    call.object(&[
        ("get", |call| request(call, "GET", [call.arg(0), call.to_js(())?, call.arg(1)])),
        ("head", |call| request(call, "HEAD", [call.arg(0), call.to_js(())?, call.arg(1)])),
        ("post", |call| request(call, "POST", three_from(call, 0))),
        ("put", |call| request(call, "PUT", three_from(call, 0))),
        ("patch", |call| request(call, "PATCH", three_from(call, 0))),
        ("del", |call| request(call, "DELETE", three_from(call, 0))),
        ("options", |call| request(call, "OPTIONS", three_from(call, 0))),
        ("query", |call| request(call, "QUERY", three_from(call, 0))),
        ("request", |call| request(call, &call.text(0)?, three_from(call, 1))),
        ("asyncRequest", async_request),
        ("batch", batch),
        ("url", url),
        ("file", body::file),
        ("cookieJar", |call| {
            call.not_in_init("http.cookieJar()")?;
            cookies::object(call, &call.vu.jar)
        }),
        ("CookieJar", |call| cookies::object(call, &Jar::default())),
        ("expectedStatuses", params::expected_statuses),
        ("setResponseCallback", |call| {
            call.vu.expected.replace(params::expected(call, call.arg(0))?);
            call.to_js(())
        }),
    ])
}

fn three_from<'js>(call: &Call<'js>, first: usize) -> [Value<'js>; 3] {
    std::array::from_fn(|at| call.arg(first + at))
}

fn request<'js>(call: &Call<'js>, method: &str, args: [Value<'js>; 3]) -> Result<Value<'js>> {
    let params = params::read(call, method, args)?;
    let is_blocking = call.vu.events.borrow().requests.is_empty();
    let mut transfer = Transfer::start(&call.vu.test, &call.vu.outbox, Params { is_blocking, ..params });
    if let Err(interrupted) = call.vu.wait(None, || transfer.advance(&call.vu.test)) {
        transfer.cancel(&call.vu.test);
        return Err(interrupted.into());
    }
    response(call, transfer)
}

fn async_request<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    call.check_room_for_event()?;
    let transfer = Transfer::start(
        &call.vu.test,
        &call.vu.outbox,
        params::read(call, &call.text(0)?, three_from(call, 1))?,
    );
    let (promise, resolve, reject) = call.ctx.promise()?;
    let resolve = Persistent::save(&call.ctx, resolve);
    let reject = Persistent::save(&call.ctx, reject);
    call.vu.events.borrow_mut().requests.push(AsyncRequest { transfer, resolve, reject });
    call.to_js(promise)
}

/// Sends the requests of an array or an object at the same time, and returns the responses under the same
/// keys.
fn batch<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    call.not_in_init("a request")?;
    let responses = match call.arg(0) {
        requests if requests.is_array() => Array::new(call.ctx.clone())?.into_object(),
        requests if requests.is_object() => Object::new(call.ctx.clone())?,
        _ => return Err(call.error("http.batch() needs an array or an object of requests")),
    };
    let mut queue = VecDeque::new();
    for (key, request) in members(&call.arg(0))? {
        // Insert the key now, so that the result keeps the order of the requests.
        responses.set(&key, ())?;
        queue.push_back((key, batch_item(call, request)?));
    }
    let vu = &call.vu;
    let options = &call.vu.test.options().http;
    let mut open: Vec<(String, Transfer)> = Vec::new();
    let mut ended = Vec::new();
    while !(queue.is_empty() && open.is_empty()) {
        let has_room = |params: &Params| {
            // Requests for a meeting point must be sent together, so the batch limits do not apply.
            if params.meeting_point().is_some() {
                return open.len() < limits::PENDING_EVENTS;
            }
            let url = &params.url;
            let to_host =
                open.iter().filter(|(_, other)| other.first_url.split('/').nth(2) == url.split('/').nth(2));
            open.len() < options.batch && to_host.count() < options.batch_per_host
        };
        let next = queue.iter().position(|(_, params)| has_room(params)).and_then(|at| queue.remove(at));
        if let Some((key, params)) = next {
            open.push((key, Transfer::start(&vu.test, &vu.outbox, params)));
            continue;
        }
        let waited = vu.wait(None, || {
            let before = ended.len();
            ended.extend(open.extract_if(.., |(_, transfer)| transfer.advance(&vu.test)));
            ended.len() > before
        });
        if let Err(interrupted) = waited {
            for (_, transfer) in open {
                transfer.cancel(&vu.test);
            }
            return Err(interrupted.into());
        }
    }
    for (key, transfer) in ended {
        responses.set(key, response(call, transfer)?)?;
    }
    call.to_js(responses)
}

/// Reads a URL, `[method, url, body, params]`, or an object with these four members.
fn batch_item<'js>(call: &Call<'js>, item: Value<'js>) -> Result<Params> {
    let parts = match item.as_object() {
        Some(parts) if !parts.contains_key("clean_url")? => parts,
        _ => return params::read(call, "GET", [item, call.to_js(())?, call.to_js(())?]),
    };
    let keys = if item.is_array() { ["0", "1", "2", "3"] } else { ["method", "url", "body", "params"] };
    let [method, url, body, rest] = keys.map(|key| parts.get::<_, Value>(key));
    let mut method = method?.get::<Option<String>>()?.unwrap_or_else(|| "GET".to_owned());
    // k6 uppercases the method only in the object form.
    if !item.is_array() {
        method.make_ascii_uppercase();
    }
    params::read(call, &method, [url?, body?, rest?])
}

/// `http.url`, a tagged template function. All URLs from one template share a name in the metrics.
fn url<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    let parts: Vec<String> = call.arg(0).get()?;
    let mut url = String::new();
    for (at, part) in parts.iter().enumerate() {
        url += part;
        if let Some(value) = call.args.get(at + 1) {
            url += &text(value)?;
        }
    }
    let object = Object::new(call.ctx.clone())?;
    object.set("name", parts.join("${}"))?;
    object.set("url", &url)?;
    object.set("clean_url", response::redact_userinfo(&url))?;
    call.to_js(object)
}

//! The response object that a script receives.
//!
//! Most scripts read only `status` and `body`, and building the other properties would take much of a short
//! iteration. So getters on the prototype build them lazily. A `Proxy` builds them all when the script
//! enumerates the properties, as `JSON.stringify` does.

use std::borrow::Cow;

use reqwest::StatusCode;
use reqwest::header::{HeaderMap, HeaderName};
use rquickjs::function::This;
use rquickjs::object::{Accessor, Property};
use rquickjs::{Function, Null, Object, Persistent, Result, Value};

use super::call::{Call, bytes, non_nullish};
use super::cookies;
use crate::http::{Exchange, Reply};
use crate::metrics::ms;
use crate::transfer::{BodyType, Transfer};
use crate::vu::ResponseClass;

/// The hidden property that caches the result of `json()`. Scripts often call it once per check.
const JSON_CACHE_KEY: &str = "__json";
/// The hidden function that builds one of the [`LAZY_MEMBERS`], given its index.
const BUILD_KEY: &str = "__build";
/// The index with which that function builds the list of redirects, which is not a member.
const REDIRECTS_INDEX: usize = LAZY_MEMBERS.len();
/// The index with which it passes the transfer to [`exchange_of`].
const EXCHANGE_INDEX: usize = REDIRECTS_INDEX + 1;

type BuildMember = for<'js> fn(&Call<'js>, &Transfer) -> Result<Value<'js>>;

const LAZY_MEMBERS: [(&str, BuildMember); 11] = [
    ("url", |call, transfer| call.to_js(&transfer.params.url)),
    ("proto", |call, transfer| call.to_js(transfer.reply.proto)),
    ("status_text", |call, transfer| {
        call.to_js(
            StatusCode::from_u16(transfer.reply.status).map(|status| status.to_string()).unwrap_or_default(),
        )
    }),
    ("headers", |call, transfer| {
        call.to_js(headers(call, &transfer.reply.headers, |values| call.to_js(values.join(", ")))?)
    }),
    ("cookies", |call, transfer| cookies::of_response(call, &transfer.reply.headers)),
    ("timings", |call, transfer| call.to_js(timings(call, &transfer.reply)?)),
    ("error", |call, transfer| call.to_js(transfer.reply.error.as_ref().map_or("", |error| &error.text))),
    ("error_code", |call, transfer| call.to_js(transfer.reply.error_code())),
    ("remote_ip", |call, transfer| {
        call.to_js(transfer.reply.remote.map(|remote| remote.ip().to_string()).unwrap_or_default())
    }),
    ("remote_port", |call, transfer| call.to_js(transfer.reply.remote.map_or(0, |remote| remote.port()))),
    ("request", |call, transfer| call.to_js(request(call, transfer)?)),
];

/// Converts a finished transfer to a response object. A request error is thrown if `throw` is set, and
/// otherwise logged.
pub(crate) fn response<'js>(call: &Call<'js>, mut transfer: Transfer) -> Result<Value<'js>> {
    let Transfer { params, reply, .. } = &mut transfer;
    if let Some(error) = &reply.error {
        // Leave out the query, which may contain a token.
        let url = redact_userinfo(params.url.split('?').next().unwrap_or_default());
        let message = format!("Request Failed: {} {url:.200}: {}", params.method, error.text);
        if params.throws {
            return Err(call.error(message));
        }
        call.vu.test.log_failure("WARN", message);
    }

    let bytes = std::mem::take(&mut reply.body);
    let body = match params.body_type {
        _ if reply.error.is_some() || matches!(reply.status, 204 | 304) => call.to_js(Null),
        BodyType::None => call.to_js(Null),
        BodyType::Text => match str::from_utf8(&bytes) {
            Ok(text) => call.to_js(text),
            Err(_) => {
                // Only `exchange_of` needs these bytes again.
                reply.body = bytes;
                call.to_js(&*String::from_utf8_lossy(&reply.body))
            }
        },
        BodyType::Binary => call.to_array_buffer(&bytes),
    };

    let (prototype, traps) = prototype_and_traps(call)?;
    let response = Object::new_proto(call.ctx.clone(), Some(&prototype))?;
    response.set("status", reply.status)?;
    response.set("body", body?)?;
    let build = call.function(move |call| match call.number(0)? as usize {
        index @ ..REDIRECTS_INDEX => LAZY_MEMBERS[index].1(call, &transfer),
        REDIRECTS_INDEX => redirects(call, &transfer),
        EXCHANGE_INDEX => {
            call.vu.selected_exchange.set(Some(Box::new(transfer.exchange())));
            call.to_js(())
        }
        _ => call.to_js(()),
    });
    response.prop(BUILD_KEY, Property::from(build?))?;
    call.proxy(response, traps)
}

/// `http.redirectsOf(response)`, which k6 lacks. A new member would make the response differ from k6's.
/// Returns `undefined` for any other value.
pub(super) fn redirects_of<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    let Some(response) = call.arg(0).into_object() else { return call.to_js(()) };
    match response.get::<_, Option<Function>>(BUILD_KEY)? {
        Some(build) => build.call((REDIRECTS_INDEX,)),
        None => call.to_js(()),
    }
}

/// `http.textOf(response)`, which k6 lacks: a text body in its declared charset, with HTML entities resolved.
pub(super) fn text_of<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    let exchange = exchange_of(call, &call.arg(0))?.ok_or_else(|| call.error("textOf() needs a response"))?;
    call.to_js(exchange.decoded_body())
}

/// Returns the request and response behind a response object, or `None` for any other value.
pub(crate) fn exchange_of<'js>(call: &Call<'js>, value: &Value<'js>) -> Result<Option<Exchange>> {
    let Some(response) = value.as_object() else { return Ok(None) };
    let Some(build) = response.get::<_, Option<Function>>(BUILD_KEY)? else { return Ok(None) };
    build.call::<_, ()>((EXCHANGE_INDEX,))?;
    let Some(mut exchange) = call.vu.selected_exchange.take() else { return Ok(None) };
    if let Some(body) = non_nullish(response.get("body")?).filter(|_| exchange.body.is_empty()) {
        exchange.body = bytes(&body)?;
    }
    Ok(Some(*exchange))
}

/// Lists the redirects that were followed, each as `{ status, url }`. A login is redacted, because
/// `loadtest race` prints these URLs.
fn redirects<'js>(call: &Call<'js>, transfer: &Transfer) -> Result<Value<'js>> {
    let mut list = Vec::new();
    for (status, url) in &transfer.redirects {
        let redirect = Object::new(call.ctx.clone())?;
        redirect.set("status", *status)?;
        redirect.set("url", redact_userinfo(url))?;
        list.push(redirect);
    }
    call.to_js(list)
}

/// Redacts the user and password, even in an invalid URL.
pub(super) fn redact_userinfo(url: &str) -> String {
    let (scheme, rest) = url.split_at(url.find("://").map_or(0, |at| at + "://".len()));
    match rest.split('/').next().and_then(|authority| authority.rfind('@')) {
        Some(at) => format!("{scheme}****{}", &rest[at..]),
        None => url.to_owned(),
    }
}

/// Creates these two objects on first use. All responses of a virtual user share them.
fn prototype_and_traps<'js>(call: &Call<'js>) -> Result<(Object<'js>, Object<'js>)> {
    if let Some(ResponseClass { prototype, traps }) = call.vu.response_class.borrow().clone() {
        return Ok((prototype.restore(&call.ctx)?, traps.restore(&call.ctx)?));
    }

    let prototype = call.object(&[("json", json)])?;
    call.add_unsupported_methods(&prototype, &["html", "submitForm", "clickLink"])?;
    call.add_unsupported_members(&prototype, &["tls_version", "tls_cipher_suite", "ocsp"])?;
    for (index, (name, _)) in LAZY_MEMBERS.into_iter().enumerate() {
        // The first access stores the value on the response itself, where it shadows this accessor.
        let set = move |this: This<Object<'js>>, value: Value<'js>| {
            this.0.prop(name, Property::from(value).writable().enumerable().configurable())
        };
        let get = move |this: This<Object<'js>>| -> Result<Value<'js>> {
            let value: Value<'js> = this.0.get::<_, Function>(BUILD_KEY)?.call((index,))?;
            set(this, value.clone())?;
            Ok(value)
        };
        prototype.prop(name, Accessor::new(get, set))?;
    }

    let traps = call.object(&[("ownKeys", own_keys)])?;
    let saved = ResponseClass {
        prototype: Persistent::save(&call.ctx, prototype.clone()),
        traps: Persistent::save(&call.ctx, traps.clone()),
    };
    call.vu.response_class.replace(Some(saved));
    Ok((prototype, traps))
}

/// The `Proxy` trap that runs when the script enumerates a response's properties.
fn own_keys<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    let response: Object = call.arg(0).get()?;
    // Reading a member builds it.
    for (name, _) in LAZY_MEMBERS {
        response.get::<_, Value>(name)?;
    }
    call.reflect("ownKeys")
}

/// Parses the body, or the part of it that a [GJSON](https://github.com/tidwall/gjson) path selects.
fn json<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    let response: Object = call.this.get()?;
    let body = non_nullish(response.get("body")?)
        .ok_or_else(|| call.error("the body is null: the request has failed, or the body was discarded"))?;
    if call.args.is_empty() {
        if !response.contains_key(JSON_CACHE_KEY)? {
            response.prop(JSON_CACHE_KEY, Property::from(call.ctx.json_parse(bytes(&body)?)?))?;
        }
        return response.get(JSON_CACHE_KEY);
    }

    let body = bytes(&body)?;
    let path = call.text(0)?;
    // `gjson` assumes valid JSON.
    let valid_json = serde_json::from_slice::<&serde_json::value::RawValue>(&body).ok();
    match valid_json.map(|body| gjson::get(body.get(), &path)).filter(gjson::Value::exists) {
        Some(part) => call.ctx.json_parse(part.json()),
        None => call.to_js(()),
    }
}

fn timings<'js>(call: &Call<'js>, reply: &Reply) -> Result<Object<'js>> {
    let timings = Object::new(call.ctx.clone())?;
    timings.set("duration", ms(reply.duration()))?;
    timings.set("blocked", ms(reply.connecting))?;
    timings.set("connecting", ms(reply.connecting))?;
    timings.set("waiting", ms(reply.waiting))?;
    timings.set("receiving", ms(reply.receiving))?;
    // These phases are included in `connecting` and `waiting`, so the total is still correct.
    for phase in ["looking_up", "tls_handshaking", "sending"] {
        timings.set(phase, 0)?;
    }
    Ok(timings)
}

/// Builds `response.request`, which describes the first request, before any redirect.
fn request<'js>(call: &Call<'js>, transfer: &Transfer) -> Result<Object<'js>> {
    let request = Object::new(call.ctx.clone())?;
    let sent = transfer.sent.first();
    request.set("method", sent.map_or(transfer.params.method.as_str(), |sent| sent.method.as_str()))?;
    request.set("url", &transfer.first_url)?;
    if let Some(sent) = sent {
        let list =
            |values: Vec<Cow<str>>| call.to_js(values.iter().map(|value| &**value).collect::<Vec<_>>());
        request.set("headers", headers(call, &sent.headers, list)?)?;
        request.set("cookies", cookies::of_request(call, &sent.headers)?)?;
        request.set("body", &*String::from_utf8_lossy(&sent.body))?;
    }
    Ok(request)
}

/// Converts headers to an object. `combine` turns all values of one header into the property's value.
fn headers<'js>(
    call: &Call<'js>,
    headers: &HeaderMap,
    combine: impl Fn(Vec<Cow<str>>) -> Result<Value<'js>>,
) -> Result<Object<'js>> {
    let object = Object::new(call.ctx.clone())?;
    for name in headers.keys() {
        let values = headers.get_all(name).iter().map(|value| String::from_utf8_lossy(value.as_bytes()));
        object.set(title_case(name), combine(values.collect())?)?;
    }
    Ok(object)
}

/// Turns `content-type` into `Content-Type`.
fn title_case(name: &HeaderName) -> String {
    let mut title = String::with_capacity(name.as_str().len());
    for letter in name.as_str().chars() {
        let starts_word = title.is_empty() || title.ends_with('-');
        title.push(if starts_word { letter.to_ascii_uppercase() } else { letter });
    }
    title
}

//! The response that a script receives.

use reqwest::StatusCode;
use reqwest::header::{HeaderMap, HeaderName};
use rquickjs::object::Property;
use rquickjs::{Null, Object, Persistent, Result, Value};

use super::call::{Call, bytes, given};
use super::cookies;
use crate::http::{BodyType, Reply, Request, Transfer};
use crate::metrics::ms;

/// The hidden member with the result of `json()`. Scripts often call it once per check.
const PARSED: &str = "__json";

pub(crate) fn response<'js>(call: &Call<'js>, transfer: Transfer) -> Result<Value<'js>> {
    let Transfer { params, first_url, sent, mut reply, .. } = transfer;
    reply
        .decompress()
        .map_err(|name| call.unsupported(format!("a response with `Content-Encoding: {name}`")))?;
    if let Some(error) = &reply.error {
        // A query may contain a token.
        let url = without_login(params.url.split('?').next().unwrap_or_default());
        let message = format!("Request Failed: {} {url:.200}: {}", params.method, error.text);
        if params.throws {
            return Err(call.error(message));
        }
        call.vu.test.log("WARN", message);
    }
    let body = match params.body_type {
        _ if reply.error.is_some() || matches!(reply.status, 204 | 304) => call.give(Null),
        BodyType::None => call.give(Null),
        BodyType::Text => call.give(&*String::from_utf8_lossy(&reply.body)),
        BodyType::Binary => call.give_buffer(&reply.body),
    };
    let status_text = StatusCode::from_u16(reply.status).map(|status| status.to_string());
    let response = Object::new_proto(call.ctx.clone(), Some(&prototype(call)?))?;
    response.set("status", reply.status)?;
    response.set("status_text", status_text.unwrap_or_default())?;
    response.set("url", params.url)?;
    response.set("proto", reply.proto)?;
    response.set("headers", headers(call, &reply.headers, |values| call.give(values.join(", ")))?)?;
    response.set("cookies", cookies::of_response(call, &reply.headers)?)?;
    response.set("body", body?)?;
    response.set("timings", timings(call, &reply)?)?;
    response.set("error", reply.error.as_ref().map_or("", |error| &error.text))?;
    response.set("error_code", reply.error_code())?;
    response.set("remote_ip", reply.remote.map(|remote| remote.ip().to_string()).unwrap_or_default())?;
    response.set("remote_port", reply.remote.map_or(0, |remote| remote.port()))?;
    response.set("request", request(call, &params.method, &first_url, sent.first())?)?;
    call.give(response)
}

/// Hides user and password, also in a URL that is not valid.
pub(super) fn without_login(url: &str) -> String {
    let (scheme, rest) = url.split_at(url.find("://").map_or(0, |at| at + 3));
    match rest.split('/').next().and_then(|authority| authority.rfind('@')) {
        Some(at) => format!("{scheme}****{}", &rest[at..]),
        None => url.to_owned(),
    }
}

fn prototype<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    if let Some(prototype) = call.vu.response_prototype.borrow().clone() {
        return prototype.restore(&call.ctx);
    }
    let prototype = call.object(&[("json", json)])?;
    call.add_unsupported(&prototype, &["html", "submitForm", "clickLink"])?;
    call.add_unsupported_members(&prototype, &["tls_version", "tls_cipher_suite", "ocsp"])?;
    call.vu.response_prototype.replace(Some(Persistent::save(&call.ctx, prototype.clone())));
    Ok(prototype)
}

/// Parses the body, or the part of it that a [GJSON](https://github.com/tidwall/gjson) path selects.
fn json<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    let response: Object = call.this.get()?;
    let body = given(response.get("body")?)
        .ok_or_else(|| call.error("the body is null: the request has failed, or the body was discarded"))?;
    if call.args.is_empty() {
        if !response.contains_key(PARSED)? {
            response.prop(PARSED, Property::from(call.ctx.json_parse(bytes(&body)?)?))?;
        }
        return response.get(PARSED);
    }
    let (body, path) = (bytes(&body)?, call.text(0)?);
    // The library assumes valid JSON.
    let valid = serde_json::from_slice::<&serde_json::value::RawValue>(&body).ok();
    match valid.map(|body| gjson::get(body.get(), &path)).filter(gjson::Value::exists) {
        Some(part) => call.ctx.json_parse(part.json()),
        None => call.give(()),
    }
}

fn timings<'js>(call: &Call<'js>, reply: &Reply) -> Result<Object<'js>> {
    let timings = Object::new(call.ctx.clone())?;
    timings.set("duration", ms(reply.duration()))?;
    timings.set("blocked", ms(reply.connecting))?;
    timings.set("connecting", ms(reply.connecting))?;
    timings.set("waiting", ms(reply.waiting))?;
    timings.set("receiving", ms(reply.receiving))?;
    // These are part of `connecting` and `waiting`, so a sum of the phases is still right.
    ["looking_up", "tls_handshaking", "sending"].into_iter().try_for_each(|phase| timings.set(phase, 0))?;
    Ok(timings)
}

fn request<'js>(call: &Call<'js>, method: &str, url: &str, sent: Option<&Request>) -> Result<Object<'js>> {
    let request = Object::new(call.ctx.clone())?;
    request.set("method", sent.map_or(method, |sent| sent.method.as_str()))?;
    request.set("url", url)?;
    if let Some(sent) = sent {
        let list = |values: Vec<Text>| call.give(values.iter().map(|value| &**value).collect::<Vec<_>>());
        request.set("headers", headers(call, &sent.headers, list)?)?;
        request.set("cookies", cookies::of_request(call, &sent.headers)?)?;
        request.set("body", &*String::from_utf8_lossy(&sent.body))?;
    }
    Ok(request)
}

type Text<'a> = std::borrow::Cow<'a, str>;

fn headers<'js>(
    call: &Call<'js>,
    headers: &HeaderMap,
    combine: impl Fn(Vec<Text>) -> Result<Value<'js>>,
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
        title.push(if title.is_empty() || title.ends_with('-') {
            letter.to_ascii_uppercase()
        } else {
            letter
        });
    }
    title
}

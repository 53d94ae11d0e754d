//! [`Transfer`]: one request of a script with its redirects. As in k6, each redirect counts as a request.
//!
//! A transfer lives on the thread of its VU, and handles cookies, redirects and metrics. It passes each single request to
//! the VU's goose user.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use percent_encoding::percent_decode_str;
use reqwest::header::{self, HeaderMap, HeaderName, HeaderValue};
use reqwest::{Method, Url};
use tokio::sync::oneshot::{self, error::TryRecvError};

use crate::http::{Caller, Expected, Jar, Job, NoResponse, Reply, Request, is_expected, size_of_headers};
use crate::metrics::{BuiltIn, ms};
use crate::test::Test;

/// What the script has asked for. A redirect changes it.
pub(crate) struct Params {
    pub(crate) method: String,
    pub(crate) url: String,
    pub(crate) body: Bytes,
    /// A later header replaces an earlier one of the same name.
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) cookies: Vec<Cookie>,
    pub(crate) jar: Jar,
    pub(crate) tags: Vec<(String, String)>,
    pub(crate) timeout: Duration,
    pub(crate) redirects: u64,
    pub(crate) body_type: BodyType,
    pub(crate) expected: Option<Expected>,
    pub(crate) throws: bool,
    pub(crate) is_blocking: bool,
    /// Why the request cannot be made. k6 does not count such a request.
    pub(crate) mistake: Option<NoResponse>,
}

pub(crate) struct Cookie {
    pub(crate) name: String,
    pub(crate) value: String,
    /// Whether it hides a cookie of this name in the jar.
    pub(crate) replaces: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BodyType {
    Text,
    Binary,
    None,
}

pub(crate) struct Transfer {
    pub(crate) params: Params,
    /// The URL as the script has written it.
    pub(crate) first_url: String,
    /// The first request, and one for each redirect.
    pub(crate) sent: Vec<Request>,
    pub(crate) reply: Reply,
    vu_id: usize,
    pending: Option<oneshot::Receiver<Reply>>,
}

impl Transfer {
    pub(crate) fn start(test: &Test, vu_id: usize, params: Params) -> Self {
        let (first_url, sent) = (params.url.clone(), Vec::with_capacity(1));
        let mut transfer = Self { params, first_url, sent, reply: Reply::default(), vu_id, pending: None };
        match transfer.params.mistake.take() {
            Some(mistake) => transfer.reply = mistake.into(),
            None => transfer.send(test),
        }
        transfer
    }

    /// Handles a reply if one has come. Returns whether the transfer has ended.
    pub(crate) fn advance(&mut self, test: &Test) -> bool {
        while let (Some(pending), Some(request)) = (&mut self.pending, self.sent.last()) {
            self.reply = match pending.try_recv() {
                Ok(reply) => reply,
                Err(TryRecvError::Empty) => return false,
                Err(TryRecvError::Closed) => NoResponse::other("goose has ended").into(),
            };
            self.pending = None;
            self.record(test, size_of(request));
            if let Some(hook) = &test.hook {
                hook.after(request, self.reply.status);
                if hook.reads_body(request) {
                    hook.after_body(request, self.reply.status, &self.reply.body);
                }
            }
            for cookie in self.reply.headers.get_all(header::SET_COOKIE) {
                // A browser ignores an invalid cookie, too.
                let _ = self
                    .params
                    .jar
                    .borrow_mut()
                    .parse(&String::from_utf8_lossy(cookie.as_bytes()), &request.url);
            }
            if self.params.redirect(&request.url, &self.reply).is_some() {
                self.send(test);
            }
        }
        true
    }

    fn send(&mut self, test: &Test) {
        let mut request = match self.params.request() {
            Ok(request) => request,
            Err(error) => {
                self.reply = error.into();
                if self.reply.error_code() != NoResponse::INVALID_URL {
                    self.record(test, 0);
                }
                return;
            }
        };
        if let Some(hook) = &test.hook {
            hook.before(&mut request);
        }
        let mut outgoing = reqwest::Request::new(request.method.clone(), request.url.clone());
        *outgoing.headers_mut() = request.headers.clone();
        *outgoing.body_mut() = (!request.body.is_empty()).then(|| request.body.clone().into());
        *outgoing.timeout_mut() = Some(self.params.timeout);
        let (users, (sender, receiver)) = (test.users(), oneshot::channel());
        let job = Job {
            request: outgoing,
            keeps_body: self.params.body_type != BodyType::None
                || test.hook.as_ref().is_some_and(|hook| hook.reads_body(&request)),
            is_blocking: self.params.is_blocking,
            not_before: test.options().http.spacing.map(|spacing| users.take_turn(spacing)),
            name: users.name_in_report(self.params.name().unwrap_or(request.url.path())),
            expected: self.params.expected.clone(),
            caller: Caller(sender, std::thread::current()),
        };
        self.sent.push(request);
        self.pending = Some(receiver);
        users.send(self.vu_id, job);
    }

    fn record(&self, test: &Test, sent_bytes: usize) {
        let Self { params, reply, .. } = self;
        let (status, code) = (reply.status.to_string(), reply.error_code().to_string());
        let name = params.name().unwrap_or(&params.url);
        let is_expected = params.expected.as_ref().map(|expected| is_expected(expected, reply.status));
        let mut tags = Vec::with_capacity(params.tags.len() + 8);
        tags.extend(params.tags.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        tags.extend([("name", name), ("url", name), ("method", &params.method), ("status", &status)]);
        tags.push(reply.error.as_ref().map_or(("proto", reply.proto), |error| ("error", &error.text)));
        tags.extend((code != "0").then_some(("error_code", code.as_str())));
        tags.extend(is_expected.map(|is| ("expected_response", if is { "true" } else { "false" })));
        let samples = [
            (BuiltIn::Requests, 1.0),
            (BuiltIn::RequestDuration, ms(reply.duration())),
            (BuiltIn::Blocked, ms(reply.connecting)),
            (BuiltIn::Connecting, ms(reply.connecting)),
            (BuiltIn::Waiting, ms(reply.waiting)),
            (BuiltIn::Receiving, ms(reply.receiving)),
            (BuiltIn::DataSent, sent_bytes as f64),
            (BuiltIn::DataReceived, reply.size as f64),
        ];
        let mut metrics = test.metrics.lock();
        metrics.add_built_in(&samples, &tags);
        metrics.add_built_in(is_expected.map(|is| (BuiltIn::Failed, f64::from(!is))).as_slice(), &tags);
    }
}

impl Params {
    fn name(&self) -> Option<&str> {
        self.tags.iter().rfind(|tag| tag.0 == "name").map(|tag| tag.1.as_str())
    }

    fn request(&self) -> Result<Request, NoResponse> {
        let mut url = match Url::parse(&self.url) {
            Ok(url) if matches!(url.scheme(), "http" | "https") => url,
            Err(error) if self.url.contains("://") => {
                return Err(NoResponse {
                    code: NoResponse::INVALID_URL,
                    text: format!("invalid URL: {error}"),
                });
            }
            _ => {
                return Err(NoResponse::other(
                    "unsupported protocol scheme: a URL starts with http:// or https://",
                ));
            }
        };
        let method: Method = self.method.parse().map_err(NoResponse::other)?;
        let mut headers = HeaderMap::new();
        let (login, cookies) = (take_login(&mut url), self.cookie_header(&url));
        let all = (login.as_deref().map(|login| ("authorization", login)).into_iter())
            .chain(self.headers.iter().map(|(name, value)| (name.as_str(), value.as_str())))
            .chain(cookies.as_deref().map(|cookies| ("cookie", cookies)));
        for (name, value) in all {
            // The value may be a secret, so the error leaves it out.
            let header =
                HeaderName::try_from(name).ok().zip(HeaderValue::from_str(value.trim_matches(' ')).ok());
            let (name, value) =
                header.ok_or_else(|| NoResponse::other(format!("invalid header {name:?}")))?;
            headers.try_insert(name, value).map_err(NoResponse::other)?;
        }
        headers.remove(header::CONTENT_LENGTH);
        if !self.body.is_empty() || matches!(method, Method::POST | Method::PUT | Method::PATCH) {
            headers.insert(header::CONTENT_LENGTH, self.body.len().into());
        }
        Ok(Request { method, url, headers, body: self.body.clone() })
    }

    fn cookie_header(&self, url: &Url) -> Option<String> {
        let jar = self.jar.borrow();
        let is_replaced = |name: &str| self.cookies.iter().any(|own| own.replaces && own.name == name);
        let stored = jar.get_request_values(url).filter(|(name, _)| !is_replaced(name));
        let pairs = self.cookies.iter().map(|own| (own.name.as_str(), own.value.as_str())).chain(stored);
        let written = self.headers.iter().filter(|header| header.0.eq_ignore_ascii_case("cookie"));
        let all = written
            .map(|header| header.1.clone())
            .chain(pairs.map(|(name, value)| format!("{name}={value}")));
        all.reduce(|all, cookie| format!("{all}; {cookie}"))
    }

    /// Turns this into the request that a redirect asks for. Returns `None` if there is none to follow.
    fn redirect(&mut self, from: &Url, reply: &Reply) -> Option<()> {
        let location =
            reply.headers.get(header::LOCATION).filter(|_| matches!(reply.status, 301..=303 | 307 | 308))?;
        let to = from.join(&String::from_utf8_lossy(location.as_bytes())).ok()?;
        self.redirects = self.redirects.checked_sub(1)?;
        self.timeout = self.timeout.saturating_sub(reply.connecting + reply.duration());
        if reply.status <= 303 && self.method != "HEAD" {
            (self.method, self.body) = ("GET".to_owned(), Bytes::new());
        }
        // Credentials are for the host that the script has named.
        if to.host() != from.host() {
            let is_private =
                |name: &str| matches!(&*name.to_lowercase(), "authorization" | "cookie" | "host");
            self.headers.retain(|header| !is_private(&header.0));
            self.cookies.clear();
        }
        if (from.scheme(), to.scheme()) != ("https", "http") {
            self.headers.push(("referer".to_owned(), from.to_string()));
        }
        self.url = to.into();
        Some(())
    }
}

/// Removes user and password from a URL, and returns them as the value of `Authorization`.
fn take_login(url: &mut Url) -> Option<String> {
    if url.username().is_empty() && url.password().is_none() {
        return None;
    }
    let login = format!("{}:{}", url.username(), url.password().unwrap_or_default());
    url.set_password(None).and(url.set_username("")).ok()?;
    Some(format!("Basic {}", BASE64_STANDARD.encode(percent_decode_str(&login).collect::<Vec<_>>())))
}

/// Returns the bytes of a request in HTTP/1.1, with the two headers that the client adds.
fn size_of(Request { method, url, headers, body }: &Request) -> usize {
    let host_and_path = url.as_str().len() - url.scheme().len() - "://".len();
    let fixed = "  HTTP/1.1\r\nHost: \r\nAccept: */*\r\n".len();
    method.as_str().len() + host_and_path + fixed + size_of_headers(headers) + body.len()
}

//! [`Transfer`]: one request of a script with its redirects. As in k6, each redirect counts as a request.
//!
//! A transfer lives on the thread of its virtual user (VU), and handles cookies, redirects and metrics. It
//! passes each single request to the VU's goose user, which does the network I/O.

mod params;

use std::borrow::Cow;
use std::rc::Rc;
use std::time::{Duration, Instant};

use reqwest::header::{self, HeaderValue};
use tokio::sync::oneshot::{self, error::TryRecvError};

pub(crate) use self::params::{BodyType, Cookie, Params};
use crate::http::cookies::response_cookies;
use crate::http::{
    BodyPolicy, Caller, Connection, Exchange, Job, Reply, Request, RequestError, is_expected, size_of_headers,
};
use crate::metrics::{BuiltIn, ms};
use crate::options::HttpOptions;
use crate::outbox::{ByteCounts, Outbox};
use crate::recording::FinishedRequest;
use crate::test::Test;

/// An upper bound on the system tags that are added to a request's samples.
const SYSTEM_TAGS_MAX: usize = 8;

pub(crate) struct Transfer {
    pub(crate) params: Params,
    /// The URL that the script passed, before any redirect.
    pub(crate) first_url: String,
    /// The first request, and one for each redirect.
    pub(crate) sent: Vec<Request>,
    /// The status and the target of each redirect that was followed.
    pub(crate) redirects: Vec<(u16, String)>,
    pub(crate) reply: Reply,
    outbox: Rc<Outbox>,
    /// The reply channel and the connection of the request in flight.
    pending: Option<(oneshot::Receiver<Reply>, Connection)>,
}

/// A finished request with its response, which another virtual user can use too.
#[derive(Clone)]
pub struct Received {
    params: Params,
    first_url: String,
    sent: Vec<Request>,
    redirects: Vec<(u16, String)>,
    reply: Reply,
}

/// What to do after polling for a reply.
enum Next {
    Wait,
    /// Retry on another connection.
    Retry,
    Redirect,
    End,
}

impl Transfer {
    /// Sends the first request. With invalid arguments, the transfer is instead finished at once with an
    /// error.
    pub(crate) fn start(test: &Test, outbox: &Rc<Outbox>, params: Params) -> Self {
        let first_url = params.url.clone();
        let sent = Vec::with_capacity(1);
        let outbox = Rc::clone(outbox);
        let reply = Reply::default();
        let mut transfer =
            Self { params, first_url, sent, redirects: Vec::new(), reply, outbox, pending: None };
        match transfer.params.argument_error.take() {
            Some(argument_error) => transfer.reply = argument_error.into(),
            None => transfer.send(test),
        }
        transfer
    }

    /// Handles a reply if one has arrived, without blocking. Returns whether the transfer is finished.
    pub(crate) fn advance(&mut self, test: &Test) -> bool {
        loop {
            match self.receive(test) {
                Next::Wait => return false,
                // A retry waits neither for the rate limit nor at a meeting point.
                Next::Retry => self.submit(test, None, None),
                Next::Redirect => {
                    self.redirects.push((self.reply.status, self.params.url.clone()));
                    self.send(test);
                }
                Next::End => return true,
            }
        }
    }

    /// Records the reply if it has arrived, and otherwise counts the request as abandoned. Sends nothing
    /// more.
    pub(crate) fn cancel(mut self, test: &Test) {
        self.receive(test);
        if self.pending.is_some() {
            test.counts.abandoned_requests.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        }
    }

    /// Copies the request and the response of a finished self.
    pub(crate) fn exchange(&self) -> Exchange {
        let Self { reply, sent, .. } = self;
        Exchange {
            request_url: self.first_url.clone(),
            request_headers: sent.first().map_or_default(|first| first.headers.clone()),
            request_body: sent.first().map_or_default(|first| first.body.clone()),
            redirects: self.redirects.clone(),
            url: self.params.url.clone(),
            status: reply.status,
            headers: reply.headers.clone(),
            body: reply.body.clone(),
            error: reply.error.as_ref().map(|error| error.text.clone()),
            has_timed_out: reply.error_code() == RequestError::TIMEOUT,
        }
    }

    pub(crate) fn into_received(self) -> Received {
        let Self { params, first_url, sent, redirects, reply, .. } = self;
        Received { params, first_url, sent, redirects, reply }
    }

    pub(crate) fn from_received(received: Received, outbox: &Rc<Outbox>) -> Self {
        let Received { params, first_url, sent, redirects, reply } = received;
        Self { params, first_url, sent, redirects, reply, outbox: Rc::clone(outbox), pending: None }
    }

    /// Polls for the reply to the request in flight, and processes it if it has arrived.
    fn receive(&mut self, test: &Test) -> Next {
        let Some((reply_rx, _)) = &mut self.pending else { return Next::End };
        let Some(request) = self.sent.last() else { return Next::End };
        self.reply = match reply_rx.try_recv() {
            Ok(reply) => reply,
            Err(TryRecvError::Empty) => return Next::Wait,
            Err(TryRecvError::Closed) => RequestError::other("goose has ended").into(),
        };

        let options = &test.options().http;
        if let Some((_, connection)) = self.pending.take()
            && self.reply.error.is_none()
            && !options.closes_connections
        {
            self.outbox.connections.borrow_mut().keep(connection, options.batch_per_host, options.batch);
        }

        // One timeout covers all redirects and retries.
        self.params.timeout =
            self.params.timeout.saturating_sub(self.reply.connecting + self.reply.duration());
        // The retries are bounded: each failure drops a pooled connection, and a new connection is never
        // stale.
        if self.reply.had_stale_connection && request.is_retryable() {
            return Next::Retry;
        }

        self.record(test, Some(request));
        if let Some(hook) = test.hook.as_ref().filter(|hook| hook.reads_body(request)) {
            hook.after(request, self.reply.status, &self.reply.headers, &self.reply.body);
        }
        for (cookie, _) in response_cookies(&self.reply.headers) {
            self.params.jar.set(&request.url, &cookie);
        }

        if self.params.follow_redirect(&request.url, &self.reply) { Next::Redirect } else { Next::End }
    }

    /// Sends the request that the parameters describe.
    fn send(&mut self, test: &Test) {
        let mut request = match self.params.build_request(&self.outbox) {
            Ok(request) => request,
            Err(error) => return self.fail(test, error),
        };
        if let Some(hook) = &test.hook {
            hook.before(&mut request);
        }

        let is_redirect = !self.sent.is_empty();
        let meeting_point = if is_redirect { None } else { self.params.meeting_point().map(str::to_owned) };
        let not_before =
            test.options().http.request_interval.map(|interval| test.users().reserve_slot(interval));
        self.sent.push(request);
        self.submit(test, not_before, meeting_point);
    }

    /// Passes the last request to the goose user, or holds it for a meeting point.
    fn submit(&mut self, test: &Test, not_before: Option<Instant>, meeting_point: Option<String>) {
        let Some(request) = self.sent.last() else { return };
        let options = &test.options().http;
        let connection =
            self.outbox.connections.borrow_mut().take(&request.url, options.accepts_any_certificate);
        let connection = match connection {
            Ok(connection) => connection,
            Err(error) => return self.fail(test, error.into()),
        };

        let outgoing = to_reqwest(request, self.params.timeout, options);

        let decompresses = self.params.body_type != BodyType::None;
        let keeps_body = decompresses || test.hook.as_ref().is_some_and(|hook| hook.reads_body(request));
        let (reply_tx, reply_rx) = oneshot::channel();
        let job = Job {
            request: outgoing,
            client: connection.client.clone(),
            body_policy: BodyPolicy {
                keeps_body,
                decompresses,
                follows_redirect: self.params.redirects_left > 0,
            },
            is_only_request: self.params.is_only_request,
            not_before,
            sync_handle: None,
            caller: Caller { reply_tx, thread: std::thread::current() },
        };

        self.pending = Some((reply_rx, connection));
        match meeting_point {
            Some(name) => self.outbox.held.borrow_mut().push((name, job)),
            None => test.users().send(self.outbox.vu_id, job),
        }
    }

    /// Ends the transfer because its request could not be sent. An invalid URL is not counted in the metrics.
    fn fail(&mut self, test: &Test, error: RequestError) {
        self.reply = error.into();
        if self.reply.error_code() != RequestError::INVALID_URL {
            self.record(test, None);
        }
    }

    /// Records the reply's metrics. `request` is `None` if it could not be sent.
    fn record(&self, test: &Test, request: Option<&Request>) {
        let Self { params, reply, .. } = self;
        let is_expected = params.expected.as_ref().map(|expected| is_expected(expected, reply.status));
        self.record_samples(test, is_expected);
        self.outbox.bytes.update(|bytes| ByteCounts {
            sent: bytes.sent + request.map_or(0, request_size),
            received: bytes.received + reply.size,
        });

        // Without expected statuses, any response counts as a success.
        let has_failed = !is_expected.unwrap_or(reply.status != 0);
        let error = reply.error.as_ref().map_or("unexpected status", |error| &error.text);
        let finished = FinishedRequest {
            method: &params.method,
            name: params.name(),
            url: request.map(|request| &request.url),
            status: reply.status,
            error: has_failed.then_some(error),
            time: reply.duration(),
        };
        test.record_request(self.outbox.vu_id, &finished);
    }

    /// Adds the `http_req…` samples. `is_expected` is `None` if the script has disabled expected statuses.
    fn record_samples(&self, test: &Test, is_expected: Option<bool>) {
        let Self { params, reply, .. } = self;
        let status = reply.status.to_string();
        let code = reply.error_code().to_string();
        let url = redact_credentials(&params.url);
        let name = params.name().unwrap_or(&url);

        let mut tags = Vec::with_capacity(params.tags.len() + SYSTEM_TAGS_MAX);
        tags.extend(params.tags.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        let mut add_tag = |tag: &'static str, value| {
            if test.options().has_tag(tag) {
                tags.push((tag, value));
            }
        };
        add_tag("name", name);
        // As in k6, a `name` tag also replaces the URL.
        add_tag("url", name);
        add_tag("method", params.method.as_str());
        add_tag("status", status.as_str());
        match &reply.error {
            Some(error) => add_tag("error", error.text.as_str()),
            None => add_tag("proto", reply.proto),
        }
        if code != "0" {
            add_tag("error_code", code.as_str());
        }
        if let Some(is_expected) = is_expected {
            add_tag("expected_response", if is_expected { "true" } else { "false" });
        }

        let samples = [
            (BuiltIn::Requests, 1.0),
            (BuiltIn::RequestDuration, ms(reply.duration())),
            (BuiltIn::Blocked, ms(reply.connecting)),
            (BuiltIn::Connecting, ms(reply.connecting)),
            // These two are part of `connecting` and `waiting`.
            (BuiltIn::TlsHandshaking, 0.0),
            (BuiltIn::Sending, 0.0),
            (BuiltIn::Waiting, ms(reply.waiting)),
            (BuiltIn::Receiving, ms(reply.receiving)),
            (BuiltIn::Failed, f64::from(is_expected == Some(false))),
        ];
        // Without expected statuses, the last sample, `Failed`, is left out.
        let count = if is_expected.is_some() { samples.len() } else { samples.len() - 1 };
        test.metrics.lock().add_built_in(&samples[..count], &tags);
    }
}

fn to_reqwest(request: &Request, timeout: Duration, options: &HttpOptions) -> reqwest::Request {
    let mut outgoing = reqwest::Request::new(request.method.clone(), request.url.clone());
    *outgoing.headers_mut() = request.headers.clone();
    if options.closes_connections {
        outgoing.headers_mut().entry(header::CONNECTION).or_insert(HeaderValue::from_static("close"));
    }
    *outgoing.body_mut() = (!request.body.is_empty()).then(|| request.body.clone().into());
    *outgoing.timeout_mut() = Some(timeout);
    outgoing
}

/// Redacts a URL's user and password, as k6 does in its tags.
fn redact_credentials(url: &str) -> Cow<'_, str> {
    let (scheme, rest) = url.split_at(url.find("://").map_or(0, |at| at + "://".len()));
    match rest.split(['/', '?', '#']).next().and_then(|authority| authority.rfind('@')) {
        Some(at) => {
            let mask = if rest[..at].contains(':') { "****:****" } else { "****" };
            format!("{scheme}{mask}{}", &rest[at..]).into()
        }
        None => url.into(),
    }
}

/// Returns a request's size in HTTP/1.1, including the two headers that the client adds.
fn request_size(Request { method, url, headers, body }: &Request) -> usize {
    let host_and_path = url.as_str().len() - url.scheme().len() - "://".len();
    let fixed = "  HTTP/1.1\r\nHost: \r\nAccept: */*\r\n".len();
    method.as_str().len() + host_and_path + fixed + size_of_headers(headers) + body.len()
}

//! [`Params`]: builds an HTTP request from a script's arguments, and applies redirects.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use percent_encoding::percent_decode_str;
use reqwest::header::{self, HeaderMap, HeaderName, HeaderValue};
use reqwest::{Method, StatusCode, Url};

use crate::http::cookies::{format_cookie, response_cookies};
use crate::http::{ExpectedStatuses, Jar, Reply, Request, RequestError};
use crate::outbox::Outbox;

/// The script's request parameters. Following a redirect updates them.
#[derive(Clone)]
pub(crate) struct Params {
    pub(crate) method: String,
    pub(crate) url: String,
    pub(crate) body: Bytes,
    /// A later header replaces an earlier one of the same name.
    pub(crate) headers: Vec<(String, String)>,
    /// The URL that redirected to this one. A `Referer` in `headers` takes precedence.
    pub(crate) referer: Option<String>,
    pub(crate) cookies: Vec<Cookie>,
    pub(crate) jar: Jar,
    /// The jar's cookies for `url`, from [`Params::read_jar`].
    pub(crate) jar_cookies: Vec<(String, String)>,
    pub(crate) tags: Vec<(String, String)>,
    pub(crate) timeout: Duration,
    pub(crate) redirects_left: u64,
    pub(crate) body_type: BodyType,
    pub(crate) expected: Option<ExpectedStatuses>,
    /// Whether a request error throws an exception, instead of being returned in the response.
    pub(crate) throws: bool,
    /// Whether the virtual user blocks on this request, and has no other in flight.
    pub(crate) is_only_request: bool,
    /// Why the request cannot be made. k6 does not count such a request.
    pub(crate) argument_error: Option<RequestError>,
}

#[derive(Clone)]
pub(crate) struct Cookie {
    pub(crate) name: String,
    pub(crate) value: String,
    /// Whether it overrides a cookie of this name in the jar.
    pub(crate) replaces: bool,
}

/// k6's `responseType`: the form in which the script gets the response body.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BodyType {
    Text,
    Binary,
    None,
}

impl Params {
    /// Returns the value of the tag `together`. Requests that share it wait for each other, and are sent at
    /// once.
    pub(crate) fn meeting_point(&self) -> Option<&str> {
        self.tag("together").filter(|name| !name.is_empty())
    }

    /// Selects the jar's cookies for the URL. As in k6, this happens when the script makes the request, so
    /// the requests of a batch do not see each other's new cookies.
    pub(crate) fn read_jar(&mut self) {
        // Most jars are empty, which saves parsing the URL.
        let url = if self.jar.is_empty() { None } else { Url::parse(&self.url).ok() };
        self.jar_cookies = url.map_or_default(|url| self.jar.get(&url));
    }

    pub(super) fn name(&self) -> Option<&str> {
        self.tag("name")
    }

    fn tag(&self, name: &str) -> Option<&str> {
        self.tags.iter().rfind(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    pub(super) fn build_request(&self, outbox: &Outbox) -> Result<Request, RequestError> {
        let mut url = match outbox.parse_url(&self.url) {
            Ok(url) if matches!(url.scheme(), "http" | "https") => url,
            Err(error) if self.url.contains("://") => {
                return Err(RequestError::new(RequestError::INVALID_URL, format!("invalid URL: {error}")));
            }
            _ => {
                return Err(RequestError::other(
                    "unsupported protocol scheme: a URL starts with http:// or https://",
                ));
            }
        };
        let method: Method = self.method.parse().map_err(RequestError::other)?;

        let mut headers = HeaderMap::new();
        if let Some(authorization) = take_basic_auth(&mut url) {
            insert_header(&mut headers, "authorization", &authorization)?;
        }
        if let Some(referer) = &self.referer {
            insert_header(&mut headers, "referer", referer)?;
        }
        for (name, value) in &self.headers {
            insert_header(&mut headers, name, value)?;
        }
        if let Some(cookies) = self.cookie_header() {
            insert_header(&mut headers, "cookie", &cookies)?;
        }

        // The body's real length replaces any that the script has set.
        headers.remove(header::CONTENT_LENGTH);
        if !self.body.is_empty() || matches!(method, Method::POST | Method::PUT | Method::PATCH) {
            headers.insert(header::CONTENT_LENGTH, self.body.len().into());
        }
        Ok(Request { method, url, headers, body: self.body.clone() })
    }

    /// Joins the cookies from the script's headers, from its `cookies` parameter and from the jar, in that
    /// order.
    fn cookie_header(&self) -> Option<String> {
        let is_replaced =
            |name: &str| self.cookies.iter().any(|cookie| cookie.replaces && cookie.name == name);
        let stored = self.jar_cookies.iter().filter(|(name, _)| !is_replaced(name));
        let own = self.cookies.iter().map(|cookie| format_cookie(&cookie.name, &cookie.value));
        let pairs = own.chain(stored.map(|(name, value)| format_cookie(name, value)));

        let header = self.headers.iter().rfind(|(name, _)| name.eq_ignore_ascii_case("cookie"));
        let header = header.map(|(_, value)| value.clone()).filter(|value| !value.is_empty());
        header.into_iter().chain(pairs).reduce(|joined, cookie| format!("{joined}; {cookie}"))
    }

    /// Turns this into the request that a redirect asks for. Returns false if there is none to follow.
    pub(super) fn follow_redirect(&mut self, from: &Url, reply: &Reply) -> bool {
        let Some(location) = reply.location() else { return false };
        // Unlike `from`, `self.url` has the login. As in k6, only a location without a host inherits it.
        let location = String::from_utf8_lossy(location.as_bytes());
        let Ok(to) = Url::parse(&self.url).and_then(|url| url.join(&location)) else { return false };
        if self.redirects_left == 0 {
            return false;
        }
        self.redirects_left -= 1;

        // 301 to 303 turn any method but HEAD into GET, whereas 307 and 308 keep the method and the body.
        if reply.status <= StatusCode::SEE_OTHER.as_u16() && self.method != "HEAD" {
            self.method = "GET".to_owned();
            self.body = Bytes::new();
        }
        // Do not leak credentials to another host.
        if to.host() != from.host() {
            let is_sensitive =
                |name: &str| matches!(&*name.to_lowercase(), "authorization" | "cookie" | "host");
            self.headers.retain(|(name, _)| !is_sensitive(name));
            self.cookies.clear();
        }
        let is_downgrade = from.scheme() == "https" && to.scheme() == "http";
        self.referer = (!is_downgrade).then(|| from.to_string());
        self.url = to.into();
        self.drop_replaced_cookies(reply);
        self.read_jar();
        true
    }

    /// Removes the cookies that a redirect has set or deleted from the script's `Cookie` header. k6 drops the
    /// whole header, which would log out a buyer whose session was passed to `loadtest race --cookie`.
    fn drop_replaced_cookies(&mut self, redirect: &Reply) {
        for (cookie, _) in response_cookies(&redirect.headers) {
            let is_kept = |pair: &&str| pair.split('=').next().map(str::trim) != Some(cookie.name());
            for (_, header) in self.headers.iter_mut().filter(|(name, _)| name.eq_ignore_ascii_case("cookie"))
            {
                *header = header.split(';').filter(is_kept).collect::<Vec<_>>().join(";");
            }
        }
        self.headers.retain(|(name, value)| !(name.eq_ignore_ascii_case("cookie") && value.is_empty()));
    }
}

/// Validates and sets a header, replacing any earlier one of the same name.
fn insert_header(headers: &mut HeaderMap, name: &str, value: &str) -> Result<(), RequestError> {
    // The value may be a secret, so the error leaves it out.
    let invalid_header = || RequestError::other(format!("invalid header {name:?}"));
    let name = HeaderName::try_from(name).map_err(|_| invalid_header())?;
    let value = HeaderValue::from_bytes(value.trim_matches(' ').as_bytes()).map_err(|_| invalid_header())?;
    headers.try_insert(name, value).map_err(RequestError::other)?;
    Ok(())
}

/// Removes user and password from a URL, and returns them as the value of `Authorization`.
fn take_basic_auth(url: &mut Url) -> Option<String> {
    if url.username().is_empty() && url.password().is_none() {
        return None;
    }
    let credentials = format!("{}:{}", url.username(), url.password().unwrap_or_default());
    url.set_password(None).and(url.set_username("")).ok()?;
    Some(format!("Basic {}", BASE64_STANDARD.encode(percent_decode_str(&credentials).collect::<Vec<_>>())))
}

//! [`Params`]: builds an HTTP request from a script's arguments, and applies redirects.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use percent_encoding::percent_decode_str;
use reqwest::header::{self, HeaderMap, HeaderName, HeaderValue};
use reqwest::{Method, Url};

use crate::http::{Expected, Jar, Reply, Request, RequestError};
use crate::outbox::Outbox;

/// The script's request parameters. Following a redirect updates them.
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
    pub(crate) argument_error: Option<RequestError>,
}

pub(crate) struct Cookie {
    pub(crate) name: String,
    pub(crate) value: String,
    /// Whether it overrides a cookie of this name in the jar.
    pub(crate) replaces: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BodyType {
    Text,
    Binary,
    None,
}

impl Params {
    /// Returns the value of the tag `together`.
    pub(crate) fn meeting_point(&self) -> Option<&str> {
        self.tag("together").filter(|name| !name.is_empty())
    }

    pub(super) fn name(&self) -> Option<&str> {
        self.tag("name")
    }

    fn tag(&self, name: &str) -> Option<&str> {
        self.tags.iter().rfind(|tag| tag.0 == name).map(|tag| tag.1.as_str())
    }

    pub(super) fn request(&self, outbox: &Outbox) -> Result<Request, RequestError> {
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
        let login = take_basic_auth(&mut url);
        let cookies = self.cookie_header(&url);
        let all = (login.as_deref().map(|login| ("authorization", login)).into_iter())
            .chain(self.headers.iter().map(|(name, value)| (name.as_str(), value.as_str())))
            .chain(cookies.as_deref().map(|cookies| ("cookie", cookies)));
        for (name, value) in all {
            // The value may be a secret, so the error leaves it out.
            let header =
                HeaderName::try_from(name).ok().zip(HeaderValue::from_str(value.trim_matches(' ')).ok());
            let (name, value) =
                header.ok_or_else(|| RequestError::other(format!("invalid header {name:?}")))?;
            headers.try_insert(name, value).map_err(RequestError::other)?;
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
    pub(super) fn redirect(&mut self, from: &Url, reply: &Reply) -> Option<()> {
        let to = from.join(&String::from_utf8_lossy(reply.location()?.as_bytes())).ok()?;
        self.redirects = self.redirects.checked_sub(1)?;
        if reply.status <= 303 && self.method != "HEAD" {
            self.method = "GET".to_owned();
            self.body = Bytes::new();
        }
        // Do not leak credentials to another host.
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
fn take_basic_auth(url: &mut Url) -> Option<String> {
    if url.username().is_empty() && url.password().is_none() {
        return None;
    }
    let login = format!("{}:{}", url.username(), url.password().unwrap_or_default());
    url.set_password(None).and(url.set_username("")).ok()?;
    Some(format!("Basic {}", BASE64_STANDARD.encode(percent_decode_str(&login).collect::<Vec<_>>())))
}

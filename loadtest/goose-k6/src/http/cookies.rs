//! [`CookieJar`], and k6's rules for cookie names and values, which are those of Go's `net/http`.
//!
//! `cookie_store` parses cookies and matches them to URLs. Its own store is not used, because it forgets the
//! order in which the cookies were created, and the `Cookie` header needs that order (RFC 6265, section 5.4).

use std::cmp::Reverse;
use std::sync::Arc;

use cookie_store::{Cookie, RawCookie};
use indexmap::IndexMap;
use parking_lot::Mutex;
use reqwest::Url;
use reqwest::header::{HeaderMap, HeaderName, SET_COOKIE};

/// A jar that is shared between the script and its requests.
pub(crate) type Jar = Arc<CookieJar>;

#[derive(Default)]
pub(crate) struct CookieJar {
    /// By domain, path and name, the oldest first. A new value keeps the position of the old one.
    cookies: Mutex<IndexMap<[String; 3], Cookie<'static>>>,
}

impl CookieJar {
    pub(crate) fn is_empty(&self) -> bool {
        self.cookies.lock().is_empty()
    }

    /// Returns the names and values to send to `url`: the longest path first, and then the oldest cookie.
    pub(crate) fn get(&self, url: &Url) -> Vec<(String, String)> {
        let cookies = self.cookies.lock();
        let mut matches: Vec<_> =
            cookies.values().filter(|cookie| cookie.matches(url) && !cookie.is_expired()).collect();
        matches.sort_by_key(|cookie| Reverse(cookie.path.len()));
        matches.iter().map(|cookie| (cookie.name().to_owned(), cookie.value().to_owned())).collect()
    }

    /// Stores a cookie from `url`, unless it is for another domain. An expired one deletes the stored one.
    pub(crate) fn set(&self, url: &Url, cookie: &RawCookie<'static>) {
        let Ok(cookie) = Cookie::try_from_raw_cookie(cookie, url) else { return };
        let key = [String::from(&cookie.domain), String::from(&cookie.path), cookie.name().to_owned()];
        if cookie.is_expired() {
            self.cookies.lock().shift_remove(&key);
        } else {
            self.cookies.lock().insert(key, cookie);
        }
    }
}

/// Parses the valid `Set-Cookie` headers. Each cookie comes with its `Domain` attribute as it was written,
/// because the parser drops a leading dot.
pub(crate) fn response_cookies(headers: &HeaderMap) -> impl Iterator<Item = (RawCookie<'static>, String)> {
    headers.get_all(SET_COOKIE).iter().filter_map(|header| {
        let header = String::from_utf8_lossy(header.as_bytes());
        let attribute = |name: &str| {
            let mut attributes = header.split(';').skip(1).filter_map(|attribute| attribute.split_once('='));
            attributes.find(|(key, _)| key.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
        };
        let mut cookie = validate(RawCookie::parse(&*header).ok()?)?;
        if let Some(dated) = attribute("expires").and_then(parse_expires) {
            cookie.set_expires(dated.expires_datetime());
        }
        Some((cookie, attribute("domain").unwrap_or_default().to_owned()))
    })
}

/// Returns the valid cookies of a `Cookie` header.
pub(crate) fn request_cookies(header: &str) -> impl Iterator<Item = RawCookie<'static>> {
    RawCookie::split_parse(header).flatten().filter_map(validate)
}

/// Returns a placeholder cookie that expires at an HTTP date. As in k6, any time zone counts as GMT.
pub(crate) fn parse_expires(date: &str) -> Option<RawCookie<'static>> {
    let (time, _zone) = date.rsplit_once(' ')?;
    RawCookie::parse(format!("_=; Expires={time} GMT")).ok().filter(|cookie| cookie.expires().is_some())
}

/// Formats a cookie for the `Cookie` header. Invalid characters are dropped, so that a value cannot add
/// another cookie.
pub(crate) fn format_cookie(name: &str, value: &str) -> String {
    let value: String = value.chars().filter(|&c| is_valid_in_value(c)).collect();
    let quote = if value.contains([' ', ',']) { "\"" } else { "" };
    format!("{}={quote}{value}{quote}", name.replace(['\r', '\n'], "-"))
}

/// Removes the quotes around a parsed value. Returns `None` if the name or the value is invalid.
fn validate(mut cookie: RawCookie) -> Option<RawCookie<'static>> {
    cookie.set_value(cookie.value_trimmed().to_owned());
    // Cookie names have the syntax of header names.
    let is_valid =
        HeaderName::try_from(cookie.name()).is_ok() && cookie.value().chars().all(is_valid_in_value);
    is_valid.then(|| cookie.into_owned())
}

fn is_valid_in_value(c: char) -> bool {
    matches!(c, ' '..='~') && !matches!(c, '"' | ';' | '\\')
}

//! [`Request`]: one request as it is sent, and the [`Hook`] that can see and change it.

use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use reqwest::header::HeaderMap;
use reqwest::{Method, Url};

/// The statuses that do not count in `http_req_failed`.
pub(crate) type ExpectedStatuses = Arc<[RangeInclusive<u16>]>;

/// A request as it is sent.
#[derive(Debug, Clone)]
#[expect(missing_docs, reason = "the parts of a request")]
pub struct Request {
    pub method: Method,
    pub url: Url,
    pub headers: HeaderMap,
    pub body: Bytes,
}

/// Lets the caller of [`run`](crate::run) observe and modify a script's requests.
pub trait Hook: Send + Sync {
    /// Called before a request is sent.
    fn before(&self, request: &mut Request);
    /// Whether [`Hook::after`] needs this request's response, with its body even if the script discards it.
    fn reads_body(&self, request: &Request) -> bool;
    /// Called if [`Hook::reads_body`] returns true. The status is 0 if there was no response.
    fn after(&self, request: &Request, status: u16, headers: &HeaderMap, body: &[u8]);
}

impl Request {
    /// Whether the request is safe to retry, by the rule of Go's HTTP client, which k6 uses.
    pub(crate) fn is_retryable(&self) -> bool {
        let is_safe_method =
            matches!(self.method, Method::GET | Method::HEAD | Method::OPTIONS | Method::TRACE);
        is_safe_method
            || ["idempotency-key", "x-idempotency-key"].iter().any(|name| self.headers.contains_key(*name))
    }
}

pub(crate) fn is_expected(expected: &ExpectedStatuses, status: u16) -> bool {
    expected.iter().any(|range| range.contains(&status))
}

/// Returns the headers' size in HTTP/1.1, including the empty line after them.
pub(crate) fn size_of_headers(headers: &HeaderMap) -> usize {
    let line_sizes = headers.iter().map(|(name, value)| name.as_str().len() + value.len() + ": \r\n".len());
    line_sizes.sum::<usize>() + "\r\n".len()
}

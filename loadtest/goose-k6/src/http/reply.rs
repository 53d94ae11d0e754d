//! [`Reply`]: one request's response and timings, or its error.

use std::cell::Cell;
use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use reqwest::header::{HeaderMap, HeaderValue, LOCATION};
use reqwest::{Response, Version};

use super::encoding::{self, Encoding};
use super::request::size_of_headers;
use crate::limits;

/// k6 adds an HTTP error status to this, so that a 404 has the error code 1404.
const STATUS_ERROR_CODE_BASE: u16 = 1000;

tokio::task_local! {
    /// When the request in progress got a new connection.
    static CONNECTED_AT: Cell<Option<Instant>>;
}

#[derive(Clone, Default)]
pub(crate) struct Reply {
    /// 0 if there is no response.
    pub(crate) status: u16,
    pub(crate) proto: &'static str,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Vec<u8>,
    /// The bytes of the status line, the headers and the body, before decompression.
    pub(crate) size: usize,
    pub(crate) remote: Option<SocketAddr>,
    pub(crate) error: Option<RequestError>,
    /// Whether the server closed a reused connection instead of responding. It may not have seen the request.
    pub(crate) had_stale_connection: bool,
    /// The time to open a connection, or zero if one was reused.
    pub(crate) connecting: Duration,
    /// The time from then until the response headers arrived.
    pub(crate) waiting: Duration,
    /// The time to read and decompress the body.
    pub(crate) receiving: Duration,
}

/// A request error, with k6's `error_code` for it.
#[derive(Clone)]
pub(crate) struct RequestError {
    pub(crate) code: u16,
    pub(crate) text: String,
    /// Whether the server closed the connection.
    is_hang_up: bool,
}

/// How to handle a response body.
#[derive(Clone, Copy)]
pub(crate) struct BodyPolicy {
    pub(crate) keeps_body: bool,
    /// Set if the script gets the body. As in k6, a discarded body is not checked for corruption.
    pub(crate) decompresses: bool,
    /// Whether redirects are followed, in which case their bodies are not decompressed.
    pub(crate) follows_redirect: bool,
}

/// Called by the HTTP client for each new connection. k6 excludes the connect time from a request's duration.
pub(super) fn record_connection<T>(connection: T) -> T {
    // If the request got an idle connection in the meantime, this runs in another task, without the
    // task-local.
    let _ = CONNECTED_AT.try_with(|time| time.set(Some(Instant::now())));
    connection
}

/// Returns the result of a request, and the time at which it connected (`None` without a new connection).
pub(super) async fn track_connection<T>(request: impl Future<Output = T>) -> (T, Option<Instant>) {
    CONNECTED_AT.scope(Cell::new(None), async { (request.await, CONNECTED_AT.with(Cell::get)) }).await
}

impl Reply {
    /// Awaits `send`, reads the response body, and times each phase.
    pub(crate) async fn receive(
        send: impl Future<Output = Result<Response, RequestError>>,
        body_policy: BodyPolicy,
    ) -> Self {
        let start = Instant::now();
        let (response, connected_at) = track_connection(send).await;
        let responded_at = Instant::now();

        let is_stale = connected_at.is_none() && response.as_ref().is_err_and(|error| error.is_hang_up);
        let reply = match response {
            Ok(response) => Self::read(response, body_policy).await.unwrap_or_else(Self::from),
            Err(error) => Self::from(error),
        };

        let connected_at = connected_at.unwrap_or(start);
        Self {
            had_stale_connection: is_stale,
            connecting: connected_at - start,
            waiting: responded_at - connected_at,
            receiving: responded_at.elapsed(),
            ..reply
        }
    }

    /// Returns the `Location` header of a redirect.
    pub(crate) fn location(&self) -> Option<&HeaderValue> {
        match self.status {
            301..=303 | 307 | 308 => self.headers.get(LOCATION),
            _ => None,
        }
    }

    /// Returns k6's `http_req_duration`, which excludes the time to connect.
    pub(crate) fn duration(&self) -> Duration {
        self.waiting + self.receiving
    }

    /// Returns k6's `error_code`, or 0 if there was no error.
    pub(crate) fn error_code(&self) -> u16 {
        match &self.error {
            Some(error) => error.code,
            None if self.status >= 400 => STATUS_ERROR_CODE_BASE + self.status,
            None => 0,
        }
    }

    async fn read(mut response: Response, body_policy: BodyPolicy) -> Result<Self, RequestError> {
        let status = response.status();
        let status_line_size = "HTTP/1.1 200 \r\n".len() + status.canonical_reason().map_or(0, str::len);
        let mut reply = Self {
            status: status.as_u16(),
            proto: if response.version() == Version::HTTP_10 { "HTTP/1.0" } else { "HTTP/1.1" },
            size: status_line_size + size_of_headers(response.headers()),
            headers: std::mem::take(response.headers_mut()),
            remote: response.remote_addr(),
            ..Self::default()
        };

        while let Some(chunk) = response.chunk().await? {
            reply.size += chunk.len();
            if body_policy.keeps_body {
                reply.body.extend_from_slice(&chunk);
            }
            if reply.body.len() > limits::DATA_BYTES {
                return Err(RequestError::too_large());
            }
        }

        let has_body = !matches!(reply.status, 100..=199 | 204 | 304);
        let is_followed = body_policy.follows_redirect && reply.location().is_some();
        let encodings = encoding::encodings(&reply.headers);
        if body_policy.decompresses && has_body && !is_followed && !encodings.is_empty() {
            reply.body = decompress(reply.body, encodings).await?;
        }
        Ok(reply)
    }
}

/// Decompresses on a blocking thread, so that it does not distort other requests' timings.
async fn decompress(body: Vec<u8>, encodings: Vec<Encoding>) -> Result<Vec<u8>, RequestError> {
    let decompressed =
        tokio::task::spawn_blocking(move || encoding::decompress(body, &encodings, limits::DATA_BYTES));
    match decompressed.await.unwrap_or_else(|panic| Err(io::Error::other(panic))) {
        Ok(body) if body.len() > limits::DATA_BYTES => Err(RequestError::too_large()),
        Ok(body) => Ok(body),
        Err(error) => Err(RequestError::new(
            RequestError::DECOMPRESSION_FAILED,
            format!("cannot decompress the body: {error}"),
        )),
    }
}

impl From<RequestError> for Reply {
    fn from(error: RequestError) -> Self {
        Self { error: Some(error), ..Self::default() }
    }
}

impl RequestError {
    // k6's error codes.
    const OTHER: u16 = 1000;
    pub(crate) const INVALID_URL: u16 = 1020;
    pub(crate) const TIMEOUT: u16 = 1050;
    const NO_SUCH_HOST: u16 = 1101;
    const CONNECTION_REFUSED: u16 = 1212;
    const CONNECTION_RESET: u16 = 1220;
    const DECOMPRESSION_FAILED: u16 = 1701;

    pub(crate) fn new(code: u16, text: impl ToString) -> Self {
        Self { code, text: text.to_string(), is_hang_up: false }
    }

    pub(crate) fn other(text: impl ToString) -> Self {
        Self::new(Self::OTHER, text)
    }

    fn too_large() -> Self {
        Self::other(format!(
            "the body has more than {} MiB: use responseType 'none'",
            limits::DATA_BYTES / limits::MIB
        ))
    }
}

impl From<reqwest::Error> for RequestError {
    fn from(error: reqwest::Error) -> Self {
        let error = error.without_url();
        let causes =
            || std::iter::successors(Some::<&(dyn Error + 'static)>(&error), |&error| error.source());
        let io_error_kind = causes().find_map(|cause| cause.downcast_ref()).map(io::Error::kind);
        let is_truncated =
            causes().filter_map(|cause| cause.downcast_ref()).any(hyper::Error::is_incomplete_message);
        let is_hang_up =
            !error.is_connect() && !error.is_timeout() && (is_truncated || io_error_kind.is_some());

        // These are k6's exact messages, which scripts may match on.
        let (code, text) = match io_error_kind {
            _ if error.is_timeout() => (Self::TIMEOUT, "request timeout"),
            Some(io::ErrorKind::ConnectionRefused) => (Self::CONNECTION_REFUSED, "dial: connection refused"),
            Some(io::ErrorKind::ConnectionReset) => {
                (Self::CONNECTION_RESET, "read: connection reset by peer")
            }
            // hyper-util does not export its connect error type, so match its text.
            _ if causes().any(|cause| cause.to_string() == "dns error") => {
                (Self::NO_SUCH_HOST, "lookup: no such host")
            }
            _ => (Self::OTHER, &*causes().last().unwrap_or(&error).to_string()),
        };
        Self { is_hang_up, ..Self::new(code, text) }
    }
}

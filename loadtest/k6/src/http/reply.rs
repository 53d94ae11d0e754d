//! [`Reply`]: the response to one request with its times, or the reason why there is none.

use std::cell::Cell;
use std::error::Error;
use std::io::{self, Read as _};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use reqwest::header::{CONTENT_ENCODING, HeaderMap};
use reqwest::{Response, Version};

use super::request::size_of_headers;
use crate::limits;

tokio::task_local! {
    /// When the request in progress got a new connection.
    static CONNECTED: Cell<Instant>;
}

#[derive(Default)]
pub(crate) struct Reply {
    /// 0 if there is no response.
    pub(crate) status: u16,
    pub(crate) proto: &'static str,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Vec<u8>,
    pub(crate) size: usize,
    pub(crate) remote: Option<SocketAddr>,
    pub(crate) error: Option<NoResponse>,
    pub(crate) connecting: Duration,
    pub(crate) waiting: Duration,
    pub(crate) receiving: Duration,
}

/// An error with its code in k6.
pub(crate) struct NoResponse {
    pub(crate) code: u16,
    pub(crate) text: String,
}

/// Is called by the HTTP client with each new connection. k6 does not count the time until then as part of a request.
pub(crate) fn note_connection<T>(connection: T) -> T {
    // If the request has meanwhile got an idle connection, this runs in another task.
    let _ = CONNECTED.try_with(|time| time.set(Instant::now()));
    connection
}

impl Reply {
    pub(crate) async fn receive(
        send: impl Future<Output = Result<Response, NoResponse>>,
        keeps_body: bool,
    ) -> Self {
        let began = Instant::now();
        let (response, connected) =
            CONNECTED.scope(Cell::new(began), async { (send.await, CONNECTED.with(Cell::get)) }).await;
        let answered = Instant::now();
        let reply = async { Self::read(response?, keeps_body).await }.await.unwrap_or_else(Self::from);
        Self {
            connecting: connected - began,
            waiting: answered - connected,
            receiving: answered.elapsed(),
            ..reply
        }
    }

    pub(crate) fn duration(&self) -> Duration {
        self.waiting + self.receiving
    }

    pub(crate) fn error_code(&self) -> u16 {
        match &self.error {
            Some(error) => error.code,
            None if self.status >= 400 => 1000 + self.status,
            None => 0,
        }
    }

    /// Unpacks the body. Returns the encoding if it is not supported.
    pub(crate) fn decompress(&mut self) -> Result<(), String> {
        let encoding = self.headers.get(CONTENT_ENCODING).filter(|_| !self.body.is_empty());
        let reader: Box<dyn io::Read> = match encoding.and_then(|name| name.to_str().ok()) {
            Some("gzip") => Box::new(flate2::read::MultiGzDecoder::new(&self.body[..])),
            Some("deflate") => Box::new(flate2::read::ZlibDecoder::new(&self.body[..])),
            Some(other @ ("br" | "zstd")) => return Err(other.to_owned()),
            _ => return Ok(()),
        };
        let mut body = Vec::new();
        let read = reader.take(limits::DATA_BYTES as u64 + 1).read_to_end(&mut body);
        match read {
            Ok(size) if size <= limits::DATA_BYTES => self.body = body,
            Ok(_) => self.error = Some(NoResponse::too_large()),
            Err(error) => {
                self.error = Some(NoResponse { code: 1701, text: format!("cannot unpack the body: {error}") })
            }
        }
        Ok(())
    }

    async fn read(mut response: Response, keeps_body: bool) -> Result<Self, NoResponse> {
        let status = response.status();
        let status_line = "HTTP/1.1 200 \r\n".len() + status.canonical_reason().map_or(0, str::len);
        let mut reply = Self {
            status: status.as_u16(),
            proto: if response.version() == Version::HTTP_10 { "HTTP/1.0" } else { "HTTP/1.1" },
            size: status_line + size_of_headers(response.headers()),
            headers: std::mem::take(response.headers_mut()),
            remote: response.remote_addr(),
            ..Self::default()
        };
        while let Some(chunk) = response.chunk().await? {
            reply.size += chunk.len();
            if keeps_body {
                reply.body.extend_from_slice(&chunk);
            }
            if reply.body.len() > limits::DATA_BYTES {
                return Err(NoResponse::too_large());
            }
        }
        Ok(reply)
    }
}

impl From<NoResponse> for Reply {
    fn from(error: NoResponse) -> Self {
        Self { error: Some(error), ..Self::default() }
    }
}

impl NoResponse {
    pub(crate) const INVALID_URL: u16 = 1020;

    pub(crate) fn other(text: impl ToString) -> Self {
        Self { code: 1000, text: text.to_string() }
    }

    fn too_large() -> Self {
        Self::other(format!(
            "the body has more than {} MiB: use responseType 'none'",
            limits::DATA_BYTES / limits::MIB
        ))
    }
}

impl From<reqwest::Error> for NoResponse {
    fn from(error: reqwest::Error) -> Self {
        let error = error.without_url();
        let causes =
            || std::iter::successors(Some::<&(dyn Error + 'static)>(&error), |&error| error.source());
        // Scripts compare with these texts of k6.
        let (code, text) = match causes().find_map(|cause| cause.downcast_ref()).map(io::Error::kind) {
            _ if error.is_timeout() => (1050, "request timeout"),
            Some(io::ErrorKind::ConnectionRefused) => (1212, "dial: connection refused"),
            Some(io::ErrorKind::ConnectionReset) => (1220, "read: connection reset by peer"),
            _ if causes().any(|cause| cause.to_string() == "dns error") => (1101, "lookup: no such host"),
            _ => return Self::other(causes().last().unwrap_or(&error)),
        };
        Self { code, text: text.to_owned() }
    }
}

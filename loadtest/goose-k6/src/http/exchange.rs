//! [`Exchange`]: a finished request with its response, as plain data.

use std::borrow::Cow;

use bytes::Bytes;
use encoding_rs::{Encoding, UTF_8};
use mime::{CHARSET, Mime};
use reqwest::header::{CONTENT_TYPE, HeaderMap};

/// A request and its response.
#[derive(Debug, Clone, Default)]
pub struct Exchange {
    /// The URL before any redirect.
    pub request_url: String,
    /// The headers of the first request, with its cookies.
    pub request_headers: HeaderMap,
    /// The body of the first request.
    pub request_body: Bytes,
    /// The status and the target of each redirect that was followed.
    pub redirects: Vec<(u16, String)>,
    /// The URL of the response.
    pub url: String,
    /// 0 if there was no response.
    pub status: u16,
    /// The response's headers.
    pub headers: HeaderMap,
    /// The response's body, decompressed.
    pub body: Vec<u8>,
    /// Why there was no response.
    pub error: Option<String>,
    /// Whether that error is a timeout.
    pub has_timed_out: bool,
}

impl Exchange {
    /// Returns the body in its declared charset, with HTML entities resolved.
    pub fn decoded_body(&self) -> String {
        let text = str::from_utf8(&self.body).map_or_else(|_| self.charset().decode(&self.body).0, Cow::from);
        html_escape::decode_html_entities(&text).into_owned()
    }

    fn charset(&self) -> &'static Encoding {
        let mime = self.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()?.parse::<Mime>().ok());
        let charset = mime.and_then(|mime| Encoding::for_label(mime.get_param(CHARSET)?.as_str().as_bytes()));
        charset.unwrap_or(UTF_8)
    }
}

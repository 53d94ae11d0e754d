//! [`Outgoing`]: a session's request.

use bytes::Bytes;

use crate::api;
use crate::http::Jar;
use crate::transfer::Params;
use crate::vu::Vu;

/// A cookie jar. Clones share their cookies.
#[derive(Clone, Default)]
pub struct Cookies(pub(super) Jar);

/// A request to send.
#[derive(Clone, Default)]
#[expect(missing_docs, reason = "the parts of a request")]
pub struct Outgoing {
    pub method: String,
    pub url: String,
    /// A later header replaces an earlier one of the same name.
    pub headers: Vec<(String, String)>,
    pub body: Bytes,
    pub cookies: Cookies,
    /// Requests with the same name wait for each other, as with the tag `together`.
    pub meeting_point: Option<&'static str>,
    /// Whether a redirect is the response, instead of being followed.
    pub stops_at_redirect: bool,
}

impl Outgoing {
    pub(super) fn params(&self, vu: &Vu) -> Params {
        let mut params = api::default_params(vu, &self.method);
        params.url.clone_from(&self.url);
        params.headers.extend(self.headers.iter().cloned());
        params.body = self.body.clone();
        params.jar = self.cookies.0.clone();
        params.tags.extend(self.meeting_point.map(|name| ("together".to_owned(), name.to_owned())));
        if self.stops_at_redirect {
            params.redirects_left = 0;
        }
        params.read_jar();
        params
    }

    pub(super) fn from_params(params: Params) -> Self {
        let Params { method, url, headers, body, jar, .. } = params;
        Self { method, url, headers, body, cookies: Cookies(jar), ..Self::default() }
    }
}

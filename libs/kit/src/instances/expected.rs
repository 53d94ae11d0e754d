//! [`Expected`]: the service to which the URLs of a fixed list must lead, and the rule that calls a URL wrong.
//!
//! Our services name themselves at `/healthz` and `/readyz`. A URL is wrong if another name comes from there. A program
//! without a name may be a user's own version of the service, such as a card gateway. So it is wrong only if another
//! URL of the same list has led to our service.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use bytes::Bytes;
use http::{Response, StatusCode};

use crate::health::Remarks;

/// What has answered at a URL.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) enum Found {
    /// Nothing has answered, or the answer could have come from our service or from its proxy.
    #[default]
    Unknown,
    Service(String),
    Nameless,
}

impl Found {
    /// Reads an answer of `/healthz` or `/readyz`, or the refusal `wrong-service`.
    pub(super) fn in_answer(response: &Response<Bytes>) -> Self {
        let remarks: Remarks = serde_json::from_slice(response.body()).unwrap_or_default();
        match (remarks.service, response.status()) {
            (Some(service), _) => Self::Service(service),
            (None, StatusCode::MISDIRECTED_REQUEST | StatusCode::TOO_MANY_REQUESTS) => Self::Unknown,
            (None, status) if status.is_server_error() => Self::Unknown,
            // Releases before 0.6 have no name at `/readyz`. The members of a lock cluster are upgraded one by one.
            (None, _) if remarks.status == "ready" => Self::Unknown,
            (None, _) => Self::Nameless,
        }
    }
}

/// Shared by the instances of one list.
#[derive(Debug)]
pub(super) struct Expected {
    pub(super) service: &'static str,
    was_found: AtomicBool,
}

impl Expected {
    pub(super) fn new(service: &'static str) -> Self {
        Self { service, was_found: AtomicBool::new(false) }
    }

    pub(super) fn note(&self, found: &Found) {
        self.was_found.fetch_or(matches!(found, Found::Service(name) if name == self.service), Relaxed);
    }

    /// Returns why a URL with this answer is wrong, if it is.
    pub(super) fn why_wrong(&self, found: &Found) -> Option<String> {
        match found {
            Found::Service(other) if other != self.service => Some(wrong_url(other)),
            Found::Nameless if self.was_found.load(Relaxed) => Some(wrong_url("another program")),
            Found::Service(_) | Found::Nameless | Found::Unknown => None,
        }
    }
}

pub(super) fn wrong_url(found: &str) -> String {
    format!("it is {found}, so this URL is wrong")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_without_a_name_is_wrong_only_beside_the_service() {
        for (status, body, [is_wrong_alone, is_wrong_beside]) in [
            (200, r#"{"service": "billing"}"#, [false, false]),
            (503, r#"{"service": "inventory", "status": 503}"#, [true, true]),
            (200, r#"{"status": "ready", "checks": {}}"#, [false, false]),
            (200, r#"{"status": "UP", "checks": []}"#, [false, true]),
            (200, "ok", [false, true]),
            (404, "<html>", [false, true]),
            (502, "Bad Gateway", [false, false]),
            (421, r#"{"type": "/problems/unknown-host"}"#, [false, false]),
        ] {
            let answer = Response::builder().status(status).body(Bytes::from(body)).expect("a response");
            let (expected, found) = (Expected::new("billing"), Found::in_answer(&answer));
            assert_eq!(expected.why_wrong(&found).is_some(), is_wrong_alone, "{status} {body}");
            expected.note(&Found::Service("billing".to_owned()));
            assert_eq!(expected.why_wrong(&found).is_some(), is_wrong_beside, "{status} {body}");
        }
    }
}

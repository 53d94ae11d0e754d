//! Detects a misconfigured URL, at which another of our services responds.
//!
//! Our services identify themselves at `/healthz` and `/readyz`, and when they reject a request that is meant
//! for another service. Any other response proves nothing. It may come from a proxy in front of the right
//! service, or from a user's own version of it.

use bytes::Bytes;
use http::Response;
use service_core::problem::Problem;

use crate::calling::identity::SERVED_BY;
use crate::calling::identity::WRONG_SERVICE;
use crate::calling::readiness::ReadinessDetails;

/// Returns the service name in a response, if it came from one of our services.
pub(super) fn service_in(response: &Response<Bytes>) -> Option<String> {
    // A `service` field alone is not enough, because other programs send one, too.
    let is_ours = response.headers().contains_key(SERVED_BY)
        || Problem::decode(response.status(), response.headers(), response.body()).slug == WRONG_SERVICE;
    if !is_ours {
        return None;
    }
    let details: ReadinessDetails = serde_json::from_slice(response.body()).ok()?;
    details.service
}

/// Returns why a URL for the `expected` service is wrong, if another one was found there.
pub(super) fn why_wrong(expected: &str, found: Option<&str>) -> Option<String> {
    let other = found.filter(|found| *found != expected)?;
    Some(format!("it is {other}, so this URL is wrong"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_name_of_another_of_our_services_makes_a_url_wrong() {
        // (status, name of the only header, body, whether the URL is wrong for billing)
        let cases = [
            // Our services send `served-by`.
            (200, "served-by", r#"{"service": "billing"}"#, false),
            (200, "served-by", r#"{"service": "inventory"}"#, true),
            (503, "served-by", r#"{"service": "inventory", "status": 503}"#, true),
            (421, "served-by", r#"{"type": "/problems/unknown-host"}"#, false),
            // Other programs do not.
            (200, "server", r#"{"status": "ok", "service": "gateway"}"#, false),
            (200, "server", r#"{"status": "UP", "checks": []}"#, false),
            (200, "server", "ok", false),
            (403, "server", "<html>", false),
            (502, "server", "Bad Gateway", false),
        ];
        for (status, header, body, is_wrong) in cases {
            let response = Response::builder().status(status).header(header, "a").body(Bytes::from(body));
            let found = service_in(&response.expect("a response"));
            assert_eq!(why_wrong("billing", found.as_deref()).is_some(), is_wrong, "{status} {body}");
        }
    }
}

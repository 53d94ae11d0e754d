//! The presenter's link: an address with a code, which the page exchanges for the presenter's token.
//!
//! The program prints the link, so it ends up in logs and on projectors. That is why it does not contain the
//! token, and why its code works only once and only for a while.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use axum::http::HeaderMap;
use service_kit::{Secret, bearer};

/// How long a link works after the start of the front door.
const LIFETIME: Duration = Duration::from_secs(60 * 60);

/// The one link of a front door.
pub(crate) struct Link {
    code: Secret,
    token: Secret,
    expires: Instant,
    is_used: AtomicBool,
}

impl Link {
    pub(crate) fn new(code: Secret, token: Secret, now: Instant) -> Self {
        Self { code, token, expires: now + LIFETIME, is_used: AtomicBool::new(false) }
    }

    /// Returns the presenter's token to the first request that has the code as its bearer token.
    pub(crate) fn redeem(&self, headers: &HeaderMap, now: Instant) -> Option<&Secret> {
        let is_valid = now < self.expires && bearer::shows(headers, &self.code);
        // Reads and writes in one step, so of two requests at the same moment only one finds the link unused.
        (is_valid && !self.is_used.swap(true, Ordering::Relaxed)).then_some(&self.token)
    }
}

#[cfg(test)]
mod tests {
    use axum::http::header::AUTHORIZATION;

    use super::*;

    #[test]
    fn a_link_expires() {
        let [code, token] = ["code", "token"].map(|text| Secret::new(text).unwrap());
        let headers = HeaderMap::from_iter([(AUTHORIZATION, bearer::authorization(&code).unwrap())]);
        let start = Instant::now();
        let link = || Link::new(code.clone(), token.clone(), start);
        assert_eq!(link().redeem(&headers, start + LIFETIME / 2), Some(&token));
        assert_eq!(link().redeem(&headers, start + LIFETIME), None);
    }
}

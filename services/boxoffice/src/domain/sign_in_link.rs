//! The presenter's sign-in link: a URL with a one-time code, which the page exchanges for the token.
//!
//! The program prints the link, so it ends up in logs and on projectors. That is why it does not contain the
//! token, and why its code works only once and only for a while.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use axum::http::HeaderMap;
use kit_text::Secret;
use service_kit::bearer;

/// How long the link is valid after startup.
const LIFETIME: Duration = Duration::from_hours(1);

/// A box office's single-use sign-in link.
pub(crate) struct SignInLink {
    /// The one-time code in the URL.
    code: Secret,
    /// The presenter's token, which is the shop's admin password.
    token: Secret,
    expires_at: Instant,
    is_used: AtomicBool,
}

impl SignInLink {
    pub(crate) fn new(code: Secret, token: Secret, now: Instant) -> Self {
        Self { code, token, expires_at: now + LIFETIME, is_used: AtomicBool::new(false) }
    }

    /// Returns the presenter's token if the request's bearer token is the code, unused and unexpired.
    pub(crate) fn redeem(&self, headers: &HeaderMap, now: Instant) -> Option<&Secret> {
        let is_valid = now < self.expires_at && bearer::has_token(headers, &self.code);
        if !is_valid {
            return None;
        }

        // The swap is atomic, so only one of two concurrent requests finds the link unused.
        let was_used = self.is_used.swap(true, Ordering::Relaxed);
        if was_used { None } else { Some(&self.token) }
    }
}

#[cfg(test)]
mod tests {
    use axum::http::header::AUTHORIZATION;

    use super::*;

    #[test]
    fn a_link_expires() {
        let code = Secret::new("code").unwrap();
        let token = Secret::new("token").unwrap();
        let headers = HeaderMap::from_iter([(AUTHORIZATION, bearer::authorization(&code).unwrap())]);
        let start = Instant::now();
        let unused_link = || SignInLink::new(code.clone(), token.clone(), start);

        assert_eq!(unused_link().redeem(&headers, start + LIFETIME / 2), Some(&token));
        assert_eq!(unused_link().redeem(&headers, start + LIFETIME), None);
    }
}

//! [`HeaderCheck`]: lets two services compare their headers in each call and response.

use std::fmt;

use futures::future::BoxFuture;
use http::HeaderMap;

use service_core::problem::Problem;

/// A service's own check of its callers ([`crate::service::HttpService::checked_with`]),
/// and of the services that it calls ([`crate::peer::Peer::checked_with`]).
pub trait HeaderCheck: fmt::Debug + Send + Sync {
    /// Adds headers to each call and response, including those of `/healthz`.
    fn add_headers(&self, headers: &mut HeaderMap);

    /// Whether a request with these headers comes from a service that has this check.
    fn is_from_partner(&self, headers: &HeaderMap) -> bool;

    /// Checks the headers of a request, or of a successful response. An error rejects the request, or makes
    /// the call's outcome unknown. `/healthz` runs the check as a read, and ignores an error.
    fn check<'a>(&'a self, headers: &'a HeaderMap, is_write: bool) -> BoxFuture<'a, Result<(), Problem>>;

    /// Runs before each call that writes. After an error, the call is not sent.
    fn prepare_write(&self) -> BoxFuture<'_, Result<(), Problem>>;

    /// Runs after a write between two services: in the callee when its handler has returned, and in the
    /// caller when the call has succeeded.
    fn finish_write(&self);
}

//! The HTTP status codes by which the client groups the cluster's errors: see [`lock_api::Reason::status`].

pub(crate) const NOT_FOUND: u16 = 404;
pub(crate) const CONFLICT: u16 = 409;
pub(crate) const GONE: u16 = 410;
pub(crate) const TOO_MANY_REQUESTS: u16 = 429;
pub(crate) const INTERNAL_SERVER_ERROR: u16 = 500;
pub(crate) const SERVICE_UNAVAILABLE: u16 = 503;

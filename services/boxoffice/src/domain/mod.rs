//! The business logic of the box office. Nothing here does I/O: the handlers and workers fetch the data, and
//! pass it in.

pub(crate) mod access_policy;
pub(crate) mod audit;
pub(crate) mod counts;
pub(crate) mod problems;
pub(crate) mod sign_in_link;
pub(crate) mod topology;
pub(crate) mod wait;

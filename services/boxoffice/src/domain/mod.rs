//! The business logic of the front door (the shop's edge service). Nothing here does I/O: the handlers and
//! workers fetch the data, and pass it in.

pub(crate) mod access_policy;
pub(crate) mod audit;
pub(crate) mod counts;
pub(crate) mod problems;
pub(crate) mod sign_in_link;
pub(crate) mod topology;
pub(crate) mod wait;

//! The rules of the front door, without I/O.

pub(crate) mod access_policy;
pub(crate) mod audit;
pub(crate) mod counts;
pub(crate) mod problems;
pub(crate) mod sign_in_link;
pub(crate) mod topology;
pub(crate) mod wait;

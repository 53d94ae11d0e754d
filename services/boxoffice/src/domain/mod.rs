//! The rules of the front door, without I/O.

pub(crate) mod audit;
pub(crate) mod counts;
pub(crate) mod link;
pub(crate) mod problems;
pub(crate) mod route;
pub(crate) mod topology;
pub(crate) mod wait;

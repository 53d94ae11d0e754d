//! The stage: what only the presenter's show needs.

pub(crate) mod domain;
pub(crate) mod feed;
pub(crate) mod http;
pub(crate) mod workers;

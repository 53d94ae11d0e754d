//! The rules of the front door, without I/O.

pub(crate) mod audit;
pub(crate) mod lab;
pub(crate) mod link;
pub(crate) mod pages;
pub(crate) mod problems;
pub(crate) mod room;
pub(crate) mod round;
pub(crate) mod route;
pub(crate) mod sales;
pub(crate) mod scene;
pub(crate) mod topology;
pub(crate) mod wait;

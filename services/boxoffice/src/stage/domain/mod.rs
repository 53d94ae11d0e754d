//! The rules of the stage, without I/O.

pub(crate) mod audience;
mod ballots;
pub(crate) mod lab;
pub(crate) mod pages;
pub(crate) mod poll;
pub(crate) mod room;
pub(crate) mod round;
pub(crate) mod sales;
pub(crate) mod scene;

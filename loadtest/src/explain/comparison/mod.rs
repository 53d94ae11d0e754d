//! Explains a comparison's results.
//!
//! A comparison is a run of `loadtest compare`. Each of its experiments has several variants, called *sides*.

mod explanation;
pub(crate) mod finding;
pub(crate) mod gaps;
mod opening_sentence;
pub(crate) mod suggestion;
pub(crate) mod traffic_curve;

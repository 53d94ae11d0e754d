//! Turns the flags into plans, before any buyer is sent.

pub(crate) mod round_plans;
pub(crate) mod sale;

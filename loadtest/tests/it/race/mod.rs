//! `loadtest race`: its verdicts for generated shops, and its flags.

mod answers;
mod count;
mod flags;
mod passes;
pub(crate) mod shop;
mod verdicts;

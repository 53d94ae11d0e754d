//! `loadtest race`: its verdicts for generated shops, and its flags.

mod advice;
mod answers;
mod count;
mod flags;
mod last_seat;
mod named_seats;
mod observations;
mod passes;
mod problems;
mod rounds;
mod seats;
pub(crate) mod shop;
mod verdicts;
mod workers;

//! `loadtest race`: its verdicts for generated shops, and its flags.

mod advice;
mod classification;
mod count;
mod flags;
mod last_seat;
mod named_seats;
mod observations;
mod pass_criteria;
mod problem_types;
mod rounds;
mod seats;
pub(crate) mod shop;
mod verdicts;
mod worker_shop;

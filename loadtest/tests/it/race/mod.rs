//! `loadtest race` tests a user's own shop for overselling and duplicate tickets. These tests check its
//! verdicts and flags against mock shops, mostly those in [`shop`], [`cart_shop`] and [`worker_shop`].

mod advice;
mod cart_shop;
mod carts_and_charges;
mod classification;
mod count;
mod decoding;
mod flags;
mod last_seat;
mod manual;
mod memory;
mod named_seats;
mod observations;
mod pass_criteria;
mod problem_types;
mod redirects;
mod round_verdicts;
mod rounds;
mod seats;
pub(crate) mod shop;
mod verdict_inputs;
mod verdicts;
mod worker_shop;

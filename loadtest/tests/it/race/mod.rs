//! `loadtest race` tests a user's own shop for overselling and duplicate tickets. These tests check its
//! verdicts and flags against mock shops, mostly those in [`shop`], [`cart_shop`], [`order_shop`],
//! [`payment_shop`] and [`worker_shop`].

mod advice;
mod after_purchase;
mod cart_shop;
mod carts_and_charges;
mod classification;
mod count;
mod decoding;
mod flags;
mod last_seat;
mod late_retry;
mod lost_replies;
mod manual;
mod memory;
mod named_seats;
mod observations;
mod old_script;
mod order_shop;
mod our_shop;
mod pass_criteria;
mod payment_proxy;
mod payment_shop;
mod problem_types;
mod redirects;
mod report_files;
mod rounds;
mod seats;
pub(crate) mod shop;
mod verdict_inputs;
mod verdicts;
mod worker_shop;
